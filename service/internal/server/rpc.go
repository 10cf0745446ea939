package server

import (
	"context"
	"errors"
	"io"
	"math"
	"net/http"
	"strings"

	"connectrpc.com/connect/v2"
	"connectrpc.com/connect/v2/connecthttp"
	"connectrpc.com/grpcreflect/v2"

	rpc "github.com/tidemark/tidemark/service/gen/commitlog/v1/commitlogv1connect"
	"github.com/tidemark/tidemark/service/reason"
)

var services = []string{
	rpc.LogServiceName, rpc.AdminServiceName, rpc.ProducerServiceName, rpc.TransactionServiceName, rpc.BackupServiceName, rpc.PlacementServiceName,
}

// mountRPC serves api over gRPC, gRPC-Web and Connect.
//
// The server of grpc-go needs less CPU, but only on connections that it owns. One connection may carry
// all three protocols and plain HTTP, as from a proxy. And the checks of a call would exist twice.
func (s *Server) mountRPC() {
	methods := connect.NewServer(intercept)
	rpc.RegisterLogServiceHandler(methods, api{s})
	rpc.RegisterAdminServiceHandler(methods, api{s})
	rpc.RegisterProducerServiceHandler(methods, api{s})
	rpc.RegisterTransactionServiceHandler(methods, api{s})
	rpc.RegisterBackupServiceHandler(methods, api{s})
	rpc.RegisterPlacementServiceHandler(methods, api{s})
	methods.Register(s.healthMethods()...)
	methods.SetUnknownHandler(func(_ context.Context, spec connect.Spec, _ connect.ServerStream) error {
		return reason.New(reason.Unsupported, "this version has no method %.200q", spec.Procedure)
	})
	if s.config.Reflection {
		grpcreflect.Register(methods, grpcreflect.WithNamer(grpcreflect.NamerFunc(func() []string {
			return services
		})))
	}
	connecthttp.Mount(rpcMux{s.mux}, methods,
		connecthttp.WithCodecs(newBinaryCodec(), newJSONCodec()),
		connecthttp.WithConditionalOptions(func(spec connect.Spec) []connecthttp.Option {
			return []connecthttp.Option{connecthttp.WithReadMaxBytes(requestLimit(spec.Procedure))}
		}),
		connecthttp.WithCompressors(newGzip(s.requests.Limit)),
		connecthttp.WithCompressMinBytes(math.MaxInt32), // many clients accept gzip unasked, and it would cost more than the read
	)
}

// rpcMux adds the parts of the protocols that connect lacks.
type rpcMux struct{ *http.ServeMux }

func (m rpcMux) Handle(pattern string, handler http.Handler) {
	m.ServeMux.Handle(pattern, withWebText(withRefusals(handler)))
}

// intercept surrounds each method. It runs before connect reads the request.
func intercept(next connect.ServerFunc) connect.ServerFunc {
	return func(ctx context.Context, spec connect.Spec, stream connect.ServerStream) (err error) {
		c := callOf(ctx)
		if !strings.HasPrefix(spec.Procedure, healthPath) {
			err = c.admit()
		}
		if err == nil {
			c.pausing.Store(spec.StreamType == connect.StreamTypeBidi)
			err = next(ctx, spec, checkedStream{stream, c})
		}
		if err == nil {
			return nil
		} else if errors.Is(err, io.EOF) {
			err = reason.New(reason.Invalid, "the request has no message")
		}
		if e := c.fail(err); e != nil {
			return e.RPC()
		}
		return err
	}
}

// checkedStream gives a reason to the errors that connect finds in a request.
type checkedStream struct {
	connect.ServerStream
	call *call
}

func (s checkedStream) Receive(message any) error {
	s.call.consumed()
	err := s.ServerStream.Receive(message)
	if err == nil {
		return nil
	}
	switch err = s.call.explain(err); {
	case reason.Of(err) != reason.None, errors.Is(err, io.EOF), errors.Is(err, context.Canceled), errors.Is(err, context.DeadlineExceeded):
		return err
	case connect.CodeOf(err) == connect.CodeResourceExhausted:
		return errAbove(requestLimit(s.call.request.URL.Path))
	}
	if e, ok := errors.AsType[*connect.Error](err); ok {
		err = errors.New(e.Message())
	}
	return reason.New(reason.Invalid, "read the request: %v", err)
}

// Send hides why a write has failed: the client has gone, and that is no fault of the server.
func (s checkedStream) Send(message any) error {
	if err := s.ServerStream.Send(message); err != nil {
		return s.call.explain(errors.Join(context.Canceled, errors.New(err.Error())))
	}
	return nil
}
