package server

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"time"

	"connectrpc.com/connect/v2"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/budget"
	"github.com/tidemark/tidemark/service/internal/engine"
	"github.com/tidemark/tidemark/service/reason"
)

// Probes have no credentials. So they need none here, and learn no names and no paths.

const healthPath = "/grpc.health.v1.Health/"

// unready returns why the server should get no requests, or "".
func (s *Server) unready() string {
	s.checkDisk()
	return s.unreadyAsChecked()
}

// checkDisk looks at each partition. So the watches share one call in each period.
func (s *Server) checkDisk() {
	if !s.hasEngine() {
		return
	}
	s.failed.Store(s.config.Engine.Err() != nil)
	free, total := s.config.Engine.Inodes()
	s.lacksInodes.Store(total > 0 && free < minInodes)
}

// With fewer inodes, the first append to a partition fails. No reserve keeps any for a trim or a start, as it does for
// bytes. The status warns much earlier.
const minInodes = 8

// unreadyAsChecked is unready with the last result of checkDisk.
func (s *Server) unreadyAsChecked() string {
	switch {
	case s.stopping.Load() || s.resigned.Load():
		return "the server is stopping"
	case !s.hasEngine():
		return starting
	case s.failed.Load():
		return "a call to the disk has failed: see the server's log, and restart it"
	case s.lacksInodes.Load():
		return "the disk has run out of inodes: delete other files on it, or delete a log"
	case s.config.Engine.ClusterID() == "":
		return notAdded
	case s.config.Guard.ClusterErr() != nil:
		return "another member demands credentials, and this one cannot check any: restart it with --tokens or --client-ca"
	case !s.inTouch(s.config.Engine.Coordinator()):
		return "the server is not in touch with a leader of its cluster"
	}
	if err := engine.CheckFounded(s.config.Engine); err != nil {
		return err.Error()
	}
	// The coordinator stays ready. If all members lag in some partition, a balancer still needs one.
	if once, lately := s.config.Engine.CaughtUp(); !lately && !(once && s.config.Engine.Coordinator().Here) {
		return "the server has not caught up with its cluster"
	}
	return ""
}

func (s *Server) livez(w http.ResponseWriter, _ *http.Request) { fmt.Fprintln(w, "ok") }

func (s *Server) readyz(w http.ResponseWriter, _ *http.Request) {
	if why := s.unready(); why != "" {
		http.Error(w, why, http.StatusServiceUnavailable)
		return
	}
	fmt.Fprintln(w, "ok")
}

func (s *Server) healthMethods() []connect.Method {
	return []connect.Method{
		{Spec: connect.Spec{Procedure: healthPath + "Check", StreamType: connect.StreamTypeUnary}, Handler: s.checkHealth},
		{Spec: connect.Spec{Procedure: healthPath + "Watch", StreamType: connect.StreamTypeServer}, Handler: s.watchHealth},
	}
}

// health needs a recent checkDisk.
func (s *Server) health(service string) pb.HealthResponse_State {
	switch {
	case service != "" && !slices.Contains(services, service):
		return pb.HealthResponse_SERVICE_UNKNOWN
	case s.unreadyAsChecked() != "":
		return pb.HealthResponse_NOT_SERVING
	}
	return pb.HealthResponse_SERVING
}

func (s *Server) checkHealth(_ context.Context, _ connect.Spec, stream connect.ServerStream) error {
	var req pb.HealthRequest
	if err := stream.Receive(&req); err != nil {
		return err
	}
	s.checkDisk()
	state := s.health(req.Service)
	if state == pb.HealthResponse_SERVICE_UNKNOWN { // the protocol wants the code NOT_FOUND
		return reason.New(reason.NoSuchLog, "there is no service %.100q", req.Service)
	}
	return stream.Send(&pb.HealthResponse{Status: state})
}

// maxWatches bounds the streams that callers without credentials can hold.
const maxWatches = 1000

func (s *Server) watchHealth(ctx context.Context, _ connect.Spec, stream connect.ServerStream) error {
	defer s.watches.Add(-1)
	if s.watches.Add(1) > maxWatches {
		return budget.Overloaded("the server has %d watches of its health, which is its limit", maxWatches)
	}
	var req pb.HealthRequest
	if err := stream.Receive(&req); err != nil {
		return err
	}
	c := callOf(ctx)
	c.markLongRunning()
	s.checkDisk()
	ticker := time.NewTicker(s.config.Limits.checkEvery())
	defer ticker.Stop()
	for sent := pb.HealthResponse_UNKNOWN; ; {
		ended := context.Cause(c.ctx)
		if state := s.health(req.Service); state != sent {
			if err := stream.Send(&pb.HealthResponse{Status: state}); err != nil {
				return err
			}
			sent = state
		}
		if ended != nil {
			return ended
		}
		select {
		case <-ticker.C:
		case <-c.ctx.Done():
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}
