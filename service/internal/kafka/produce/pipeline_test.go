package produce

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/service/internal/kafka/wire"
)

func TestNoBatchPassesOneOfAnotherLeader(t *testing.T) {
	at := wire.At("a", 0)
	other := wire.At("a", 1)
	for name, first := range map[string]func(*pipeline){
		"refused":        func(p *pipeline) { p.enter(at, noLeader) },
		"failed":         func(p *pipeline) { p.enter(at, 7); p.fail(at) },
		"an older epoch": func(p *pipeline) { p.enter(at, 5) },
	} {
		var p pipeline
		first(&p)
		require.False(t, p.enter(at, 7), name)
		require.True(t, p.enter(other, 7), name)
		p.leave(at)
		require.False(t, p.enter(at, 7), "the second batch has no answer yet")
		p.leave(at)
		p.leave(at)
		require.True(t, p.enter(at, 7), name)
		require.True(t, p.enter(at, 7), name)
	}
}
