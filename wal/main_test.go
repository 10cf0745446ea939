package wal

import (
	"log/slog"
	"testing"

	"github.com/tidemark/tidemark/internal/testkit/testheap"
)

func TestMain(m *testing.M) {
	slog.SetLogLoggerLevel(slog.LevelError + 1) // the tests cause trouble on purpose
	testheap.Pad(64 << 20)
	m.Run()
}
