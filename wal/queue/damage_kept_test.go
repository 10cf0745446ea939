package queue_test

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/testkit/codectest"
	"github.com/tidemark/tidemark/internal/testkit/scale"
	"github.com/tidemark/tidemark/segment"
	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/queue"
	"github.com/tidemark/tidemark/wal/waltest"
)

var smallSegments = queue.Options{Log: wal.Options{SegmentSize: 32 << 10}}

var oldest = "queue/" + segment.Name(1)

// files returns the content of the files with that suffix, by their paths.
func files(t *testing.T, disk *waltest.Disk, suffix string) map[string][]byte {
	entries, err := disk.ReadDir("queue")
	require.NoError(t, err)
	all := map[string][]byte{}
	for _, e := range entries {
		if path := "queue/" + e.Name(); strings.HasSuffix(path, suffix) {
			all[path], err = disk.ReadFile(path)
			require.NoError(t, err)
		}
	}
	return all
}

func (r *rig) kept() map[string][]byte { return files(r.t, r.disk, segment.QuarantinedExt) }

// isKept reports whether a quarantined file has the text.
func isKept(t *testing.T, disk *waltest.Disk, text string) bool {
	for _, content := range files(t, disk, segment.QuarantinedExt) {
		if bytes.Contains(content, []byte(text)) {
			return true
		}
	}
	return false
}

// find returns the place of the text in the segments.
func (r *rig) find(text string) (path string, off int) {
	synctest.Wait()
	for path, content := range files(r.t, r.disk, segment.Ext) {
		if at := bytes.Index(content, []byte(text)); at >= 0 {
			return filepath.FromSlash(path), at
		}
	}
	r.t.Fatalf("no segment has %q", text)
	return "", 0
}

// flip flips the bits of mask in a byte, durably.
func (r *rig) flip(path string, off int, mask byte) {
	content, err := r.disk.ReadFile(path)
	require.NoError(r.t, err)
	f, err := r.disk.OpenFile(path, os.O_RDWR, 0)
	require.NoError(r.t, err)
	_, err = f.WriteAt([]byte{content[off] ^ mask}, int64(off))
	require.NoError(r.t, errors.Join(err, f.Sync(), f.Close()))
}

// ruin flips two bits of an item, after its number.
func (r *rig) ruin(id int) {
	path, off := r.find(fmt.Sprintf("<%d>", id))
	r.flip(path, off+20, 3)
}

func (r *rig) putEach(n, size int) {
	for range n {
		r.put(1, size)
	}
}

func codecs(t *testing.T) []*wal.Codec {
	sealed, err := wal.NewCodec(wal.CodecOptions{Keys: codectest.NewKeys(1).Get, Compressor: codectest.Runs{}})
	require.NoError(t, err)
	return []*wal.Codec{nil, sealed}
}

func TestNoFlippedBitCostsAnItem(t *testing.T) {
	t.Parallel()
	for _, codec := range codecs(t) {
		for off, size := segment.HeaderSize, segment.HeaderSize+1; off < size; off += scale.Pick(t, 13, 5, 1, 1) {
			run(t, queue.Options{Log: wal.Options{Codec: codec}}, func(t *testing.T, r *rig) {
				r.consumer("a")
				r.consumer("b")
				r.put(3, 30)
				r.put(1, 30)
				if off%3 == 0 {
					require.NoError(t, r.Log().Rotate())
				}
				if off%2 == 0 {
					require.NoError(t, r.Close())
				}
				synctest.Wait()
				size = len(bytes.TrimRight(files(t, r.disk, oldest)[oldest], "\x00"))
				r.flip(oldest, min(off, size-1), 1<<(off%8))
				if off%2 == 0 {
					r.open()
				}
				require.Equal(t, span(1, 4), r.take("a"), "offset %d", off)
				require.Equal(t, span(1, 4), r.take("b"), "offset %d", off)
			})
		}
	}
}

func TestRepairedBitLetsBackupsSucceedAgain(t *testing.T) {
	run(t, smallSegments, func(t *testing.T, r *rig) {
		r.putEach(40, 1000)
		path, off := r.find("<5>")
		sound := files(t, r.disk, path)
		r.flip(path, off+100, 1)
		require.Equal(t, span(1, 40), r.take("a"))
		require.Equal(t, sound, files(t, r.disk, path))
		require.Empty(t, r.kept())
		synctest.Wait()
		require.Contains(t, r.logs.String(), "a bit has flipped")
	})
}

func TestDamagedBytesAreKeptOnceAndOutliveTheirSegment(t *testing.T) {
	run(t, smallSegments, func(t *testing.T, r *rig) {
		consumers := []string{"a", "b", "c"}
		for _, name := range consumers {
			r.consumer(name)
		}
		r.putEach(40, 1000)
		r.ruin(5)
		r.ruin(15)
		for _, name := range consumers {
			require.Len(t, r.drain(name), 38)
			r.restart()
		}
		require.EqualValues(t, 41, r.Log().FirstLSN())
		require.Len(t, r.kept(), 1)
		require.Contains(t, r.logs.String(), segment.Name(1)+".damaged.quarantined")
		require.True(t, isKept(t, r.disk, "<5>") && isKept(t, r.disk, "<15>"))
		require.False(t, isKept(t, r.disk, "<10>"), "a sound item is kept")
	})
}

