package fuzz

import (
	"testing"

	"github.com/tidemark/tidemark/internal/testkit/testheap"
)

func TestMain(m *testing.M) {
	testheap.Pad(8 << 20)
	m.Run()
}
