package main

import (
	"context"
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/testkit/scale"
	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/internal/vfs/memfs"
	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/streams"
)

func TestFollowShowsWhatAStreamDoes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fsys := memfs.NewMem()
		set := openSetIn(t, fsys, dir)
		defer set.Close()
		a, other := must(set.Create("a", 1)), must(set.Create("other", 1))
		appendTo(a, strings.Fields("1 2 3 4 5 6 7 8 9 10 11 12")...)
		out, stop := following(fsys, "dump -follow -stream a log")
		said := func() string {
			time.Sleep(time.Second) // in the bubble: takes no time
			defer out.text.Reset()
			return out.String()
		}
		require.Equal(t, 10, strings.Count(said(), "\n"), "it begins with the last 10 records")
		appendTo(other, "not shown")
		require.NoError(t, set.Reclaim(t.Context()))
		appendTo(a, "new")
		require.Equal(t, "record 13, 3 bytes: \"new\"\n", said())
		require.NoError(t, a.TruncateBack(11))
		appendTo(a, "x", "y") // so the bounds are as before
		require.Equal(t, "truncated: records 12 to 13; the next record gets LSN 12 again\nrecord 12, 1 byte: \"x\"\nrecord 13, 1 byte: \"y\"\n", said())
		require.NoError(t, a.Reset(100))
		appendTo(a, "far")
		require.Equal(t, "truncated before they were read: records 14 to 99\nrecord 100, 3 bytes: \"far\"\n", said())
		require.NoError(t, a.Reset(5))
		appendTo(a, "near")
		require.Equal(t, "truncated: records 5 to 100; the next record gets LSN 5 again\nrecord 5, 4 bytes: \"near\"\n", said())
		require.NoError(t, a.Delete())
		require.Contains(t, said(), "the stream was deleted")
		require.Equal(t, exitError, stop())
	})
}

// churn changes the streams of set until ctx ends, so that the set moves records and drops segments.
// Each record has its LSN as text.
func churn(ctx context.Context, set *streams.Set) (err error) {
	random := rand.New(rand.NewPCG(40, 1))
	for n := 0; ctx.Err() == nil && err == nil; n++ {
		name := fmt.Sprint("s", random.IntN(5))
		st, missing := set.Stream(name)
		if missing != nil {
			_, err = set.Create(name, 1)
			continue
		}
		switch first, last := st.Bounds(); {
		case n%200 == 0 && name != "s0":
			err = st.Delete()
		case n%20 == 0:
			err = st.TruncateBack(max(first, last) - 1)
		case last > first+20:
			err = st.TruncateFront(first + 10)
		default:
			_, err = st.Append(fmt.Appendf(nil, "%-200d", last+1))
		}
	}
	return err
}

func TestCommandsWorkBesideASetThatReclaims(t *testing.T) {
	fsys, home := vfs.OS(), t.TempDir()
	dir, out := filepath.Join(home, "set"), filepath.Join(home, "backup")
	set := must(streams.Open(dir, &streams.Options{Log: wal.Options{SegmentSize: 32 << 10}}))
	must(set.Create("s0", 1))
	appendTo(must(set.Create("idle", 1)), "1")
	ctx, stop := context.WithCancel(t.Context())
	done := make(chan error)
	go func() { done <- churn(ctx, set) }()
	defer func() {
		stop()
		require.NoError(t, <-done)
		require.NoError(t, set.Close())
	}()
	for round := 0; round < scale.Pick(t, 2, 3, 30, 1000) || set.Stats().MovedRecords == 0; round++ {
		for _, c := range []struct{ line, want string }{
			{"ls", `"idle"`}, {"stats", `"idle"`}, {"map", "idle"}, {"verify", "all can be read"},
			{"dump -last 5", "record"}, {"dump -stream s0", ""}, // s0 may be empty
			{"stats -stream s0", `"s0"`}, {"dump -stream idle -raw", "1\n"},
		} {
			r := walctl(fsys, "", append(strings.Fields(c.line), dir)...)
			if c.line != "verify" || r.exit != exitTorn { // the writer is slower than the two looks
				require.Equal(t, exitSound, r.exit, "%s: %s%s", c.line, r.out, r.errors)
			}
			require.Contains(t, r.out, c.want, c.line)
		}
		r := walctl(fsys, "", "backup", dir, out)
		require.Equal(t, exitSound, r.exit, r.errors)
		r = walctl(fsys, "", "verify", out)
		require.Equal(t, exitSound, r.exit, r.out)
	}
	restored := must(streams.Open(out, nil))
	defer restored.Close()
	require.Equal(t, "1", string(must(must(restored.Stream("idle")).Read(1, nil))))
	for _, st := range restored.Streams() {
		for record, err := range st.Records(st.FirstLSN()) {
			require.NoError(t, err)
			require.Equal(t, fmt.Sprint(record.LSN), strings.TrimSpace(string(record.Data)))
		}
	}
}
