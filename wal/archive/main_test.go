package archive

import (
	"testing"

	"github.com/tidemark/tidemark/internal/testkit/child"
	"github.com/tidemark/tidemark/internal/testkit/testheap"
)

func TestMain(m *testing.M) {
	testheap.Pad(16 << 20)
	child.Main(m, archiveUntilKilled)
}
