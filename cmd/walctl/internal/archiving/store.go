// Package archiving drives package archive for an operator: it finds the store, uploads a log that another process
// writes, and restores a log only together with the snapshots that it needs.
package archiving

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"strings"

	"github.com/tidemark/tidemark/cmd/walctl/internal/logdir"
	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/segment"
	"github.com/tidemark/tidemark/wal/archive"
)

// OpenStore returns the store at where.
func OpenStore(ctx context.Context, fsys vfs.FS, where string) (archive.Store, error) {
	switch {
	case !IsURL(where) && logdir.Dir{FS: fsys, Path: where}.Has(segment.FrontName):
		return nil, fmt.Errorf("%s has a log, want a STORE with an archive", where)
	case !IsURL(where):
		return archive.Dir(where), nil
	case strings.Contains(where, "@") && strings.HasPrefix(strings.ToLower(where), "s3:"): // no message may repeat a password
		return nil, errors.New("STORE has an @: put the credentials into AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, " +
			"and write any other @ as %40")
	case !strings.HasPrefix(strings.ToLower(where), "s3://"):
		return nil, errors.New("STORE is another kind of URL, want a directory or s3://BUCKET/PREFIX")
	}
	return openBucket(ctx, where)
}

// IsURL reports whether text is a URL. s3:/bucket is one too, so that a typing error puts no archive on the local disk.
func IsURL(text string) bool {
	return strings.Contains(text, "://") || strings.HasPrefix(strings.ToLower(text), "s3:")
}

// isWithin reports whether path is dir, or below it.
func isWithin(fsys vfs.FS, path, dir string) bool {
	path, pathErr := fsys.Abs(path)
	dir, dirErr := fsys.Abs(dir)
	rel, err := filepath.Rel(dir, path)
	return errors.Join(pathErr, dirErr, err) == nil && filepath.IsLocal(rel)
}
