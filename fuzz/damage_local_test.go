package fuzz_test

import (
	"bytes"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/testkit/damage"
	"github.com/tidemark/tidemark/internal/testkit/refdecoder"
	"github.com/tidemark/tidemark/internal/testkit/scale"
	"github.com/tidemark/tidemark/internal/vfs/memfs"
	"github.com/tidemark/tidemark/segment"
	"github.com/tidemark/tidemark/wal"
)

// TestDamageStaysLocal does each kind of damage to each segment of a log, while the log is open and
// before it is opened.
func TestDamageStaysLocal(t *testing.T) {
	sound := sealedLog(t, scale.Pick(t, 4, 7, 11, 23))
	var done []map[string][]byte
	opened := 0
	for _, kind := range damage.Kinds {
		for _, name := range sound.Segments() {
			c := localCase{sound: sound, damaged: sound.Clone()}
			c.damaged.Middle = name
			kind.Do(c.damaged)
			same := func(files map[string][]byte) bool { return maps.EqualFunc(files, c.damaged.Files, bytes.Equal) }
			if c.damaged.Denied == nil && slices.ContainsFunc(done, same) {
				continue // the kind always takes the same file
			}
			done = append(done, c.damaged.Files)
			t.Run(kind.Name+"/"+name, func(t *testing.T) {
				synctest.Test(t, c.whileOpen)
				if c.beforeOpen(t) {
					opened++
				}
			})
		}
	}
	require.Greater(t, opened, len(done)/2)
}

// sealedLog returns a log of n segments whose process has died.
func sealedLog(t *testing.T, n int) (log *damage.Log) {
	synctest.Test(t, func(t *testing.T) {
		mem := memfs.NewMem()
		l, err := wal.Open("log", &wal.Options{FS: mem, SegmentSize: 16 << 10})
		require.NoError(t, err)
		defer l.Close()
		for group := range 5 * n {
			if group%5 == 0 {
				require.NoError(t, l.Rotate())
			}
			var b wal.Batch
			for i := range 6 {
				b.Add(fmt.Appendf(nil, "%0250d", 6*group+i+1))
			}
			_, err = l.AppendBatch(&b)
			require.NoError(t, err)
		}
		synctest.Wait()
		log, err = damage.Read(mem, "log")
		require.NoError(t, err)
		delete(log.Files, segment.Name(uint64(n+1))) // if it was made in advance
	})
	return log
}

type localCase struct{ sound, damaged *damage.Log }

// changed returns the names of the log's files that the damage has changed, sorted.
func (c localCase) changed() []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(c.sound.Files)), func(name string) bool {
		now, there := c.damaged.Files[name]
		return there && !c.damaged.Denied[name] && bytes.Equal(now, c.sound.Files[name])
	})
}

// whileOpen damages the files of an open log that has read none of them yet.
func (c localCase) whileOpen(t *testing.T) {
	mem, err := c.sound.Write("log")
	require.NoError(t, err)
	denier := new(damage.Log)
	if c.damaged.Denied != nil {
		denier.Denied = map[string]bool{"": true}
	}
	l, err := wal.Open("log", &wal.Options{FS: denier.Deny(mem), SegmentSize: 16 << 10})
	require.NoError(t, err)
	defer l.Close()
	synctest.Wait() // for the seal of the last run's segment
	denier.Denied = c.damaged.Denied
	for _, name := range c.changed() {
		path := filepath.Join("log", name)
		if name == damage.Front {
			continue // an open log does not read it
		}
		require.NoError(t, mem.Remove(path))
		if data, there := c.damaged.Files[name]; there {
			f, err := mem.Create(path)
			require.NoError(t, err)
			_, err = f.WriteAt(data, 0)
			require.NoError(t, err)
			require.NoError(t, f.Close())
		}
	}
	c.check(t, l)
}

// beforeOpen reports whether the damaged log opens. Open refuses it if it cannot tell where the log
// begins or ends, or if a file is missing.
func (c localCase) beforeOpen(t *testing.T) bool {
	mem, err := c.damaged.Write("log")
	require.NoError(t, err)
	l, err := wal.Open("log", &wal.Options{FS: c.damaged.Deny(mem), SegmentSize: 16 << 10})
	if err == nil {
		defer l.Close()
		c.check(t, l)
		return true
	}
	names, changed := c.sound.Segments(), c.changed()
	require.True(t, !slices.Equal(names, c.damaged.Segments()) || slices.Contains(changed, damage.Front) ||
		slices.Contains(changed, names[len(names)-1]), "Open refuses the log for an older segment: %v", err)
	return false
}

// check reads each record that is whole and whose segment has a whole head, and truncates past the
// damage. Any other record must be right too, or give an error.
func (c localCase) check(t *testing.T, l *wal.Log) {
	left, changed, past := c.damaged.Salvage(), c.changed(), wal.LSN(1)
	for _, r := range c.sound.Salvage() {
		lsn := wal.LSN(r.LSN)
		if lsn > l.LastLSN() {
			break // Open has cut off the tail
		}
		isLeft := slices.ContainsFunc(left, func(o refdecoder.Record) bool { return o.LSN == r.LSN })
		got, err := l.Read(lsn, nil)
		if err == nil {
			require.Equal(t, r.Data, got)
		}
		if isLeft && c.hasHead(r.File) {
			require.NoError(t, err, "record %d is not damaged", lsn)
			rd, err := l.NewReader(lsn)
			require.NoError(t, err)
			require.True(t, rd.Next(), "record %d: %v", lsn, rd.Err())
			require.Equal(t, r.Data, rd.Record().Data)
		}
		if slices.Contains(changed, r.File) {
			past = lsn + 1
		}
	}
	require.NoError(t, l.TruncateFront(past), "TruncateFront passes the damage")
	next := past
	for r, err := range l.Records(past) {
		require.NoError(t, err)
		require.Equal(t, next, r.LSN)
		next++
	}
	require.Equal(t, l.LastLSN()+1, next)
	if past > 1 && past <= l.LastLSN() {
		require.Equal(t, past, l.Segments()[0].First, "the damaged segment is dropped")
	}
}

// hasHead reports whether a segment still has the second copy of its header, and its opening.
func (c localCase) hasHead(name string) bool {
	const from, to = segment.HeaderSize / 2, segment.HeaderSize + segment.GroupHeaderSize + segment.FrameHeaderSize + 128
	now := c.damaged.Files[name]
	return !c.damaged.Denied[name] && len(now) >= to && bytes.Equal(now[from:to], c.sound.Files[name][from:to])
}
