package fuzz_test

import (
	"errors"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/fuzz"
	"github.com/tidemark/tidemark/internal/testkit/oracle"
	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/internal/vfs/memfs"
	"github.com/tidemark/tidemark/wal"
)

// FuzzCrashScript runs a script of operations, crashes it where the input says, and
// checks what may be left, and that the log goes on. how: bits 0 and 1 the policy, 0 and 3
// both SyncAlways, bit 2 the unit of the disk, bit 3 whether deletions are late, bits 4 and 5
// the size of segments, bit 6 the first LSN, bit 7 whether a recovery is interrupted too.
func FuzzCrashScript(f *testing.F) {
	reopen := byte(strings.IndexByte(fuzz.Operations, 'c'))
	for kind := range byte(len(oracle.Kinds())) {
		f.Add(byte(0), []byte{0, firstKind + kind, reopen}, []byte{255, 4, 0xa5})
	}
	f.Fuzz(func(t *testing.T, how byte, ops []byte, crash []byte) {
		s := crashScript(how, ops)
		var points []fuzz.Point
		bubble(t, 's', func(t *testing.T) {
			var err error
			points, err = s.Execute()
			if errors.Is(err, wal.ErrFailed) && strings.Contains(s.Ops, "q") {
				points = nil // the short write was one of FRONT: that ends a log, and the script
				return
			}
			require.NoError(t, err)
		})
		if len(points) == 0 {
			return
		}
		p := &tape{crash}
		checker := oracle.NewChecker()
		for n := 0; n < 3 && (n == 0 || !p.done()); n++ {
			at := &points[p.below(len(points))]
			picks := picksOf(p, at.State)
			bubble(t, 'c', func(t *testing.T) {
				_, _, err := checker.Check(at.State, picks, s.Options, at.Bounds.For(at.State, picks))
				if err != nil {
					t.Fatalf("script %v\n  after call %d, %v\n  %v\n%s", s, at.Number, at.After, err, at.State.Describe(picks))
				}
				if how&128 != 0 {
					crashAgain(t, p, at.State.Image(picks), s, at)
				}
			})
		}
	})
}

// From firstKind on, a byte of a script stands for a kind of the oracle. Lower ones stand for fuzz.Operations.
const firstKind = 0xc0

func crashScript(how byte, ops []byte) fuzz.Script {
	s := fuzz.Script{Unit: []int{512, 4096}[how>>2&1], Lazy: how&8 != 0, Seed: uint64(how)}
	s.Options.Sync = wal.SyncPolicy(how & 3 % 3)
	s.Options.SegmentSize = []int64{8 << 10, 8 << 10, 16 << 10, 8200}[how>>4&3]
	s.Options.Codec = fuzz.Codec
	if how&64 != 0 {
		s.Options.FirstLSN = 1000
	}
	kinds := oracle.Kinds()
	for _, op := range ops[:min(len(ops), 10)] {
		if op < firstKind {
			s.Ops += string(fuzz.Operations[int(op)%len(fuzz.Operations)])
		} else {
			s.Ops += string(fuzz.Draw)
			s.Drawn = append(s.Drawn, kinds[int(op-firstKind)%len(kinds)])
		}
	}
	return s
}

// picksOf returns what a crash leaves, as the tape decides.
func picksOf(p *tape, s *memfs.State) []int {
	picks := s.Oldest()
	choices := s.Choices()
	switch p.below(8) {
	case 0:
		return picks
	case 1:
		return s.Newest()
	case 2: // only the first ones are there
		n := p.below(len(picks) + 1)
		copy(picks, s.Newest()[:n])
		return picks
	case 3: // all but one
		picks = s.Newest()
		if len(picks) > 0 {
			picks[p.below(len(picks))] = 0
		}
		return picks
	}
	var b byte
	for i, c := range choices {
		if c.N > 2 {
			picks[i] = p.below(c.N)
			continue
		}
		if i%8 == 0 {
			b = p.next()
		}
		picks[i] = int(b>>(i%8)&1) % c.N
	}
	return picks
}

// crashAgain interrupts the recovery of img, and checks what that leaves.
func crashAgain(t *testing.T, p *tape, img *memfs.Mem, s fuzz.Script, at *fuzz.Point) {
	t.Helper()
	disk := memfs.NewCrashFrom(img, s.Unit)
	stop := p.below(20)
	calls := 0
	var mu sync.Mutex
	var state *memfs.State
	o := s.Options
	o.FS = vfs.Wrap(disk, func(c vfs.Call, do func(int) (int, error)) (int, error) {
		n, err := do(int(c.Size))
		if c.Op.Mutates() {
			mu.Lock()
			calls++
			if calls == stop+1 {
				state = disk.State()
			}
			mu.Unlock()
		}
		return n, err
	})
	l, err := wal.Open(corpusDir, &o)
	require.NoError(t, err)
	require.NoError(t, l.Close())
	if state == nil {
		state = disk.State()
	}
	picks := picksOf(p, state)
	if _, _, err := oracle.NewChecker().Check(state, picks, s.Options, at.Bounds.AfterPowerLoss()); err != nil {
		t.Fatalf("script %v\n  after call %d, %v, and call %d of the recovery\n  %v\n%s",
			s, at.Number, at.After, stop, err, state.Describe(picks))
	}
}
