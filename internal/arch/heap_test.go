package arch

import (
	"testing"

	"github.com/tidemark/tidemark/internal/testkit/testheap"
)

func TestMain(m *testing.M) {
	testheap.Pad(64 << 20)
	m.Run()
}
