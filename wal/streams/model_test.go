package streams_test

import (
	"cmp"
	"flag"
	"fmt"
	"hash/maphash"
	"io"
	"math/rand/v2"
	"runtime"
	"runtime/debug"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/testkit/codectest"
	"github.com/tidemark/tidemark/internal/testkit/scale"
	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/streams"
	"github.com/tidemark/tidemark/wal/waltest"
)

var (
	modelStates = flag.Int("model.states", 0, "how many distinct states TestModel checks at least; 0: as -scale says")
	modelSeed   = flag.Uint64("model.seed", 1, "the seed of the first history of TestModel; each further one takes the next number")
)

// coverage counts distinct states: the files of a set, as a power loss has left them.
type coverage struct {
	States, DuringMoves, OnAFullDisk, AfterAFailedCall, AfterARecovery int
}

func (c coverage) rarest() int {
	return min(c.DuringMoves, c.OnAFullDisk, c.AfterAFailedCall, c.AfterARecovery)
}

// TestModel plays random histories with faults, and lets the power fail at the changes of the disk.
// The set must then have all acknowledged changes, none that was refused, and each batch whole or not
// at all. A seed fixes the choices of a history, but not the order of the goroutines.
// With -model.states 1000000 it takes about 20 minutes.
func TestModel(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1)) // then Gosched decides the order, and most failures repeat
	defer debug.SetGCPercent(debug.SetGCPercent(400))
	want := *modelStates
	if want == 0 {
		want = scale.Pick(t, 500, 10_000, 100_000, 1_000_000)
		if scale.Race {
			want /= 5
		}
	}
	var covered coverage
	seed := *modelSeed
	for ; covered.States < want || covered.rarest() == 0 && seed-*modelSeed < 100; seed++ {
		synctest.Test(t, func(t *testing.T) {
			h := newHistory(seed, &covered)
			if err := h.play(); err != nil {
				t.Fatalf("%s\n-model.seed %d: %v", h, seed, err)
			}
		})
	}
	t.Logf("%d histories: %+v", seed-*modelSeed, covered)
	require.Positive(t, covered.rarest(), "a kind of states is missing")
}

// history is some lives of one set.
type history struct {
	author
	options streams.Options
	clock   atomic.Int64
	lines   []line
	seen    map[uint64]picture // by the hash of the files
	hash    maphash.Hash
	buf     [32 << 10]byte
	covered *coverage
	crashed bool // the set has recovered from a power loss or a kill
}

// line describes a step. It becomes text only if the test fails.
type line struct {
	at   tick
	what string
	args any
	err  error
}

func newHistory(seed uint64, covered *coverage) *history {
	h := &history{author: author{Rand: rand.New(rand.NewPCG(seed, 0)), metaSize: 100}, seen: map[uint64]picture{}, covered: covered}
	for i := range []int{2, 4, 8, 20}[h.IntN(4)] {
		h.names = append(h.names, "s"+strconv.Itoa(i))
	}
	if h.oneIn(20) {
		h.metaSize = 20 << 10 // an index then takes several steps
	}
	h.options.Log = wal.Options{
		SegmentSize: []int64{8 << 10, 8 << 10, 16 << 10}[h.IntN(3)],
		KeepFree:    []int64{-1, 16 << 10, 32 << 10, 64 << 10}[h.IntN(4)],
		Sync:        []wal.SyncPolicy{wal.SyncAlways, wal.SyncAlways, wal.SyncInterval, wal.SyncNone}[h.IntN(4)],
	}
	if seed%4 == 0 {
		h.options.Log.Codec, _ = wal.NewCodec(wal.CodecOptions{Keys: codectest.NewKeys(1).Get, Compressor: codectest.Runs{}}) // these are valid
	}
	return h
}

func (h *history) note(what string, args any, err error) tick {
	now := h.clock.Add(1)
	h.noteAt(now, what, args, err)
	return now
}

func (h *history) noteAt(at tick, what string, args any, err error) {
	h.lines = append(h.lines, line{at, what, args, err})
}

func (h *history) String() string {
	var b strings.Builder
	o := h.options.Log
	fmt.Fprintf(&b, "SegmentSize %d, KeepFree %d, Sync %d, Codec %v\n", o.SegmentSize, o.KeepFree, o.Sync, o.Codec != nil)
	for _, l := range h.lines {
		fmt.Fprintf(&b, "%4d %s %+v: %v\n", l.at, l.what, l.args, l.err)
	}
	return strings.ReplaceAll(b.String(), " <nil>", "")
}

