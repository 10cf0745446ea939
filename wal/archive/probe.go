package archive

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"

	"github.com/tidemark/tidemark/wal"
)

// This file tests a store before a writer trusts it. It uses HEAD, so it needs no room and leaves nothing.

// errUnsafe is the error for a store in which two writers could mix their histories.
var errUnsafe = fmt.Errorf("archive: the store does not keep the conditions of a put, such as If-Match: %w", errors.ErrUnsupported)

// probe checks that the store returns and lists what it has got. The store must also refuse a second
// create, and a version that is past. The caller has just written HEAD.
func (w *writer) probe(ctx context.Context) error {
	if err := w.readBack(ctx); err != nil {
		return err
	}
	names, err := w.store.List(ctx, headName, "")
	if err != nil {
		return err
	}
	if !slices.Contains(names, headName) {
		return fmt.Errorf("archive: the store does not list an object that it has just stored: %w", errors.ErrUnsupported)
	}
	past := w.version
	if err := w.write(ctx, w.head); err != nil {
		return err
	}
	same, err := encode(w.head, withRoom(nil))
	if err != nil {
		return err
	}
	for _, replaces := range []string{"", past} {
		if _, err := w.store.Put(ctx, headName, same, replaces); !errors.Is(err, ErrConflict) {
			return cmp.Or(err, errUnsafe)
		}
	}
	w.probed = true
	return nil
}

// readBack returns an error unless HEAD is as this writer has just written it.
func (w *writer) readBack(ctx context.Context) error {
	data, _, err := w.store.Get(ctx, headName, 0, nil)
	if errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("archive: the store does not return an object that it has just stored: %w", errors.ErrUnsupported)
	}
	if err != nil {
		return err
	}
	h, _, err := decode[head](headName, data)
	if errors.Is(err, wal.ErrCorrupt) {
		if w.head.Last == 0 {
			_ = w.store.Delete(ctx, headName) // or the next writer would find a damaged archive
		}
		return fmt.Errorf("archive: the store changes the objects that it gets, as a server does that cannot decode chunked bodies: %w", errors.ErrUnsupported)
	}
	if err == nil && h.Token != w.head.Token {
		return ErrConflict
	}
	return err
}

// explainConflict returns errUnsafe if the store has refused to replace the current version of HEAD.
func (w *writer) explainConflict(ctx context.Context, conflict error) error {
	if _, version, err := w.store.Get(ctx, headName, 0, nil); err == nil && version == w.version {
		return errUnsafe
	}
	return conflict
}
