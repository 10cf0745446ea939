package kafka

import (
	"context"
	"errors"
	"fmt"
	"log/slog"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/tidemark/tidemark/service/reason"
)

// exact is an error for which Kafka has a more exact code than that of its reason.
type exact struct {
	error
	code *kerr.Error
}

func (e exact) Unwrap() error { return e.error }

// as attaches a Kafka code to err. It returns nil if err is nil.
func as(code *kerr.Error, err error) error {
	if err == nil {
		return nil
	}
	return exact{err, code}
}

// invalid returns an error with the reason Invalid, and with the code.
func invalid(code *kerr.Error, format string, args ...any) error {
	return exact{reason.New(reason.Invalid, format, args...), code}
}

// code returns Kafka's code for an error that goes to the client. It counts and logs the error.
func (c *conn) code(err error) int16 {
	switch {
	case err == nil:
		return 0
	case reason.Of(err) != reason.None:
	case errors.Is(err, context.Canceled), c.ctx.Err() != nil:
		return reason.CodesOf(reason.Stopping).Kafka.Code
	default:
		err = reason.New(reason.Failed, "%w", err)
	}
	c.Metrics.Rejected(err)

	// Most responses have no room for a message, so the operator finds it here. Many clients also hide
	// the code, or try again in silence.
	r, level := reason.Of(err), slog.LevelDebug
	switch r {
	case reason.Unauthenticated, reason.Denied, reason.Unsupported, reason.Invalid, reason.TooLarge, reason.NoSpace, reason.Overloaded:
		level = slog.LevelInfo
	case reason.Corrupt, reason.Failed:
		level = slog.LevelError
	}
	c.logRefusal(level, "a Kafka request has failed", err)

	if e, ok := errors.AsType[exact](err); ok {
		return e.code.Code
	}
	return reason.CodesOf(r).Kafka.Code
}

// noLeaderAs attaches a Kafka code to err if its reason is NotLeader. Clients retry
// NOT_LEADER_OR_FOLLOWER only in requests for a partition.
func noLeaderAs(code *kerr.Error, err error) error {
	if reason.Of(err) == reason.NotLeader {
		return as(code, err)
	}
	return err
}

// adminCode is code for the answer to a change of a topic.
func (c *conn) adminCode(err error) int16 { return c.code(noLeaderAs(kerr.NotController, err)) }

// message returns the text of err for a response, or nil.
func message(err error) *string {
	if err == nil {
		return nil
	} else if info := reason.InfoOf(err); info != nil {
		return new(fmt.Sprintf("%.1000s", info.Message))
	}
	return new(fmt.Sprintf("%.1000s", err))
}

// textOf returns "" for null.
func textOf(s *string) string {
	if s == nil {
		return ""
	}
	return *s
}

func (c *conn) logger() *slog.Logger {
	return c.Logger.With("principal", string(c.principal), "peer", c.socket.RemoteAddr().String())
}
