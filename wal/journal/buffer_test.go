package journal

import (
	"bytes"
	"math/rand/v2"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/wal/waltest"
)

func TestBuffersThatShareMemoryKeepTheirOwnBytes(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 1))
	var buffers [4]buffer
	var models [4]extent
	for step := range 2000 {
		n := random.IntN(len(buffers))
		b, model := &buffers[n], &models[n]
		off := model.Off + random.Int64N(int64(len(model.Data))+1)
		if random.IntN(3) > 0 {
			p := bytes.Repeat([]byte{byte(step)}, 1+random.IntN(70))
			b.write(p, off)
			model.Write(p, off)
		} else {
			rest := b.Within(off, b.End())
			b.move(rest, len(rest.Data))
			*model = model.Within(off, model.End())
		}
		for i := range buffers {
			require.Equal(t, models[i], buffers[i].extent, "step %d", step)
		}
	}
}

func TestBufferOutlivesAWriteThatFindsNoSpace(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := always(t)
		first := r.fill(0, "a", "b")
		r.disk.Fail(waltest.Fault{Sticky: true, Err: syscall.ENOSPC, Match: func(c waltest.Call) bool {
			return c.Op == waltest.Write && strings.Contains(c.Name, logDir(0))
		}})
		require.Error(t, r.Checkpoint())
		r.fill(1, "c", "d") // It would get the memory of the first log.
		r.requireRecords(first, "a", "b")

		r.disk.Heal()
		require.NoError(t, r.Checkpoint())
		r.losePower()
		r.start()
		r.requireRecords(r.openLog(0), "a", "b")
		r.requireRecords(r.openLog(1), "c", "d")
	})
}
