package fuzz

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/testkit/codectest"
	"github.com/tidemark/tidemark/internal/testkit/oracle"
	"github.com/tidemark/tidemark/internal/testkit/scale"
	"github.com/tidemark/tidemark/internal/vfs/memfs"
	"github.com/tidemark/tidemark/wal"
)

// TestChangesOfTheCodecSurviveEveryCrash runs a script on a plain log, then with a key, then with a
// second key. After a crash at any call, the codec of that run must open the log. The other crash tests
// run with each codec in adapter/compress/with-codec.sh.
func TestChangesOfTheCodecSurviveEveryCrash(t *testing.T) {
	defer func(c *wal.Codec) { Codec = c }(Codec)
	Codec = nil
	seedRandom(t, 1)
	e := newEnumeration(scale.Pick(t, 3, 8, 48, 600))
	for _, ops := range []string{"am", "amc", "mrfB", "wU"}[:scale.Pick(t, 1, 4, 4, 4)] {
		disk, history := memfs.NewCrash(512), oracle.NewHistory(oracle.View{First: 1})
		for _, keys := range [][]byte{nil, {1}, {1, 2}} {
			s := Script{Ops: ops, Unit: 512, Options: wal.Options{SegmentSize: 8 << 10}}
			if keys != nil {
				var err error
				s.Options.Codec, err = wal.NewCodec(wal.CodecOptions{
					Keys: codectest.NewKeys(keys...).Get, Compressor: codectest.Runs{}, AcceptPlain: true,
				})
				require.NoError(t, err)
			}
			r := NewRun(s, disk, history)
			execute(t, r.All)
			e.add(s, r.Points)
			e.check(t)
		}
	}
	e.report(t)
	require.GreaterOrEqual(t, e.checker.Images(), scale.Pick(t, 50, 400, 1_000, 2_000))
}
