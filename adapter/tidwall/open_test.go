package wal

import (
	"bytes"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	tidemark "github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/waltest"
)

// Programs for tidwall/wal cut the newest file if Open returns ErrCorrupt.
func TestDamageAtOpenDoesNotLookLikeATornTail(t *testing.T) {
	for name, damage := range map[string]func(segment string){
		"flipped bit": func(segment string) {
			data := must(os.ReadFile(segment))
			data[bytes.Index(data, entry(5))] ^= 1
			put(t, segment, data)
		},
		"empty segment": func(segment string) { put(t, segment, nil) },
		"lost segment":  func(segment string) { require.NoError(t, os.Remove(segment)) },
		"empty FRONT":   func(segment string) { put(t, filepath.Join(filepath.Dir(segment), "FRONT"), nil) },
	} {
		dir := t.TempDir()
		l := open(t, dir, &Options{NoSync: true})
		write(t, l, 1, 9)
		segment := l.Log().Segments()[0].Path
		require.NoError(t, l.Close())
		damage(segment)
		before := filesIn(dir)

		_, err := Open(dir, nil)
		require.NotErrorIs(t, err, ErrCorrupt, "callers would cut the file: %s", name)
		require.ErrorIs(t, err, tidemark.ErrCorrupt, name)
		require.ErrorAs(t, err, new(*tidemark.CorruptError), name)
		require.NotContains(t, err.Error(), ErrCorrupt.Error(), name)
		require.ErrorContains(t, err, "walctl repair", name)
		require.Equal(t, before, filesIn(dir), name)
	}
}

func TestLogThatIsEmptiedAgainAndAgainStaysSmall(t *testing.T) {
	for name, empty := range map[string]func(l *Log, index uint64) error{
		"front": func(l *Log, index uint64) error { return l.TruncateFront(index + 1) },
		"back":  func(l *Log, index uint64) error { return l.TruncateBack(index - 1) },
	} {
		opts := onDisk(waltest.New(512))
		opts.AllowEmpty = true
		for range 5 {
			l := open(t, "log", opts)
			for range 4 {
				index := must(l.LastIndex()) + 1
				write(t, l, index, index)
				require.NoError(t, empty(l, index))
			}
			require.LessOrEqual(t, l.Log().Stats().Segments, 2, "segments without entries: %s", name)
			require.NoError(t, l.Close())
		}
	}
}
