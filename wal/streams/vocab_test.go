package streams

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/testkit/scale"
	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/waltest"
)

const kib = 1 << 10

var never = context.Background()

// world is a set on a simulated disk.
type world struct {
	*Set
	t    *testing.T
	disk *waltest.Disk
	opts Options
}

// newWorld opens a set with segments of 8 KiB, unless o has another size.
func newWorld(t *testing.T, o wal.Options) *world {
	if o.SegmentSize == 0 {
		o.SegmentSize = wal.MinSegmentSize
	}
	return (&world{t: t, opts: Options{Log: o}}).on(waltest.New(512))
}

// on opens the set on disk, with the options of w.
func (w *world) on(disk *waltest.Disk) *world {
	w.t.Helper()
	other, err := w.tryOn(disk)
	require.NoError(w.t, err)
	return other
}

func (w *world) tryOn(disk *waltest.Disk) (*world, error) {
	o := w.opts
	o.Log.FS = disk.FS()
	s, err := Open("set", &o)
	if err != nil {
		return nil, err
	}
	w.t.Cleanup(func() { s.Close() })
	return &world{s, w.t, disk, w.opts}, nil
}

// viewer opens the set read-only, beside w.
func (w *world) viewer() *world {
	o := w.opts
	o.Log.ReadOnly = true
	return (&world{t: w.t, opts: o}).on(w.disk)
}

func (w *world) reopen() *world {
	w.t.Helper()
	require.NoError(w.t, w.Close())
	return w.on(w.disk)
}

// copyOfDisk copies the files of a set that is closed or at rest.
func (w *world) copyOfDisk() *waltest.Disk { return copyOf(w.t, w.disk) }

func copyOf(t *testing.T, disk *waltest.Disk) *waltest.Disk {
	other := waltest.New(512)
	require.NoError(t, other.Mkdir("set", 0o777))
	eachFile(t, disk, func(path string, data []byte) { overwrite(t, other, path, 0, data) })
	require.NoError(t, errors.Join(other.SyncDir("set"), other.SyncDir(".")))
	return other
}

func eachFile(t *testing.T, disk *waltest.Disk, visit func(path string, data []byte)) {
	list, err := disk.ReadDir("set")
	require.NoError(t, err)
	for _, file := range list {
		data, err := disk.ReadFile("set/" + file.Name())
		if !errors.Is(err, fs.ErrNotExist) {
			require.NoError(t, err)
			visit("set/"+file.Name(), data)
		}
	}
}

func overwrite(t *testing.T, disk *waltest.Disk, path string, off int, data []byte) {
	f, err := disk.OpenFile(path, os.O_RDWR|os.O_CREATE, 0o666)
	require.NoError(t, err)
	_, err = f.WriteAt(data, int64(off))
	require.NoError(t, errors.Join(err, f.Sync(), f.Close()))
}

// damage overwrites text in the files, wherever it is.
func damage(t *testing.T, disk *waltest.Disk, text string) {
	found := false
	eachFile(t, disk, func(path string, data []byte) {
		if bytes.Contains(data, []byte(text)) {
			found = true
			overwrite(t, disk, path, 0, bytes.ReplaceAll(data, []byte(text), bytes.Repeat([]byte("?"), len(text))))
		}
	})
	require.True(t, found, "%q is in no file", text)
}

// crashes calls check for the states that a power loss now may leave.
func (w *world) crashes(check func(*world)) { w.crashesAt(w.disk.State(), check) }

func (w *world) crashesAt(state *waltest.State, check func(*world)) {
	for image := range state.Images(3, 1) {
		after := w.on(image.Disk())
		check(after)
		require.NoError(w.t, after.Close())
	}
}

// crashesDuring calls do, and check for a power loss at each of its calls of the file system.
// Scale quick takes every fifth call.
func (w *world) crashesDuring(do func(), check func(*world)) {
	var states []*waltest.State
	w.disk.OnChange(func(waltest.Call) { states = append(states, w.disk.State()) })
	do()
	w.disk.OnChange(nil)
	for i, state := range append(states, w.disk.State()) {
		if (len(states)-i)%scale.Pick(w.t, 5, 1, 1, 1) == 0 {
			w.crashesAt(state, check)
		}
	}
}

// byHand stops the background work, so that the test can do its parts. resume starts it again.
func (w *world) byHand() (resume func()) {
	w.cleaner.working <- struct{}{}
	resume = sync.OnceFunc(func() { <-w.cleaner.working })
	w.t.Cleanup(resume)
	return resume
}

// compact moves all records and drops all older segments, by hand. It begins at position cut.
func (w *world) compact() (cut LSN) {
	w.t.Helper()
	require.NoError(w.t, w.log.Rotate())
	cut = w.log.LastLSN() + 1
	require.NoError(w.t, w.moveBelow(never, cut, false))
	require.NoError(w.t, w.dropBelow(never, cut, false))
	require.Equal(w.t, cut, w.log.FirstLSN())
	return cut
}

// add appends the records to the stream, and creates it if there is none.
func (w *world) add(name string, records ...string) *Stream {
	w.t.Helper()
	st, err := w.Stream(name)
	if errors.Is(err, fs.ErrNotExist) {
		st, err = w.Create(name, 1)
	}
	require.NoError(w.t, err)
	for _, r := range records {
		require.NoError(w.t, second(st.Append([]byte(r))))
	}
	return st
}

// fill appends n records of size bytes to the stream, in one batch each 4 KiB.
func (w *world) fill(name string, n, size int) *Stream {
	w.t.Helper()
	st := w.add(name)
	var b Batch
	for i := range n {
		lsn := st.LastLSN() + LSN(b.Stream(st).Len()) + 1
		copy(b.Stream(st).Extend(size), fmt.Sprint(name, "#", lsn, ";"))
		if b.Size() >= 4*kib || i == n-1 {
			require.NoError(w.t, w.AppendBatch(&b))
			b.Reset()
		}
	}
	return st
}

func (w *world) ok(err error) {
	w.t.Helper()
	require.NoError(w.t, err)
}

// text describes all streams, as "a[meta] 3: x y; b 1:". A damaged record is "!".
func (w *world) text() string {
	w.t.Helper()
	var all []string
	for _, st := range w.Streams() {
		text := st.Name()
		if meta := st.Meta(); meta != nil {
			text += "[" + string(meta) + "]"
		}
		first, last := st.Bounds()
		text += fmt.Sprint(" ", first, ":")
		for lsn := first; lsn <= last; lsn++ {
			data, err := st.Read(lsn, nil)
			if errors.Is(err, wal.ErrCorrupt) {
				data, err = []byte("!"), nil
			}
			require.NoError(w.t, err)
			text += " " + strings.TrimRight(string(data), "\x00")
		}
		all = append(all, text)
	}
	return strings.Join(all, "; ")
}

func (w *world) has(text string) {
	w.t.Helper()
	require.Equal(w.t, text, w.text(), "the streams")
}

// keeps checks the streams now, after a power loss, and in a read-only set.
func (w *world) keeps(text string) {
	w.t.Helper()
	w.has(text)
	w.crashes(func(after *world) { after.has(text) })
	w.viewer().has(text)
}

func second[T any](_ T, err error) error { return err }
