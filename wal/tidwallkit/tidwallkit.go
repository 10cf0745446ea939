// Package tidwallkit is a part of adapter/tidwall, and no API for programs. A replace directive may give that adapter the
// path of tidwall/wal. Under that path it cannot import the internal packages of Tidemark.
package tidwallkit

import (
	"cmp"
	"context"

	"github.com/tidemark/tidemark/internal/detach"
	"github.com/tidemark/tidemark/internal/format/kind"
	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/internal/warnings"
	"github.com/tidemark/tidemark/wal"
)

// Guard makes tidwall/wal refuse the directory of an open log. A full disk is no error: the program must start to free space.
func Guard(dir string, o *wal.Options) error {
	err := kind.Tidwall.Guard(cmp.Or(o.FS, vfs.OS()), dir)
	if !vfs.IsFull(err) {
		return err
	}
	warnings.OrDefault(o.Logger).Warn("tidwall: until the next Open, tidwall/wal may begin an empty log in this directory", "err", err)
	return nil
}

// IsGuard reports whether [Guard] makes a file or directory with that name.
func IsGuard(name string) bool { return kind.IsGuard(name) }

// destination is the directory of a new log.
type destination struct {
	fs  wal.FS
	dir string
}

var imports detach.Jobs[destination]

// Import calls work, which makes the log in dir. It returns when ctx ends, even if the disk hangs. work must pass each call
// of the user's code to notify.
func Import(ctx context.Context, fsys wal.FS, dir string, work func(notify func(func())) error) error {
	return imports.Do(ctx, destination{fsys, dir}, func(c *detach.Caller) error { return work(c.Notify) })
}
