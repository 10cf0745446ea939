package wal

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
	original "github.com/tidwall/wal"

	"github.com/tidemark/tidemark/wal/files"
	"github.com/tidemark/tidemark/wal/waltest"
)

// goBack is the manual's way back: it copies l to a new log of tidwall/wal in dir.
func goBack(l *Log, dir string, format original.LogFormat) {
	first, last := l.Log().Bounds()
	check(os.Mkdir(dir, 0o750))
	check(os.WriteFile(filepath.Join(dir, fmt.Sprintf("%020d", first)), nil, 0o640)) // the name sets the first index
	back, err := original.Open(dir, &original.Options{LogFormat: format, AllowEmpty: true, NoSync: true})
	check(err)
	for index := uint64(first); index <= uint64(last); index++ {
		data, err := l.Read(index)
		check(err)
		check(back.Write(index, data))
	}
	check(back.Close()) // syncs the entries
	check(files.OS().SyncDir(dir))
}

func TestWayBackAfterAPowerLossKeepsTheEntriesAndTheNextIndex(t *testing.T) {
	inBothFormats(t, func(t *testing.T, format LogFormat) {
		for _, c := range []struct{ first, last uint64 }{{1, 0}, {1, 60}, {20, 60}, {61, 60}} {
			d := waltest.New(512)
			opts := onDisk(d)
			opts.AllowEmpty = true
			l := open(t, "data", opts)
			write(t, l, 1, c.last)
			require.NoError(t, l.TruncateFront(c.first))
			opts.Log.FS = d.State().Oldest().Disk().FS()

			dir := filepath.Join(t.TempDir(), "back")
			goBack(open(t, "data", opts), dir, original.LogFormat(format))

			wasEmptied := c.first > max(c.last, 1)
			back := must(original.Open(dir, &original.Options{LogFormat: original.LogFormat(format), AllowEmpty: wasEmptied}))
			write(t, back, c.last+1, c.last+1)
			require.Equal(t, entries(c.first, c.last+1), contentOf(back))
			require.NoError(t, back.Close())
		}
	})
}
