package archive_test

import (
	"path/filepath"
	"testing"

	"github.com/tidemark/tidemark/internal/testkit/storetest"
	"github.com/tidemark/tidemark/wal/archive"
)

func TestDirKeepsTheContract(t *testing.T) {
	storetest.Run(t, func(t *testing.T) (first, second archive.Store) {
		path := filepath.Join(t.TempDir(), "archive")
		return archive.Dir(path), archive.Dir(path)
	})
}
