package streams

import (
	"bytes"
	"errors"
	"fmt"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/format/streamop"
	"github.com/tidemark/tidemark/internal/testkit/scale"
	"github.com/tidemark/tidemark/segment"
	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/waltest"
)

// history makes every kind of op, and returns the text of the streams.
func (w *world) history() string {
	resume := w.byHand()
	a := w.add("a", "<a1>", "<a2>", "<a3>")
	w.compact()
	b, c := w.add("b", "<b1>", "<b2>"), w.add("c", "<c1>")
	w.ok(errors.Join(a.TruncateFront(2), b.TruncateBack(1), a.SetMeta([]byte("vote"))))
	w.ok(w.recap(never, w.cleaner.root.Start, false))
	w.ok(errors.Join(c.Delete(), w.add("d", "<d1>").Reset(5), w.add("b", "<B2>", "<B3>").TruncateBack(2)))
	w.ok(w.recap(never, w.cleaner.root.Start, false))
	w.add("a", "<a4>")
	w.cleaner.cancel() // so that it moves nothing before Close
	resume()
	return w.text()
}

// stored is an op as the files have it.
type stored struct {
	op
	path     string
	from, to int // bytes of the file
}

// storedOps finds the ops of a closed set.
func storedOps(t *testing.T, disk *waltest.Disk) (all []stored) {
	l, err := wal.Open("set", &wal.Options{FS: disk.FS(), ReadOnly: true})
	require.NoError(t, err)
	defer l.Close()
	segments, off := l.Segments(), 0
	for r, err := range l.Records(l.FirstLSN()) {
		require.NoError(t, err)
		for len(segments) > 1 && segments[1].First <= r.LSN {
			segments, off = segments[1:], 0
		}
		s := stored{path: segments[0].Path}
		require.NoError(t, s.Decode(bytes.Clone(r.Data)))
		file, err := disk.ReadFile(s.path)
		require.NoError(t, err)
		for s.from = off + segment.FrameSize(0); !bytes.HasPrefix(file[s.from:], r.Data) || !isFrameOf(file[:s.from], len(r.Data)); {
			s.from += 8
		}
		s.to = s.from + len(r.Data)
		all, off = append(all, s), (s.to+7)&^7
	}
	return all
}

// isFrameOf reports whether before ends with the header of a record of that size.
func isFrameOf(before []byte, size int) bool {
	draft := segment.AppendDraft(nil, segment.TypeRecord, false, make([]byte, size))
	header := len(draft) - (size+7)&^7
	return bytes.Contains(before[len(before)-header:], []byte{byte(size), byte(size >> 8), 0})
}

func (s stored) damage(t *testing.T, disk *waltest.Disk) {
	overwrite(t, disk, s.path, s.from, bytes.Repeat([]byte{0xff}, s.to-s.from))
}

// without returns text with the record of s damaged, if it has one.
func (s stored) without(text string) string {
	if s.Kind != streamop.Append && s.Kind != streamop.Move {
		return text
	}
	return strings.Replace(text, string(s.Body), "!", 1)
}

func TestDamageToOneOpCostsAtMostItsRecord(t *testing.T) {
	w := newWorld(t, wal.Options{})
	want := w.history()
	require.Equal(t, "a[vote] 2: <a2> <a3> <a4>; b 1: <b1> <B2>; d 5:", want)
	w.ok(w.Close())
	kinds := map[streamop.Kind]bool{}
	for _, s := range storedOps(t, w.disk) {
		kinds[s.Kind] = true
		disk := w.copyOfDisk()
		s.damage(t, disk)
		after := w.on(disk)
		after.keeps(s.without(want))
		resume := after.byHand()
		after.compact()
		resume()
		after.reopen().has(s.without(want))
	}
	require.Len(t, kinds, int(streamop.Pad), "kinds of ops")
}

func TestDamageToAnyPageLeavesACopyOfEachChange(t *testing.T) {
	w := newWorld(t, wal.Options{SegmentSize: 128 * kib})
	resume := w.byHand()
	for i := range 6 {
		w.ok(w.fill(fmt.Sprint("s", i), 30, 100).TruncateBack(20))
		w.ok(w.recap(never, 1, false))
	}
	w.cleaner.cancel()
	resume()
	shape := func(w *world) string { return regexp.MustCompile(` s\d#\d+;| !`).ReplaceAllString(w.text(), " .") }
	want := shape(w)
	w.ok(w.Close())
	ops := storedOps(t, w.disk)
	step := scale.Pick(t, 3, 1, 1, 1) * kib
	for off := 5 * kib; off < ops[len(ops)-1].to; off += step { // after the head of the segment
		disk := w.copyOfDisk()
		overwrite(t, disk, ops[0].path, off, make([]byte, 4*kib))
		require.Equal(t, want, shape(w.on(disk)), "page at %d", off)
	}
}

