package archive

import (
	"log/slog"
	"testing"

	"github.com/tidemark/tidemark/internal/testkit/child"
	"github.com/tidemark/tidemark/internal/testkit/testheap"
)

func TestMain(m *testing.M) {
	slog.SetLogLoggerLevel(slog.LevelError + 1) // the tests cause trouble on purpose
	testheap.Pad(16 << 20)
	child.Main(m, archiveUntilKilled)
}
