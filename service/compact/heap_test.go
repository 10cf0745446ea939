package compact

import (
	"testing"

	"github.com/tidemark/tidemark/internal/testkit/testheap"
)

func TestMain(m *testing.M) {
	testheap.Pad(32 << 20)
	m.Run()
}