func TestDamagedRecapHidesNoOlderOne(t *testing.T) {
	w := newWorld(t, wal.Options{})
	want := w.history()
	w.ok(w.Close())
	ops := storedOps(t, w.disk)
	ops[len(ops)-1].damage(t, w.disk)
	for _, s := range ops {
		if s.Kind == streamop.Front {
			s.damage(t, w.disk)
		}
	}
	w.on(w.disk).keeps(want)
}

func TestLostChangeIsNeverSilent(t *testing.T) {
	w := newWorld(t, wal.Options{})
	w.history()
	w.ok(w.Close())
	ops := storedOps(t, w.disk)
	accepting := &world{t: t, opts: Options{Log: w.opts.Log, AcceptLoss: true}}
	for _, c := range []struct {
		op   string
		want string
	}{
		{"front 1 2", "a[vote] 1: <a1> <a2> <a3> <a4>; b 1: <b1> <B2>; d 5:"},
		{"back 2 2", "a[vote] 2: <a2> <a3> <a4>; b 1: <b1> <B2>; d 5:"},
		{"append 2 1", "a[vote] 2: <a2> <a3> <a4>; b 1: ! <B2>; d 5:"},
		{"delete 3 0", "a[vote] 2: <a2> <a3> <a4>; b 1: <b1> <B2>; c 1: <c1>; d 5:"},
		{"describe 2 1", "a[vote] 2: <a2> <a3> <a4>; d 5:; lost+found/2 1: <b1> <B2>"},
	} {
		disk, found := w.copyOfDisk(), false
		for _, s := range ops {
			hit := fmt.Sprint(s.Kind, s.Stream, s.LSN) == c.op
			if found = found || hit; hit || found && s.Kind == streamop.Recap {
				if s.damage(t, disk); !hit {
					break
				}
			}
		}
		err := second(w.tryOn(disk))
		require.ErrorIs(t, err, wal.ErrCorrupt, c.op)
		require.ErrorContains(t, err, "AcceptLoss")
		after := accepting.on(disk)
		require.Equal(t, uint64(1), after.Stats().LostChanges)
		after.has(c.want)
		after.opts.AcceptLoss = false
		after.keeps(c.want)
	}
}

func TestSetThatLacksItsStartIsRefused(t *testing.T) {
	w := newWorld(t, wal.Options{})
	w.add("a", "a1")
	w.ok(errors.Join(w.log.TruncateFront(2), w.Close()))
	require.ErrorIs(t, second(w.tryOn(w.disk)), wal.ErrCorrupt)
	w.opts.AcceptLoss = true
	w.on(w.disk).has("lost+found/1 1: a1")
}

func TestSegmentWithMuchDamageIsKeptForARepair(t *testing.T) {
	t.Parallel()
	w := newWorld(t, wal.Options{SegmentSize: 128 * kib})
	for range mostDamaged + 1 { // apart, since the search for a sound frame is slow in a long run of damaged ones
		w.fill("idle", 1, 16)
	}
	w.ok(w.Close())
	damage(t, w.disk, "idle#")
	w = w.on(w.disk)
	w.ok(w.fill("busy", 100, kib).Delete())
	require.ErrorContains(t, w.Reclaim(never), "walctl repair")
	require.Equal(t, LSN(1), w.log.FirstLSN())

	w.ok(w.add("idle").TruncateFront(2))
	w.ok(w.Reclaim(never))
	require.Equal(t, uint64(mostDamaged), w.Stats().DamagedRecords)
	require.ErrorContains(t, second(w.add("idle").Read(2, nil)), `stream "idle": LSN 2`)
	w.has("idle 2:" + strings.Repeat(" !", mostDamaged))
}

func TestNamelessListsTheStreamsThatAreLostInPartOrAltogether(t *testing.T) {
	w := newWorld(t, wal.Options{})
	w.add("idle", "i1")
	w.add("busy", "b1")
	lost := w.log.LastLSN()
	w.add("busy", "b2")
	w.add("lost+found/7", "a user has chosen this name")
	w.ok(errors.Join(w.log.TruncateFront(lost+1), w.Close()))
	w.opts.AcceptLoss = true
	w = w.on(w.disk)
	w.opts.AcceptLoss = false
	for _, want := range []string{"lost+found/2", "lost+found/4"} {
		w = w.reopen()
		require.Equal(t, want, w.Nameless()[0].Name())
		w.ok(w.Nameless()[0].Delete())
	}
	require.Empty(t, w.Nameless())
}
