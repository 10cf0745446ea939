package archive

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"slices"
	"time"
)

// ErrConflict is the error of [Store.Put] if its condition does not hold.
var ErrConflict = errors.New("archive: the object is not as the put expects")

// Store keeps the objects of one archive. [Dir] is a directory, and the module adapter/s3 has a
// bucket. Names consist of ASCII letters, digits and hyphens.
//
// The methods may be called concurrently, also by other processes. Each call sees the effect of all
// calls that have returned nil. After any other result than nil, a Put or Delete may have taken
// effect, or may do so later. The methods keep no argument, and return soon after ctx ends.
//
// [errors.ErrUnsupported] says that the store cannot keep this contract, and stops an [Archiver]. If an
// error has the method HTTPStatusCode() int, the status tells a restore whether to try again.
type Store interface {
	// Put stores an object, whole or not at all, and returns its version once it is durable. If
	// replaces is "", no object may have the name. Otherwise the object must have that version. If
	// the condition does not hold, the error is [ErrConflict]. Check and write are one step.
	Put(ctx context.Context, name string, data []byte, replaces string) (version string, err error)

	// Get appends the object to dst. If limit is above 0, it appends at most that many bytes, and
	// the version means nothing. If there is no such object, the error is [io/fs.ErrNotExist].
	Get(ctx context.Context, name string, limit int, dst []byte) (data []byte, version string, err error)

	// List returns the first names that begin with prefix and sort after the name after, in order.
	// It returns as many as it likes, and none only if there is none.
	List(ctx context.Context, prefix, after string) ([]string, error)

	// Delete removes an object. It is no error if there is none.
	Delete(ctx context.Context, name string) error
}

// timed is a store whose calls end in time, also on a connection that hangs. Its errors name the call.
type timed struct {
	Store
	patience *patience // repeats reads; nil: the caller does
}

const (
	callTime = 20 * time.Second // for a call that moves little data
	slowest  = 32 << 10         // bytes a second that a larger one must move
)

// call makes a call that moves about size bytes.
func (timed) call(ctx context.Context, what, name string, size int, do func(context.Context) error) error {
	limit := callTime + time.Duration(size/slowest)*time.Second
	within, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	switch err := do(within); {
	case err == nil:
		return nil
	case within.Err() != nil && ctx.Err() == nil:
		return fmt.Errorf("archive: %s %s: the store has not answered within %v: %w", what, name, limit, err)
	default:
		return fmt.Errorf("archive: %s %s: %w", what, name, err)
	}
}

func (s timed) Put(ctx context.Context, name string, data []byte, replaces string) (version string, err error) {
	err = s.call(ctx, "write", name, len(data), func(ctx context.Context) (err error) {
		version, err = s.Store.Put(ctx, name, data, replaces)
		return err
	})
	return version, err
}

func (s timed) Get(ctx context.Context, name string, limit int, dst []byte) (data []byte, version string, err error) {
	size := limit
	if limit == 0 && name != headName {
		size = 4 * pieceSize // a piece has at least one group, however large
	}
	err = s.read(ctx, "read", name, size, func(ctx context.Context) (err error) {
		data, version, err = s.Store.Get(ctx, name, limit, dst)
		return err
	})
	return data, version, err
}

func (s timed) List(ctx context.Context, prefix, after string) (names []string, err error) {
	err = s.read(ctx, "list", prefix, 0, func(ctx context.Context) (err error) {
		names, err = s.Store.List(ctx, prefix, after)
		return err
	})
	slices.Sort(names) // a wrong order within a page must not look like a lost piece
	return names, err
}

func (s timed) Delete(ctx context.Context, name string) error {
	return s.call(ctx, "delete", name, 0, func(ctx context.Context) error { return s.Store.Delete(ctx, name) })
}

// names returns an iterator over all names that begin with prefix and sort after the name after.
func (s timed) names(ctx context.Context, prefix, after string) iter.Seq2[string, error] {
	return func(yield func(string, error) bool) {
		for {
			page, err := s.List(ctx, prefix, after)
			if err != nil {
				yield("", err)
				return
			}
			page = slices.DeleteFunc(page, func(name string) bool { return name <= after }) // or a wrong listing would never end
			if len(page) == 0 {
				return
			}
			for _, name := range page {
				if !yield(name, nil) {
					return
				}
			}
			after = page[len(page)-1]
		}
	}
}
