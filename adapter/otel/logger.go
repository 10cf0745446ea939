package otel

import (
	"context"
	"log/slog"

	"go.uber.org/zap"
	"go.uber.org/zap/zapcore"
)

// zapHandler passes the lines of the store and its log to the collector's logger.
type zapHandler struct{ logger *zap.Logger }

func (h zapHandler) Enabled(_ context.Context, level slog.Level) bool {
	return h.logger.Core().Enabled(zapLevel(level))
}

func (h zapHandler) Handle(_ context.Context, r slog.Record) error {
	var fields []zap.Field
	for a := range r.Attrs {
		fields = append(fields, zapField(a))
	}
	h.logger.Log(zapLevel(r.Level), r.Message, fields...)
	return nil
}

func (h zapHandler) WithAttrs(attrs []slog.Attr) slog.Handler {
	for _, a := range attrs {
		h.logger = h.logger.With(zapField(a))
	}
	return h
}

func (h zapHandler) WithGroup(name string) slog.Handler {
	return zapHandler{h.logger.With(zap.Namespace(name))}
}

func zapField(a slog.Attr) zap.Field { return zap.Any(a.Key, a.Value.Resolve().Any()) }

// zapLevel relies on Info being 0 in both packages, with steps of 4 in slog and of 1 in zap.
func zapLevel(level slog.Level) zapcore.Level { return zapcore.Level(min(level, slog.LevelError) / 4) }
