package minimal

import (
	"bytes"
	"os"
	"path/filepath"
	"sync"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/segment"
)

func TestEachRecordIsWrittenWhileGoroutinesLeave(t *testing.T) {
	const size = 32 << 10 // the records need two segments
	for name, open := range map[string]func(dir string) (*Commit, error){
		"one file": func(dir string) (*Commit, error) { return OnOneFile(dir, 2*size) },
		"reserved": func(dir string) (*Commit, error) { return OnSegments(dir, size, Reserved) },
		"zeroed":   func(dir string) (*Commit, error) { return OnSegments(dir, size, Zeroed) },
		"recycled": func(dir string) (*Commit, error) { return OnSegments(dir, 2*size, Recycled) },
	} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			c, err := open(dir)
			require.NoError(t, err)
			record := bytes.Repeat([]byte("r"), 1001)
			c.Expect(8)
			var running sync.WaitGroup
			for n := range 8 {
				running.Go(func() {
					for range n {
						assert.NoError(t, c.Append(record))
					}
					assert.NoError(t, c.Leave())
				})
			}
			running.Wait()
			require.NoError(t, c.Close())
			require.Equal(t, 28, bytes.Count(contentOf(t, dir), record))
		})
	}
}

func contentOf(t *testing.T, dir string) (all []byte) {
	files, err := os.ReadDir(dir)
	require.NoError(t, err)
	for _, file := range files {
		content, err := os.ReadFile(filepath.Join(dir, file.Name()))
		require.NoError(t, err)
		all = append(all, content...)
	}
	return all
}

func TestDraftsAreThoseOfTheLog(t *testing.T) {
	record := []byte("an odd length")
	require.Equal(t, segment.AppendDraft(nil, segment.TypeRecord, false, record), appendDraft(nil, record, segment.Hash(record)))
}
