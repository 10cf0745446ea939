package main

import (
	"context"
	"io"
	"log/slog"
	"net"
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/tidemark/tidemark/service/internal/engine"
	"github.com/tidemark/tidemark/service/internal/seeds"
	"github.com/tidemark/tidemark/service/internal/server"
)

// systemd is the service manager that has started this process. The zero value stands for none.
type systemd struct {
	started  bool          // so the output goes to the system's log, and not to a terminal
	socket   string        // takes the messages of sd_notify(3). Only a unit with Type=notify has one
	patience time.Duration // see startup
}

// findSystemd reads the environment. A desktop's terminal may be a unit too, and its shell inherits
// the variables. So SYSTEMD_EXEC_PID counts only if it names this process.
func findSystemd() systemd {
	socket := os.Getenv("NOTIFY_SOCKET")
	return systemd{
		started:  socket != "" || os.Getenv("SYSTEMD_EXEC_PID") == strconv.Itoa(os.Getpid()),
		socket:   socket,
		patience: 10 * time.Second,
	}
}

// notify sends one message. A failure does not stop the server, since the variable may be a stale one.
func (d systemd) notify(logger *slog.Logger, message string) {
	if d.socket == "" {
		return
	}
	conn, err := net.Dial("unixgram", d.socket)
	if err == nil {
		defer conn.Close()
		conn.SetDeadline(time.Now().Add(notifyFor))
		_, err = io.WriteString(conn, message)
	}
	if err != nil {
		logger.Warn("systemd gets no message; a unit with Type=notify needs AF_UNIX in RestrictAddressFamilies", "error", err)
	}
}

const (
	notifyFor = time.Minute            // systemd reads no message while it reloads its units
	dialFor   = 2 * time.Second        // for the peer port of another member
	lookEvery = 100 * time.Millisecond // at the readiness
)

// startup tells systemd when the start is over, and "systemctl start" then returns.
//
// That is when /readyz passes, so a script may restart one member after another. But the script may
// also have to act before this server can become ready. So the start also ends in these cases:
//
//   - The server waits for "tidemark members add", as a new member or as a founder.
//   - It has waited for its patience, and another member or seed does not run.
//   - It has waited for its patience, and is a single server. It then serves what its disk allows.
//
// A member that runs but refuses this one, say for its certificate, does not end the start. The script
// would otherwise go on, and break each member in the same way.
//
// One goroutine at a time uses a startup.
type startup struct {
	systemd
	logger *slog.Logger
	self   string     // the name of this server
	seeds  seeds.List // may be nil

	status string    // the last line that "systemctl status" has got
	due    time.Time // when the patience ends. It is zero until the first wait
	over   bool
}

func (s *settings) newStartup(d systemd) *startup {
	u := &startup{systemd: d, logger: s.server.Logger, self: s.engine.Name}
	if s.peers != nil {
		u.seeds = s.peers.seeds
	}
	return u
}

// waitsForSeeds notes a failed attempt to found or to join the cluster of the seeds.
func (u *startup) waitsForSeeds(ctx context.Context, cause error) {
	if u.socket == "" {
		return
	}
	u.show("waiting for the cluster of --seeds: " + cause.Error())
	if u.losesPatience() {
		u.endIfOneIsDown(ctx, u.seeds)
	}
}

// follow returns when the server is ready, or when ctx ends. Call it once the server has its engine.
func (u *startup) follow(ctx context.Context, front *server.Server, logs *engine.Engine) {
	for u.socket != "" && ctx.Err() == nil {
		cause := front.Ready()
		if cause == nil {
			u.show("") // nothing would update a claim of health
			u.end()
			return
		}
		u.show("not ready: " + cause.Error())
		switch {
		case logs.ClusterID() == "" || engine.CheckFounded(logs) != nil:
			u.end()
		case !u.losesPatience():
		case logs.Clustered():
			u.endIfOneIsDown(ctx, membersOf(logs))
		default:
			u.end()
		}
		pause(ctx, lookEvery)
	}
}

func membersOf(logs *engine.Engine) (members seeds.List) {
	for _, m := range logs.Members() {
		members = append(members, seeds.Seed{Name: m.Name, Address: m.PeerAddress})
	}
	return members
}

// losesPatience reports true once in each period of patience, until the start is over. The first call
// begins the first period, so a long recovery does not count.
func (u *startup) losesPatience() bool {
	now := time.Now()
	if u.over || now.Before(u.due) {
		return false
	}
	first := u.due.IsZero()
	u.due = now.Add(u.patience)
	return !first
}

// endIfOneIsDown ends the start if the peer port of another server takes no connection.
func (u *startup) endIfOneIsDown(ctx context.Context, servers seeds.List) {
	dialer := net.Dialer{Timeout: dialFor}
	for _, other := range servers {
		if other.Name == u.self {
			continue
		}
		conn, err := dialer.DialContext(ctx, "tcp", other.Address)
		if err == nil {
			conn.Close()
			continue
		}
		if ctx.Err() == nil {
			u.logger.Warn("systemd's start ends before this member is ready, since another one does not run", "member", other.Name, "error", err)
			u.end()
		}
		return
	}
}

func (u *startup) show(status string) {
	if status != u.status {
		u.status = status
		u.notify(u.logger, "STATUS="+strings.ReplaceAll(status, "\n", "; ")) // a newline would begin another assignment
	}
}

func (u *startup) end() {
	if !u.over {
		u.over = true
		u.notify(u.logger, "READY=1")
	}
}
