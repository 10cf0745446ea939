package main

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"io/fs"
	"math/rand/v2"
	"path/filepath"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/cmd/walctl/internal/logdir"
	"github.com/tidemark/tidemark/internal/testkit/need"
	"github.com/tidemark/tidemark/internal/testkit/scale"
	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/internal/vfs/memfs"
	"github.com/tidemark/tidemark/segment"
	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/streams"
)

// output collects what a command prints while it runs.
type output struct {
	mu   sync.Mutex
	text bytes.Buffer
}

func (o *output) Write(p []byte) (int, error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.text.Write(p)
}

func (o *output) String() string {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.text.String()
}

// following runs the command line until stop is called, which returns the exit code.
func following(fsys vfs.FS, line string) (out *output, stop func() int) {
	ctx, cancel := context.WithCancel(context.Background())
	out = new(output)
	exit := make(chan int)
	go func() { exit <- runOn(ctx, fsys, strings.Fields(line), nil, out, out) }()
	return out, func() int { cancel(); return <-exit }
}

func TestFollowShowsWhatTheLogDoes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fsys := memfs.NewMem()
		l := open(t, fsys)
		for n := range 12 {
			appendAll(t, l, fmt.Sprintf("old %d", n+1))
		}
		out, stop := following(fsys, "dump -follow log")
		said := func() string {
			time.Sleep(5 * logdir.FollowEvery) // in the bubble: takes no time
			defer out.text.Reset()
			return out.String()
		}
		require.Equal(t, 10, strings.Count(said(), "\n"), "it begins with the last 10 records")
		appendAll(t, l, "new")
		require.Equal(t, "record 13, 3 bytes: \"new\"\n", said())
		require.NoError(t, l.Rotate())
		appendAll(t, l, "in the next segment")
		require.Equal(t, "record 14, 19 bytes: \"in the next segment\"\n", said())
		require.NoError(t, l.TruncateBack(12))
		appendAll(t, l, "instead")
		require.Equal(t, "truncated: records 13 to 14; the next record gets LSN 13 again\nrecord 13, 7 bytes: \"instead\"\n", said())
		require.NoError(t, l.Reset(100))
		appendAll(t, l, "far")
		require.Equal(t, "truncated before they were read: records 14 to 99\nrecord 100, 3 bytes: \"far\"\n", said())
		require.NoError(t, l.Close())
		require.Equal(t, exitInterrupted, stop())
		require.Equal(t, "walctl: interrupted\n", said())
	})
}

func TestFollowPrintsOnlyDurableRecordsUnlessAsked(t *testing.T) {
	for _, stream := range []string{"", "-stream a "} {
		synctest.Test(t, func(t *testing.T) {
			o := wal.Options{FS: memfs.NewMem(), Sync: wal.SyncNone}
			var writer interface {
				Sync() error
				Close() error
			}
			if stream == "" {
				l := must(wal.Open(dir, &o))
				appendAll(t, l, "one")
				require.NoError(t, l.Rotate())
				appendAll(t, l, "two")
				writer = l
			} else {
				set := must(streams.Open(dir, &streams.Options{Log: o}))
				st := must(set.Create("a", 1))
				must(st.Append([]byte("one")))
				require.NoError(t, set.Sync())
				must(st.Append([]byte("two")))
				writer = set
			}
			defer writer.Close()
			careful, stopCareful := following(o.FS, "dump -follow -raw "+stream+dir)
			defer stopCareful()
			hasty, stopHasty := following(o.FS, "dump -follow -raw -unsynced "+stream+dir)
			defer stopHasty()
			time.Sleep(time.Minute)
			require.Equal(t, "one\n", careful.String())
			require.Equal(t, "one\ntwo\n", hasty.String())

			require.NoError(t, writer.Sync())
			time.Sleep(time.Second)
			require.Equal(t, "one\ntwo\n", careful.String())
		})
	}
}

// A reader lists the files, and then reads them one by one. If the writer cuts the log in between, the
// reader may miss one dropped segment, and still find the next.
func TestFollowTakesNoTruncationForDamage(t *testing.T) {
	for _, gone := range []uint64{1, 2} {
		fsys := threeSegments(t)
		synctest.Test(t, func(t *testing.T) {
			l := open(t, vfs.Wrap(fsys, func(c vfs.Call, do func(int) (int, error)) (int, error) {
				if (c.Op == vfs.Remove || c.Op == vfs.Rename) && c.Name == segment.Path(dir, 3) {
					return 0, fs.ErrPermission // it stays
				}
				return do(int(c.Size))
			}))
			last := wal.LSN(2 * (gone - 1))
			cut := sync.OnceFunc(func() {
				assert.NoError(t, l.TruncateBack(last))
				synctest.Wait()
			})
			out, stop := following(vfs.Wrap(fsys, func(c vfs.Call, do func(int) (int, error)) (int, error) {
				if c.Name == segment.Path(dir, gone) {
					cut()
				}
				return do(int(c.Size))
			}), "dump -follow -from 1 -json log")
			defer stop()
			defer l.Close()
			time.Sleep(3 * logdir.FollowEvery)
			appendAll(t, l, "instead")
			time.Sleep(5 * logdir.FollowEvery)
			f := follower{records: map[wal.LSN]string{}}
			f.read(t, out.String())
			require.Len(t, f.records, int(last+1))
			require.Equal(t, "instead", f.records[last+1])
		})
	}
}

// follower is a program that keeps a copy of the log from the output of dump -follow -json.
type follower struct {
	records map[wal.LSN]string
	next    wal.LSN // 0: it has read nothing
}

