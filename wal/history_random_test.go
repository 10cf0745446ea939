package wal

import (
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/testkit/scale"
)

// link is a record that names the one before it, so that whatever a reader is given without an
// error between must be one history.
type link struct{ lsn, number, before uint64 }

func (k link) String() string { return fmt.Sprintf("%d %d %d ", k.lsn, k.number, k.before) }

// timeline is what a log has.
type timeline struct {
	first, last LSN
	numbers     map[LSN]uint64 // also of the one before first
	meta        string
}

// restored drives a log through random steps, restores among them, beside read-only logs.
type restored struct {
	*testLog
	timeline
	rnd     *rand.Rand
	number  uint64
	backups []backup
	copied  []timeline
	views   []*Log
	readers []*chained
	steps   []string
	ends    map[string]int
}

// chained is a reader, and what it has read last.
type chained struct {
	*Reader
	last link
}

func (h *restored) append(b *Batch) {
	for range 1 + h.rnd.IntN(8) {
		h.number++
		h.last++
		k := link{uint64(h.last), h.number, h.numbers[h.last-1]}
		h.numbers[h.last] = h.number
		b.Add([]byte(k.String() + strings.Repeat("x", h.rnd.IntN(200))))
	}
	require.NoError(h.t, second(h.AppendBatch(b)))
}

func (h *restored) step() {
	n := h.rnd.IntN(24)
	h.steps = append(h.steps, fmt.Sprint(n))
	switch n {
	case 0:
		h.first += LSN(h.rnd.Uint64N(uint64(h.last + 2 - h.first)))
		h.truncateFront(h.first)
	case 1, 2:
		keep := h.last - min(h.last-h.first+1, LSN(h.rnd.IntN(30)))
		var b Batch
		if b.TruncateBack(keep); h.rnd.IntN(2) == 0 {
			h.last = keep
			h.append(&b)
			return
		}
		h.last = keep
		require.NoError(h.t, h.TruncateBack(keep))
	case 3:
		if h.rnd.IntN(3) == 0 {
			next := h.first + LSN(h.rnd.Uint64N(uint64(h.last+2-h.first)))
			h.timeline = timeline{next, next - 1, map[LSN]uint64{}, h.meta}
			require.NoError(h.t, h.Reset(next))
		}
	case 4, 5:
		require.NoError(h.t, h.Rotate())
	case 6:
		h.reopen()
	case 7:
		h.meta = fmt.Sprint("meta ", h.rnd.Uint32())
		h.setMeta(h.meta)
	case 8, 9:
		synctest.Wait()
		now := h.timeline
		now.numbers = maps.Clone(now.numbers)
		h.backups, h.copied = append(h.backups, h.files()), append(h.copied, now)
	case 10:
		if len(h.backups) > 0 {
			h.restore()
		}
	default:
		h.append(new(Batch))
	}
}

// restore puts a backup in the place of the log, and lets readers read meanwhile.
func (h *restored) restore() {
	h.close()
	at, how := h.rnd.IntN(len(h.backups)), slices.Sorted(maps.Keys(restores))[h.rnd.IntN(len(restores))]
	h.steps = append(h.steps, fmt.Sprintf("restore %d, %s", at, how))
	restores[how](h.testLog, h.backups[at], func() {
		if h.rnd.IntN(4) == 0 {
			h.read(true)
		}
	})
	h.timeline = h.copied[at]
	h.numbers = maps.Clone(h.numbers)
	if h.rnd.IntN(2) == 0 {
		h.read(false)
	}
	h.openAgain()
}

// read has some readers read on. What they read must follow what they have read before. Unless the
// log is in pieces, they end only because of what was taken from them.
func (h *restored) read(inPieces bool) {
	if h.rnd.IntN(2) == 0 {
		later()
	}
	for _, r := range h.readers {
		for range h.rnd.IntN(60) {
			if !r.Next() {
				break
			}
			var k link
			require.Equal(h.t, 3, first(fmt.Sscan(string(r.Record().Data), &k.lsn, &k.number, &k.before)))
			require.Equal(h.t, uint64(r.Record().LSN), k.lsn)
			if r.last.number != 0 {
				require.Equal(h.t, r.last, link{k.lsn - 1, k.before, r.last.before}, "%v follows", k)
				h.ends["went on"]++
			}
			r.last = k
		}
		if err := r.Err(); err != nil {
			switch {
			case errors.Is(err, ErrRewound):
				h.ends["rewound"]++
			case errors.Is(err, ErrTruncated):
				h.ends["truncated"]++
			default:
				h.ends["in pieces"]++
				require.True(h.t, inPieces, "%v", err)
			}
			if l := r.log; r.Seek(l.FirstLSN()) == nil {
				r.last = link{}
			}
		}
	}
}

// check looks at the log as another process does that has just opened it, or that did long ago.
func (h *restored) check() {
	if h.rnd.IntN(3) > 0 {
		return
	}
	later()
	for _, v := range h.views {
		require.Equal(h.t, []LSN{h.first, h.last}, []LSN{v.FirstLSN(), v.LastLSN()})
		require.Equal(h.t, h.meta, string(v.Meta()))
		require.NoError(h.t, v.Err())
		next := h.first
		for r, err := range v.Records(h.first) {
			require.NoError(h.t, err)
			var k link
			require.Equal(h.t, 2, first(fmt.Sscan(string(r.Data), &k.lsn, &k.number)))
			require.Equal(h.t, link{uint64(next), h.numbers[next], 0}, k)
			next++
		}
		require.Equal(h.t, h.last+1, next)
	}
}

// TestReadersOfRestoredLogsSeeOneHistory restores logs at random, and has readers look now and
// then, also while the files are copied.
func TestReadersOfRestoredLogsSeeOneHistory(t *testing.T) {
	t.Parallel()
	ends := map[string]int{}
	for seed := range uint64(scale.Pick(t, 12, 200, 1000, 20_000)) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				h := &restored{rnd: rand.New(rand.NewPCG(seed, 7)), ends: ends, timeline: timeline{first: 1, numbers: map[LSN]uint64{}}}
				h.testLog = open(t, Options{SegmentSize: small, Sync: SyncPolicy(h.rnd.IntN(3))})
				defer func() {
					if t.Failed() {
						t.Logf("steps %q", h.steps)
					}
				}()
				h.append(new(Batch))
				for n := range 2 {
					v := openAt(t, h.dir, Options{FS: h.fs, ReadOnly: true, ReuseLSNs: true, Recovery: []RecoveryMode{Strict, PointInTime}[n]})
					h.views = append(h.views, v.Log)
					for range 2 {
						r := v.readerAt(1)
						h.readers = append(h.readers, &chained{Reader: r})
					}
				}
				for range 80 {
					if h.step(); h.rnd.IntN(2) == 0 {
						h.read(false)
					}
					h.check()
				}
			})
		})
	}
	t.Log(ends)
	for _, what := range []string{"went on", "rewound", "truncated"} {
		require.NotZero(t, ends[what], what)
	}
}
