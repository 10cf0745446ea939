// Run a part of the tests with: go test -v . -scale ci -run NAME
// Without -scale ci they are smaller.
//
//	SIGKILL            Kills under 64 writers lose no acknowledged batch, and repeat no Merge.
//	TestPowerLoss$     The same holds for two power losses in a row, of one disk with Pebble and the log.
//	KillThenPowerLoss  The same holds for a kill, and then a power loss during the next start.
//	AttachAndDetach    A migration can be repeated after a power loss at any call.
//	Salvage            Open passes damage only if no batch is lost, also with a power loss at any call.
//	SameAsPlainPebble  Random writes, flushes and restarts give the same keys as plain Pebble.
//	FuzzBatch          Pebble can replay and flush odd batches that the log accepts. -fuzz tries more.

package pebblewal_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2"
	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/adapter/pebblewal"
	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/waltest"
)

type quiet struct{}

func (quiet) Infof(string, ...any)              {}
func (quiet) Errorf(string, ...any)             {}
func (quiet) Fatalf(format string, args ...any) { panic(fmt.Sprintf(format, args...)) }

// on returns options that put Pebble and the log on d, with small memtables and segments.
func on(d *waltest.Disk) *pebblewal.Options {
	return &pebblewal.Options{
		Pebble: &pebble.Options{FS: diskFS{d}, Logger: quiet{}, MemTableSize: 64 << 10},
		Log:    wal.Options{FS: d.FS(), SegmentSize: 16 << 10},
	}
}

func fresh() (*waltest.Disk, *pebblewal.Options) {
	d := waltest.New(512)
	return d, on(d)
}

func open(t testing.TB, dir string, o *pebblewal.Options) *pebblewal.DB {
	t.Helper()
	db, err := pebblewal.Open(dir, o)
	require.NoError(t, err)
	t.Cleanup(func() { db.Close() })
	return db
}

func reopen(t testing.TB, db *pebblewal.DB, o *pebblewal.Options) *pebblewal.DB {
	t.Helper()
	require.NoError(t, db.Close())
	return open(t, "db", o)
}

// add merges each "key=value". Pebble's default Merger concatenates, so a batch that is lost,
// repeated or out of order shows in the value.
func add(t testing.TB, w pebble.Writer, pairs ...string) {
	t.Helper()
	for _, p := range pairs {
		key, value, _ := strings.Cut(p, "=")
		require.NoError(t, w.Merge([]byte(key), []byte(value), nil))
	}
}

func flush(t testing.TB, db *pebblewal.DB) {
	t.Helper()
	require.NoError(t, db.Flush(t.Context()))
}

type iterable interface {
	NewIter(*pebble.IterOptions) (*pebble.Iterator, error)
}

// dump returns all keys as "a=1 b=2", with the range keys.
func dump(t testing.TB, r iterable) string {
	t.Helper()
	it, err := r.NewIter(&pebble.IterOptions{KeyTypes: pebble.IterKeyTypePointsAndRanges})
	require.NoError(t, err)
	var all []string
	for it.First(); it.Valid(); it.Next() {
		point, ranged := it.HasPointAndRange()
		if ranged && it.RangeKeyChanged() {
			start, end := it.RangeBounds()
			all = append(all, fmt.Sprintf("%s..%s%s", start, end, it.RangeKeys()))
		}
		if point {
			all = append(all, fmt.Sprintf("%s=%s", it.Key(), it.Value()))
		}
	}
	require.NoError(t, it.Close())
	return strings.Join(all, " ")
}

// get returns the value of the key, or "" if there is none.
func get(t testing.TB, r pebble.Reader, key string) string {
	t.Helper()
	value, closer, err := r.Get([]byte(key))
	if errors.Is(err, pebble.ErrNotFound) {
		return ""
	}
	require.NoError(t, err)
	defer closer.Close()
	return string(value)
}

// fails checks that err is want, names the package, and contains text.
func fails(t testing.TB, err, want error, text string) {
	t.Helper()
	require.ErrorIs(t, err, want)
	require.Regexp(t, "^pebblewal: ", err.Error())
	require.ErrorContains(t, err, text)
}

func errOf[T any](_ T, err error) error { return err }

func eventually(t testing.TB, what string, ok func() bool) {
	t.Helper()
	require.Eventually(t, ok, 2*time.Minute, time.Millisecond, what)
}

// segment selects the calls of that kind on the segments of a log.
func segment(op waltest.Op) func(waltest.Call) bool {
	return func(c waltest.Call) bool { return c.Op == op && strings.HasSuffix(c.Name, ".seg") }
}