func (f *follower) read(t *testing.T, out string) {
	for line := range strings.Lines(out) {
		var l struct {
			LSN     wal.LSN
			Data    []byte
			Dropped []wal.LSN
			Again   bool
			Lost    []wal.LSN
		}
		require.NoError(t, json.Unmarshal([]byte(line), &l), line)
		require.Empty(t, l.Lost)
		switch {
		case l.Dropped != nil && l.Again:
			require.Equal(t, f.next, l.Dropped[1]+1, line)
			f.next = l.Dropped[0]
			for lsn := range f.records {
				if lsn >= f.next {
					delete(f.records, lsn)
				}
			}
		case l.Dropped != nil:
			if f.next != 0 {
				require.Equal(t, f.next, l.Dropped[0], line)
			}
			f.next = l.Dropped[1] + 1
		case l.LSN != 0:
			if f.next != 0 {
				require.Equal(t, f.next, l.LSN, line)
			}
			f.records[l.LSN], f.next = string(l.Data), l.LSN+1
		}
	}
}

// TestFollowerHasTheLog lets a log do everything in random order. Whatever a follower has missed, it
// has the log in the end.
func TestFollowerHasTheLog(t *testing.T) {
	for seed := range scale.Pick[uint64](t, 25, 100, 100, 100) {
		synctest.Test(t, func(t *testing.T) {
			random := rand.New(rand.NewPCG(seed, 1))
			fsys := memfs.NewMem()
			l := open(t, fsys)
			appendAll(t, l, "first")
			out, stop := following(fsys, "dump -follow -from 1 -json log")
			for n := range 60 {
				switch first, last := l.FirstLSN(), l.LastLSN(); random.IntN(12) {
				case 0:
					require.NoError(t, l.Rotate())
				case 1:
					require.NoError(t, l.TruncateFront(first+wal.LSN(random.Uint64N(uint64(last-first)+2))))
				case 2:
					require.NoError(t, l.TruncateBack(first-1+wal.LSN(random.Uint64N(uint64(last-first)+2))))
				case 3:
					if random.IntN(4) == 0 {
						require.NoError(t, l.Reset(1+wal.LSN(random.Uint64N(uint64(last)+10))))
					}
				case 4:
					require.NoError(t, l.Close())
					l = open(t, fsys)
				case 5, 6:
					time.Sleep(time.Duration(random.Int64N(int64(2 * logdir.FollowEvery))))
				default:
					appendAll(t, l, fmt.Sprintf("%d %s", n, strings.Repeat("x", random.IntN(2000))))
				}
			}
			appendAll(t, l, "the last one")
			time.Sleep(5 * logdir.FollowEvery)
			f := follower{records: map[wal.LSN]string{}}
			f.read(t, out.String())
			require.Equal(t, l.LastLSN()+1, f.next, "seed %d", seed)
			for r, err := range l.Records(l.FirstLSN()) {
				require.NoError(t, err)
				require.Equal(t, string(r.Data), f.records[r.LSN], "seed %d: record %d", seed, r.LSN)
			}
			require.NoError(t, l.Close())
			require.Equal(t, exitInterrupted, stop())
		})
	}
}

// On the operating system, the writer does not wait for the follower.
func TestFollowBesideALiveWriter(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "log")
	l, err := wal.Open(dir, &wal.Options{SegmentSize: 16 << 10})
	require.NoError(t, err)
	_, err = l.Append([]byte("record 1"))
	require.NoError(t, err)
	const records = 3000
	out, _ := following(vfs.OS(), "dump -follow -raw -from 1 -to 3000 "+dir)
	for n := 2; n <= records; n++ {
		_, err := l.AppendAsync(fmt.Appendf(nil, "record %d", n))
		require.NoError(t, err)
	}
	require.NoError(t, l.Sync())
	require.Eventually(t, func() bool { return strings.Contains(out.String(), "record 3000\n") }, time.Minute, time.Millisecond) // real time: another process would be as slow
	require.NoError(t, l.Close())
	lines := strings.Split(strings.TrimSpace(out.String()), "\n")
	require.Len(t, lines, records)
	for n, line := range lines {
		require.Equal(t, fmt.Sprintf("record %d", n+1), line)
	}
}

// slowOutput is a terminal that takes its first write only once release is closed.
type slowOutput struct {
	output
	writing atomic.Bool
	release chan struct{}
}

func (o *slowOutput) Write(p []byte) (int, error) {
	if wasWriting := o.writing.Swap(true); !wasWriting {
		<-o.release
	}
	return o.output.Write(p)
}

// The follower looks at the log three times while the goroutine of -decode waits for the terminal.
func TestFollowPrintsADecodedRecordOnce(t *testing.T) {
	if runtime.GOOS == "windows" {
		t.Skip("the program needs sh")
	}
	need.Programs(t, "sh", "cat")
	ctx, interrupt := context.WithCancel(t.Context())
	defer interrupt()
	out := &slowOutput{release: make(chan struct{})}
	looks := 0
	fsys := vfs.Wrap(threeSegments(t), func(c vfs.Call, do func(int) (int, error)) (int, error) {
		if c.Op == vfs.List && out.writing.Load() {
			looks++
			if looks == 3 {
				close(out.release)
				interrupt()
			}
		}
		return do(int(c.Size))
	})
	runOn(ctx, fsys, strings.Fields("dump -follow -last 1 -decode cat log"), nil, out, io.Discard)
	require.Equal(t, "record 6: 736978\n", out.String())
}