// play plays three lives. Each goes on from the end of the one before, or from a power loss in it.
func (h *history) play() error {
	disk := waltest.New([]int{512, 512, 4096}[h.IntN(3)])
	durable := []picture{{}} // what a power loss may leave of the life before
	written := durable       // what the next Open may find
	for range 3 {
		l := &life{history: h, disk: disk, client: client{handles: map[string]*streams.Stream{}}}
		if err := l.live(); err != nil {
			return err
		}
		if err := l.start.isOneOf(written); err != nil {
			return fmt.Errorf("Open at %d: %w", l.opened, err)
		}
		all, err := l.judge()
		if err != nil {
			return err
		}
		for _, p := range durable {
			all = append(all, &version{p, 0, l.opened, notYet, notYet})
		}
		if err := h.losePower(l.moments, all); err != nil {
			return err
		}
		if m := l.moments[len(l.moments)-1]; h.oneIn(2) {
			h.crashed = h.crashed || disk.Killed()
			disk, durable, written = disk.Kill(), all.at(m.at, ofPowerLoss), all.at(m.at, ofKill)
			disk.SetLimit(0)
		} else {
			m = l.moments[len(l.moments)-1-h.IntN(1+len(l.moments)/2)]
			image := m.state.Draw(h.Uint64())
			disk, durable, written, h.crashed = image.Disk(), all.at(m.at, ofPowerLoss), all.at(m.at, ofPowerLoss), true
			h.note("go on from a power loss at", m.at, nil)
		}
	}
	return nil
}

// losePower checks the states of a life. Some lives get a power loss at each moment. The others get
// one at a sample of them, which leaves time for more histories.
func (h *history) losePower(moments []moment, all versions) error {
	thorough := h.oneIn(8)
	for _, m := range moments {
		if !thorough && !h.oneIn(10) {
			continue
		}
		images := slices.Collect(m.state.Images(32, h.Uint64()))
		if err := cmp.Or(
			h.check(m, m.state.Newest(), all.at(m.at, ofKill)),
			h.check(m, m.state.Oldest(), all.at(m.at, ofPowerLoss)),
			h.check(m, images[h.IntN(len(images))], all.at(m.at, ofPowerLoss)),
			h.check(m, images[h.IntN(len(images))], all.at(m.at, ofPowerLoss)),
		); err != nil {
			return err
		}
	}
	return nil
}

func (h *history) check(m moment, image waltest.Image, right []picture) error {
	p, err := h.pictureAfter(m, image.Disk())
	if err == nil {
		err = p.isOneOf(right)
	}
	if err != nil {
		return fmt.Errorf("after a power loss at %d: %w\n%v", m.at, err, image)
	}
	return nil
}

// pictureAfter recovers the set on disk, unless it has recovered the same files before.
func (h *history) pictureAfter(m moment, disk *waltest.Disk) (p picture, err error) {
	key, err := h.hashOfFiles(disk)
	if p = h.seen[key]; p != nil || err != nil {
		return p, err
	}
	c := h.covered
	for count, is := range map[*int]bool{&c.States: true, &c.DuringMoves: m.moving, &c.OnAFullDisk: m.full,
		&c.AfterAFailedCall: m.failed, &c.AfterARecovery: h.crashed} {
		if is {
			*count++
		}
	}
	h.seen[key], err = recovered(disk, "set", h.options)
	return h.seen[key], err
}

func (h *history) hashOfFiles(disk *waltest.Disk) (uint64, error) {
	h.hash.Reset()
	list, _ := disk.ReadDir("set") // there may be none
	for _, file := range list {
		f, err := disk.Open("set/" + file.Name())
		if err != nil {
			return 0, err
		}
		h.hash.WriteString(file.Name())
		if _, err = io.CopyBuffer(&h.hash, f, h.buf[:]); err != nil {
			return 0, err
		}
		_ = f.Close() // it was only read
	}
	return h.hash.Sum64(), nil
}

// recovered opens the set in dir for writing, and reads it.
func recovered(disk *waltest.Disk, dir string, o streams.Options) (picture, error) {
	o.Log.FS = disk.FS()
	set, err := streams.Open(dir, &o)
	if err != nil {
		return nil, err
	}
	defer set.Close()
	defer disk.Kill() // then Close takes no time
	return pictureOf(set)
}
