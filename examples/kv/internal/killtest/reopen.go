package killtest

import (
	"cmp"
	"crypto/sha256"
	"errors"
	"fmt"

	"github.com/tidemark/tidemark/examples/kv/internal/engine"
	"github.com/tidemark/tidemark/examples/kv/internal/migrate"
	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/files"
	"github.com/tidemark/tidemark/wal/machine"
)

// openStore opens a store that saves only on demand. Its segments are small, so that the log often rotates and truncates.
func openStore(dir string, o wal.Options) (engine.Store, error) {
	o.SegmentSize = 4 << 20
	return migrate.Open(files.OS(), dir, machine.Options{Log: o, SaveAfter: 1 << 40})
}

// state identifies the contents of a store, to compare them.
type state struct {
	keys   int
	last   wal.LSN
	digest [sha256.Size]byte // of all keys, values and LSNs
}

func stateOf(s engine.Store) (state, error) {
	entries, err := s.Scan("")
	if err != nil {
		return state{}, err
	}
	hash := sha256.New()
	for _, e := range entries {
		fmt.Fprintln(hash, uint64(e.LSN), len(e.Key), len(e.Value), e.Key, e.Value)
	}
	summary, err := s.Summary()
	return state{keys: len(entries), last: summary.Last, digest: [sha256.Size]byte(hash.Sum(nil))}, err
}

// recovered describes the store after a round.
type recovered struct {
	state   state
	covered wal.LSN
	tail    string
}

// recover opens the store three times: as a reader, as the writer that recovers it, and after a close.
func (t *crashTest) recover(r loaded) (v verdict, was recovered, err error) {
	t.show.Set("recovering")
	read, err := t.visit("for a reader", wal.Options{ReadOnly: true}, func(engine.Store) error { return nil })
	if err != nil {
		return v, was, err
	}
	was.state, err = t.visit("after the kill", wal.Options{}, func(s engine.Store) (err error) {
		was.covered = s.Stats().Saved
		was.tail = s.Log().Recovery().Tail.String()
		v, err = t.oracle.check(s, r)
		return err
	})
	if err != nil {
		return v, was, err
	}
	again, err := t.visit("after a close", wal.Options{MustExist: true}, func(s engine.Store) error {
		if !s.Log().Recovery().Closed && was.state.last > 0 {
			return errors.New("violation: the log was closed, but Recovery says that it was not")
		}
		return nil
	})
	if err == nil && (read != was.state || again != was.state) {
		err = fmt.Errorf("violation: the maps differ: a reader had %d keys at LSN %d, the writer %d at %d, and the next one %d at %d",
			read.keys, read.last, was.state.keys, was.state.last, again.keys, again.last)
	}
	return v, was, err
}

// visit opens the store, checks it, and closes it.
func (t *crashTest) visit(when string, o wal.Options, check func(engine.Store) error) (state, error) {
	s, err := openStore(t.Dir, o)
	if err != nil {
		return state{}, fmt.Errorf("violation: the store does not open %s: %w", when, err)
	}
	found, err := stateOf(s)
	return found, cmp.Or(err, check(s), s.Close())
}
