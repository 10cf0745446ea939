package caller

import (
	"context"
	"errors"
	"log/slog"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/tidemark/tidemark/service/internal/kafka/wire"
	"github.com/tidemark/tidemark/service/reason"
)

// Code returns Kafka's code for an error that goes to the client. It counts and logs the error.
func (c *Caller) Code(err error) int16 {
	if err == nil {
		return 0
	}
	if reason.Of(err) == reason.None {
		if errors.Is(err, context.Canceled) || c.connected.Err() != nil {
			return reason.CodesOf(reason.Stopping).Kafka.Code
		}
		err = reason.New(reason.Failed, "%w", err)
	}
	c.shared.Metrics.Rejected(err)

	// Most responses have no room for a message, so the operator finds it here. Many clients also hide
	// the code, or try again in silence.
	c.logRefusal(levelOf(reason.Of(err)), "a Kafka request has failed", err)
	return wire.CodeOf(err)
}

// AdminCode is Code for a request that Kafka's controller would answer, such as a change of a topic.
func (c *Caller) AdminCode(err error) int16 {
	return c.Code(wire.NoLeaderAs(kerr.NotController, err))
}

// ReportHangUp counts and logs why the connection ends. A cause without a reason, such as io.EOF, is no refusal.
func (c *Caller) ReportHangUp(cause error) {
	if reason.Of(cause) == reason.None {
		return
	}
	c.shared.Metrics.Rejected(cause)
	const closing = "closing a Kafka connection"
	if reason.Of(cause) == reason.Unauthenticated { // an audit needs each failed login
		c.Logger().Info(closing, "error", cause)
	} else {
		c.logRefusal(slog.LevelInfo, closing, cause)
	}
}

func levelOf(r reason.Reason) slog.Level {
	switch r {
	case reason.Unauthenticated, reason.Denied, reason.Unsupported, reason.Invalid,
		reason.TooLarge, reason.NoSpace, reason.Overloaded:
		return slog.LevelInfo
	case reason.Corrupt, reason.Failed:
		return slog.LevelError
	}
	return slog.LevelDebug
}

// logRefusal logs err, within the limits of refusals.
func (c *Caller) logRefusal(level slog.Level, message string, err error) {
	if !c.shared.Logger.Enabled(c.connected, level) {
		return
	}
	admitted := c.shared.refusals.admit(c.Account(), err, time.Now())
	if admitted {
		c.Logger().Log(c.connected, level, message, "error", err)
	}
}
