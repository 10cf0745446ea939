// Package warnings has the default logger of the log, its layers and the adapters. A program that sets no Logger must still
// hear of a loss or of damage, and a healthy one must stay silent.
package warnings

import (
	"context"
	"log/slog"
)

// OrDefault returns logger. For nil, it returns a logger that passes warnings and errors to [slog.Default].
func OrDefault(logger *slog.Logger) *slog.Logger {
	if logger == nil {
		return ofDefault
	}
	return logger
}

// Only returns a logger that passes warnings and errors to logger, and drops all other lines.
func Only(logger *slog.Logger) *slog.Logger { return slog.New(handler{logger.Handler}) }

// Nobody drops all lines. It is for a log that is opened only for a look, by a caller that reports the result.
var Nobody = slog.New(slog.DiscardHandler)

// Harmless is the context of a warning that a healthy program may get. Only a Logger that the program has set gets it.
var Harmless = context.WithValue(context.Background(), harmlessKey{}, true)

type harmlessKey struct{}

// Drops reports whether h is a handler of this package that drops such a line. It calls no handler of the program.
func Drops(ctx context.Context, h slog.Handler, level slog.Level) bool {
	if _, ours := h.(handler); ours {
		return level < slog.LevelWarn || ctx.Value(harmlessKey{}) != nil
	}
	return h == slog.DiscardHandler
}

var ofDefault = slog.New(handler{func() slog.Handler { return slog.Default().Handler() }})

// handler looks up the next one for each line, since a program may call slog.SetDefault after it has opened a log.
type handler struct{ next func() slog.Handler }

func (h handler) Enabled(ctx context.Context, level slog.Level) bool {
	return !Drops(ctx, h, level) && h.next().Enabled(ctx, level)
}

func (h handler) Handle(ctx context.Context, r slog.Record) error { return h.next().Handle(ctx, r) }

func (h handler) WithAttrs(attrs []slog.Attr) slog.Handler {
	return handler{func() slog.Handler { return h.next().WithAttrs(attrs) }}
}

func (h handler) WithGroup(name string) slog.Handler {
	return handler{func() slog.Handler { return h.next().WithGroup(name) }}
}
