package store

import (
	"bytes"
	"fmt"
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/wal/waltest"
)

const segmentSize = 16 << 10

func on(d *waltest.Disk) Options { return Options{FS: d.FS(), SegmentSize: segmentSize} }

func open(t testing.TB, opts Options) *Store {
	t.Helper()
	s, err := Open("store", opts)
	require.NoError(t, err)
	t.Cleanup(func() { _ = s.Close() })
	return s
}

func reopen(t testing.TB, s *Store) *Store {
	t.Helper()
	require.NoError(t, s.Sync())
	require.NoError(t, s.Close())
	return open(t, s.opts)
}

func do(t testing.TB, s *Store, ops ...Op) {
	t.Helper()
	require.NoError(t, s.Batch(ops))
}

func get(t testing.TB, s *Store, key string) []byte {
	t.Helper()
	ops := []Op{{Get, key, nil}}
	do(t, s, ops...)
	return ops[0].Value
}

func value(n, size int) []byte { return bytes.Repeat(fmt.Appendf(nil, "<%06d>", n), size/8) }
func put(n, size int) Op       { return Op{Set, strconv.Itoa(n), value(n, size)} }
func remove(n int) Op          { return Op{Delete, strconv.Itoa(n), nil} }

func content(s *Store) (map[string][]byte, error) {
	all := map[string][]byte{}
	return all, s.Walk(func(key string, value []byte) error {
		if all[key] != nil {
			return fmt.Errorf("key %q comes twice", key)
		}
		all[key] = value
		return nil
	})
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}