func TestLaterDamageInASegmentIsKeptToo(t *testing.T) {
	run(t, smallSegments, func(t *testing.T, r *rig) {
		r.consumer("b")
		r.putEach(20, 1000)
		r.ruin(5)
		require.Len(t, r.take("a"), 19)
		r.ruin(15)
		require.Len(t, r.take("b"), 18)
		require.Len(t, r.kept(), 2)
		require.True(t, isKept(t, r.disk, "<5>") && isKept(t, r.disk, "<15>"))
	})
}

func TestDamagedEndIsKept(t *testing.T) {
	run(t, queue.Options{}, func(t *testing.T, r *rig) {
		r.putEach(3, 1000)
		require.NoError(t, r.Close())
		path, off := r.find("<3>")
		r.flip(path, off-segment.GroupHeaderSize, 3)
		f, err := r.disk.OpenFile(path, os.O_RDWR, 0)
		require.NoError(t, err)
		require.NoError(t, errors.Join(f.Truncate(int64(off+500)), f.Close()))
		r.open()
		require.Equal(t, span(1, 2), r.drain("a"))
		require.True(t, isKept(t, r.disk, "<3>"))
	})
}

func TestKeptBytesAreEncrypted(t *testing.T) {
	run(t, queue.Options{Log: wal.Options{Codec: codecs(t)[1]}}, func(t *testing.T, r *rig) {
		r.putEach(20, 100)
		synctest.Wait()
		for off := range 100 {
			r.flip(oldest, segment.HeaderSize+1000+off, 0xff)
		}
		require.Less(t, len(r.drain("a")), 20)
		require.Len(t, r.kept(), 1)
		for id := 1; id <= 20; id++ {
			require.False(t, isKept(t, r.disk, fmt.Sprintf("<%d>", id)))
		}
	})
}

func TestNoPowerLossDestroysDamagedBytes(t *testing.T) {
	run(t, smallSegments, func(t *testing.T, r *rig) {
		r.putEach(40, 1000)
		r.ruin(5)
		var states []*waltest.State
		r.disk.OnChange(func(waltest.Call) { states = append(states, r.disk.State()) })
		r.drain("a")
		require.NoError(t, r.Close())
		r.disk.OnChange(nil)
		for _, state := range append(states, r.disk.State()) {
			for image := range state.Images(4, 1) {
				after := &rig{t: t, disk: image.Disk(), opts: r.opts}
				after.open()
				after.drain("a")
				require.NoError(t, after.Close())
				require.Len(t, after.kept(), 1)
				require.True(t, isKept(t, after.disk, "<5>"))
			}
		}
	})
}

func TestDamageOnAFullDiskIsKeptAndTheQueueGoesOn(t *testing.T) {
	run(t, smallSegments, func(t *testing.T, r *rig) {
		r.consumer("a")
		r.putEach(600, 1000)
		r.ruin(5)
		r.disk.SetLimit(r.disk.Used())
		require.Len(t, r.drain("a"), 599)
		r.putEach(50, 1000)
		require.True(t, isKept(t, r.disk, "<5>"))
	})
}

func TestItemStaysPendingWhileItsBytesCannotBeKept(t *testing.T) {
	run(t, smallSegments, func(t *testing.T, r *rig) {
		r.consumer("a")
		r.putEach(40, 1000)
		r.ruin(5)
		r.disk.Fail(waltest.Fault{Sticky: true, Err: syscall.ENOSPC, Match: func(c waltest.Call) bool {
			return c.Op == waltest.Create || c.Op == waltest.Link
		}})
		_, _, err := takeAll(r.Queue, "a")
		require.ErrorContains(t, err, "cannot keep the bytes aside")
		_, later, _ := takeAll(r.Queue, "a")
		require.Equal(t, span(6, 40), later)
		r.ack("a", slices.Concat(span(1, 4), later)...)
		pass(time.Second)
		require.LessOrEqual(t, r.Log().FirstLSN(), queue.ID(5))

		r.disk.Heal()
		require.Empty(t, r.drain("a"))
		require.True(t, isKept(t, r.disk, "<5>"))
	})
}

func TestDamageBesideABadSectorIsKept(t *testing.T) {
	run(t, smallSegments, func(t *testing.T, r *rig) {
		r.consumer("a")
		r.putEach(40, 1000)
		r.ruin(2)
		path, off := r.find("<4>")
		r.flip(path, off+20, 1)
		_, off = r.find("<15>")
		r.failPages(path, int64(off))
		got, unreadable := r.takeAround("a")
		require.Contains(t, got, queue.ID(4))
		require.Contains(t, unreadable.IDs, queue.ID(15))
		require.Len(t, got, 39-len(unreadable.IDs))
		require.True(t, isKept(t, r.disk, "<2>"))
	})
}
