package machine

import (
	"bytes"
	"fmt"
	"io"
	"slices"

	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/internal/savewatch"
)

// This file lets the crash test of package waltest look for a save that shares memory with the state. On any other
// file system it does nothing.

// watch puts the hooks of the file system's watcher between a writer and its loaded state.
func (m *Machine[S, R]) watch() {
	w := savewatch.Of(m.opts.Log.FS)
	if w == nil {
		return
	}
	freeze, apply := m.freeze, m.apply
	watched := savewatch.Machine{Name: m.name, Type: fmt.Sprintf("%T", m.state), IsStore: m.snapshot == nil, Freeze: m.snapshot}
	if watched.IsStore {
		watched.Freeze = func(lsn wal.LSN) func(io.Writer) error {
			flush := freeze(lsn)
			return func(io.Writer) error { return flush() }
		}
	}
	m.hooks = w.Watch(watched)
	if m.hooks == nil {
		return
	}
	if watched.IsStore {
		m.freeze = func(lsn wal.LSN) func() error {
			write := m.hooks.Freeze(lsn)
			return func() error { return write(io.Discard) }
		}
	} else {
		m.snapshot = m.hooks.Freeze
	}
	m.apply = func(s S, lsn wal.LSN, record []byte) (result R, err error) {
		if slices.ContainsFunc(m.view.run, func(c *call) bool { return c.first == lsn }) {
			m.hooks.BeforeBatch(lsn - 1)
		}
		m.hooks.Apply(func() { result, err = apply(s, lsn, record) })
		return result, err
	}
}

// substitute returns the snapshot that a watcher wants in place of the stored state, or nil.
func (m *core) substitute() io.Reader {
	w := savewatch.Of(m.opts.Log.FS)
	if w == nil || m.opts.Log.ReadOnly {
		return nil
	}
	snapshot, ok := w.Substitute(m.name)
	if !ok {
		return nil
	}
	return bytes.NewReader(snapshot)
}

// skipStored moves to the end of the log like a load, but passes nothing to the state.
func (m *Machine[S, R]) skipStored(s S) (progress, error) {
	p, err := m.restore(func(r io.Reader) error {
		_, err := io.Copy(io.Discard, r)
		return err
	})
	if err != nil {
		return p, err
	}
	apply := m.apply
	defer func() { m.apply = apply }()
	m.apply = func(S, wal.LSN, []byte) (result R, err error) { return result, nil }
	return m.replay(s, p)
}
