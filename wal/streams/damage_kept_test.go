package streams

import (
	"bytes"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/testkit/scale"
	"github.com/tidemark/tidemark/segment"
	"github.com/tidemark/tidemark/wal"
)

// quarantined returns the content of all quarantined files, and their number.
func (w *world) quarantined() (all string, files int) {
	eachFile(w.t, w.disk, func(path string, data []byte) {
		if strings.HasSuffix(path, segment.QuarantinedExt) {
			all += string(data)
			files++
		}
	})
	return all, files
}

// withOldSegment returns a closed set whose stream "a" has two records in its second segment, and the path of that.
func withOldSegment(t *testing.T) (w *world, path string) {
	w = newWorld(t, wal.Options{SegmentSize: 64 * kib})
	resume := w.byHand()
	w.add("a", "<a1>")
	w.ok(w.log.Rotate())
	w.add("a", "<a2> of a", "<a3>")
	path = w.log.Segments()[1].Path
	w.ok(w.log.Rotate())
	w.fill("dead", 5, kib)
	w.ok(w.add("dead").Delete())
	resume()
	w.ok(w.Close())
	return w, path
}

func TestNoFlippedBitCostsARecord(t *testing.T) {
	t.Parallel()
	w, path := withOldSegment(t)
	sound, err := w.disk.ReadFile(path)
	w.ok(err)
	for off := segment.HeaderSize; off < len(sound); off += scale.Pick(t, 7, 3, 1, 1) {
		disk := w.copyOfDisk()
		overwrite(t, disk, path, off, []byte{sound[off] ^ 1<<(off%8)})
		after := w.on(disk)
		after.ok(after.Rewrite(never))
		require.Equal(t, "a 1: <a1> <a2> of a <a3>", after.text(), "offset %d", off)
		after.ok(after.Close())
	}
}

func TestRecordThatCannotBeMovedIsKept(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, _ := withOldSegment(t)
		damage(t, w.disk, "of a")
		w = w.on(w.disk)
		w.has("a 1: <a1> ! <a3>")
		w = w.reopen()
		w.ok(w.Rewrite(never))
		w.keeps("a 1: <a1> ! <a3>")
		w.crashes(func(after *world) {
			kept, files := after.quarantined()
			require.Contains(t, kept, "<a2> ????")
			require.Equal(t, 1, files)
		})
	})
}

func TestRecordsThatADamagedHeadHidesAreKept(t *testing.T) {
	w, path := withOldSegment(t)
	overwrite(t, w.disk, path, 0, bytes.Repeat([]byte{0xff}, segment.HeaderSize+100))
	w = w.on(w.disk)
	w.ok(w.Rewrite(never))
	kept, _ := w.quarantined()
	for _, record := range []string{"<a1>", "<a2>", "<a3>"} {
		require.Contains(t, w.text()+kept, record)
	}
}

func TestReadOnlySetChangesNoDamagedFile(t *testing.T) {
	w, _ := withOldSegment(t)
	damage(t, w.disk, "of a")
	w.viewer().has("a 1: <a1> ! <a3>")
	_, files := w.quarantined()
	require.Zero(t, files)
}
