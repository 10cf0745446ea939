package main

import (
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/testkit/need"
	"github.com/tidemark/tidemark/internal/testkit/scale"
	"github.com/tidemark/tidemark/service/bench/internal/peer"
)

// TestClustersKeepWhatTheyAcknowledge needs strace with -scale ci. Etcd takes minutes to compile,
// so it runs only with -scale long.
func TestClustersKeepWhatTheyAcknowledge(t *testing.T) {
	bin := t.TempDir()
	p := plan{rounds: 1, period: 10 * time.Millisecond, sync: scale.Pick(t, 0, 0, 4*time.Millisecond, 4*time.Millisecond)}
	if p.sync != 0 {
		need.Command(t, "strace", "-o", os.DevNull, "true")
	}
	require.NoError(t, peer.Build(t.Context(), bin, peer.Tidemark, peer.NATS, peer.Bare))
	r := p.clusterRows()[0]
	if scale.Of(t) == scale.Long {
		t.Chdir("..")
		require.NoError(t, peer.BuildEtcd(t.Context(), bin))
	} else {
		r.lines = slices.DeleteFunc(r.lines, func(l line) bool { return strings.HasPrefix(l.name, "etcd") })
	}

	results, err := measure(t.Context(), bin, t.TempDir(), r)
	require.NoError(t, err)
	for i, l := range r.lines {
		require.Greater(t, results[i][0].value, microseconds(p.sync), "%s must wait for a sync", l.name)
	}
}

func TestMessageFindsItsFields(t *testing.T) {
	m := message{}.with(1, []byte("skipped")).with(3, message{2 << 3, 0x81, 0x01})
	require.EqualValues(t, 129, m.inner(3).number(2))
	require.Zero(t, m.number(2))
}
