package archive

import (
	"context"
	"io"
	"sync"

	"github.com/tidemark/tidemark/internal/detach"
	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/wal"
)

// This file lets each call return when its context ends, although the disk of the log, the store or the restore hangs.

// call returns the result of work, or returns as soon as ctx ends.
func (a *Archiver) call(ctx context.Context, work func(*detach.Caller) error) error {
	err := a.calls.Call(ctx, work)
	if err != nil && err == ctx.Err() {
		return a.unfinished(context.Cause(ctx))
	}
	return err
}

// awaitEnd returns once a stopped Archiver no longer uses the log and the store, or ctx has ended.
func (a *Archiver) awaitEnd(ctx context.Context) {
	_ = a.calls.Do(ctx, func() error { // a call of a file system may hang
		a.loops.Wait()
		return nil
	})
	_ = a.calls.WaitContext(ctx)
	if d, ok := a.store.(detachedDir); ok {
		_ = d.calls.WaitContext(ctx)
	}
}

// callersReader reads r only until the caller has left.
type callersReader struct {
	caller *detach.Caller
	r      io.Reader
}

func (c callersReader) Read(p []byte) (int, error) {
	return detach.Get(c.caller, func() (int, error) { return c.r.Read(p) })
}

// destination is the directory of a restore.
type destination struct {
	fs  wal.FS
	dir string
}

var restores detach.Jobs[destination]

// detached returns the result of work, or the error of ctx. The callbacks of r end before it returns.
func (r *restore) detached(ctx context.Context, dir string, work func(*detach.Caller) error) error {
	if r.FS == nil {
		r.FS = vfs.OS()
	}
	return restores.Do(ctx, destination{r.FS, dir}, func(c *detach.Caller) error {
		r.bindCallbacks(c)
		return work(c)
	})
}

// bindCallbacks lets the callbacks run only until the caller has left.
func (o *RestoreOptions) bindCallbacks(c *detach.Caller) {
	if snapshot := o.Snapshot; snapshot != nil {
		o.Snapshot = func(lsn wal.LSN, r io.Reader) error { return c.Do(func() error { return snapshot(lsn, r) }) }
	}
	if verify := o.Verify; verify != nil {
		o.Verify = func(dir string) error { return c.Do(func() error { return verify(dir) }) }
	}
	if progress := o.Progress; progress != nil {
		o.Progress = func(bytes, total int64) { c.Notify(func() { progress(bytes, total) }) }
	}
}

// detachedDir is a dir whose calls return as soon as their context ends. So it gives the dir no memory of the caller.
type detachedDir struct {
	dir   *dir
	calls *detach.Group
}

func (d detachedDir) Put(ctx context.Context, name string, data []byte, replaces string) (string, error) {
	var version string
	err := d.calls.Call(ctx, func(c *detach.Caller) (err error) {
		own := objectCopies.Get().(*[]byte)
		defer objectCopies.Put(own)
		err = c.Do(func() error {
			*own = append((*own)[:0], data...)
			return nil
		})
		if err == nil {
			version, err = d.dir.Put(ctx, name, *own, replaces)
		}
		return err
	})
	if err != nil {
		return "", err
	}
	return version, nil
}

func (d detachedDir) Get(ctx context.Context, name string, limit int, dst []byte) ([]byte, string, error) {
	data, version := dst, ""
	err := d.calls.Call(ctx, func(c *detach.Caller) error {
		own := objectCopies.Get().(*[]byte)
		defer objectCopies.Put(own)
		read, has, err := d.dir.Get(ctx, name, limit, (*own)[:0])
		*own = read
		if err != nil {
			return err
		}
		return c.Do(func() error {
			data = append(dst, read...)
			version = has
			return nil
		})
	})
	if err != nil {
		return dst, "", err
	}
	return data, version, nil
}

func (d detachedDir) List(ctx context.Context, prefix, after string) ([]string, error) {
	var names []string
	err := d.calls.Do(ctx, func() (err error) {
		names, err = d.dir.List(ctx, prefix, after)
		return err
	})
	if err != nil {
		return nil, err
	}
	return names, nil
}

func (d detachedDir) Delete(ctx context.Context, name string) error {
	return d.calls.Do(ctx, func() error { return d.dir.Delete(ctx, name) })
}

// objectCopies has the memory in which a detachedDir reads and writes.
var objectCopies = sync.Pool{New: func() any { return new([]byte) }}
