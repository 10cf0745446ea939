package hashiraft

import (
	"bytes"
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"slices"

	"github.com/hashicorp/raft"

	"github.com/tidemark/tidemark/adapter/hashiraft/internal/bound"
	"github.com/tidemark/tidemark/internal/detach"
	"github.com/tidemark/tidemark/wal"
)

// Source is the store that [Import] copies. If a node has two stores, embed both in a struct. If
// that node has a snapshot, Import cannot tell its StableStore from a whole store without entries.
type Source interface {
	raft.LogStore
	raft.StableStore
}

// ImportOptions are the options of [Import]. The zero value and a nil pointer are safe defaults.
type ImportOptions struct {
	// Log has the options of the new log, as in [Options]. The default of FilePerm is 0600.
	Log wal.Options

	// Snapshots is the snapshot store of the node. Import refuses a source whose term is below
	// that of the newest snapshot. It refuses a gap between the entries that no snapshot covers, with
	// [ErrIndex].
	Snapshots raft.SnapshotStore

	// AcceptNoEntries says that the node really has no entries, for example because it has only
	// voted so far. Without it, Import refuses a source that has a term, no entries and no snapshot.
	// The StableStore of a node with two stores looks like that.
	AcceptNoEntries bool

	// Keys and Uint64Keys are the keys that the application has stored with Set and with SetUint64.
	// A StableStore cannot list them. Import always copies the term and the vote.
	Keys, Uint64Keys []string

	// Progress is called after each entry, with the number of entries that the step has done. The
	// steps are "scan", "copy" and "verify". It may be nil.
	Progress func(step string, done, total uint64)
}

// Imported describes the result of [Import].
type Imported struct {
	First, Last uint64 // indexes of the entries in the new store; 0: it has none

	// Gap says that the source has older entries, which a gap separates from First. Raft leaves such
	// a gap in raft-boltdb when it installs a snapshot, and no longer needs the entries before it.
	Gap bool
}

// Import copies the entries, the term and the vote of a stopped node to a new store in dir. Then it
// compares each entry of the copy with the source. It only reads src. The module hashiraft/migrate
// calls Import for the files of raft-boltdb and raft-wal, and has a command.
//
// If Import returns nil, the store is complete and durable. After an error or a crash, call Import
// again. Until then, [Open] returns [ErrIncomplete]. If the copy had not even begun, there is no
// store, and Open creates an empty one unless MustExist is set. If dir already has a store, Import
// only compares it with the source. If they differ, the error is fs.ErrExist. For a restored
// store it is [wal.ErrRestored].
//
// If ctx ends while the disk hangs, Import waits only for a call of src that has begun. It makes no more.
//
// Once the node has run on the new store, it must never run on the source again.
func Import(ctx context.Context, dir string, src Source, opts *ImportOptions) (_ Imported, err error) {
	defer wrap(&err, "import to "+dir)
	if src == nil {
		return Imported{}, errors.New("the source is nil")
	}
	o := *cmp.Or(opts, &ImportOptions{})
	o.Log.FilePerm = cmp.Or(o.Log.FilePerm, 0o600) // dir may be open to more users than the source
	o.Log.RefuseRestored = true                    // or Import would end the mark of a copy in dir
	o.Keys = slices.Clone(o.Keys)
	o.Uint64Keys = slices.Clone(o.Uint64Keys)
	var result Imported
	err = imports.Do(ctx, bound.Dir{FS: o.Log.FS, Path: dir}, func(c *detach.Caller) (err error) {
		o.Snapshots = bound.Snapshots(c, o.Snapshots)
		o.Progress = bound.Progress(c, o.Progress)
		result, err = importTo(ctx, dir, bound.Source{Caller: c, Store: src}, &o)
		return err
	})
	if err != nil {
		return Imported{}, err
	}
	return result, nil
}

var imports detach.Jobs[bound.Dir]

func importTo(ctx context.Context, dir string, src bound.Source, opts *ImportOptions) (Imported, error) {
	dst, err := openLog(dir, opts.Snapshots, opts.Log)
	if err != nil {
		return Imported{}, err
	}
	result, err := importer{ctx, opts, src, dst}.run()
	return result, cmp.Or(err, dst.log.Close())
}

var errDiffers = errors.New("the copy differs from the source")

type importer struct {
	ctx  context.Context
	opts *ImportOptions
	src  bound.Source
	dst  *Store
}

func (m importer) run() (result Imported, err error) {
	exists := checkMeta(m.dst.log.Meta()) == nil // an earlier import may have failed after its commit point
	if !exists {
		if err := m.begin(); err != nil {
			return result, err
		}
	}
	meta, err := m.readKeys()
	if err != nil {
		return result, err
	}
	if result, err = m.scan(); err != nil {
		return result, err
	}
	entries := span{max(result.First, 1), result.Last}
	if exists {
		return result, m.checkCopy(meta, entries)
	}
	if err := m.checkWhole(meta, entries); err != nil {
		return result, err
	}
	if !entries.isEmpty() {
		if err := m.copy(entries); err != nil {
			return result, err
		}
		if err := m.each("verify", entries, m.compare); err != nil {
			return result, err
		}
	}
	return result, m.dst.setMeta(meta) // the commit point
}

// begin leaves an empty log that Open refuses.
func (m importer) begin() error {
	switch err := checkMeta(m.dst.log.Meta()); {
	case m.dst.isBlank():
		return m.dst.setMeta([]byte(metaImporting))
	case err == ErrIncomplete:
		return m.dst.keep(span{m.dst.stored().last + 1, m.dst.stored().last})
	default:
		return err
	}
}

// checkCopy returns nil if the store has this meta, and exactly these entries of the source.
func (m importer) checkCopy(meta []byte, entries span) error {
	stored, err := m.dst.stored(), errDiffers
	if bytes.Equal(meta, m.dst.log.Meta()) && (stored == entries || stored.isEmpty() && entries.isEmpty()) {
		err = m.each("verify", entries, m.compare)
	}
	if errors.Is(err, errDiffers) {
		return fmt.Errorf("nothing was copied: the directory has another store, or the node has run on it: %w", fs.ErrExist)
	}
	return err
}

// readKeys returns the meta of the new store.
func (m importer) readKeys() ([]byte, error) {
	meta := []byte(metaHead)
	numbers := append([]string{termKey, "LastVoteTerm"}, m.opts.Uint64Keys...)
	for _, key := range slices.Concat(numbers, []string{"LastVoteCand"}, m.opts.Keys) {
		value, err := m.src.Get([]byte(key))
		if slices.Contains(numbers, key) { // the order of its bytes depends on the store
			var n uint64
			n, err = m.src.GetUint64([]byte(key))
			value = uint64Bytes(n)
		}
		switch {
		case err == nil:
			meta = withKey(meta, []byte(key), value)
		case err.Error() != "not found": // raft knows an absent key by this text too
			return nil, fmt.Errorf("read key %q of the source: %w", key, err)
		}
	}
	return meta, nil
}

// scan finds the entries after the last gap of the source.
func (m importer) scan() (Imported, error) {
	first, errFirst := m.src.FirstIndex()
	last, errLast := m.src.LastIndex()
	if err := cmp.Or(errFirst, errLast); err != nil {
		return Imported{}, fmt.Errorf("read the indexes of the source: %w", err)
	}
	for index := last; index >= max(first, 1); index-- {
		_, err := m.read(index)
		if errors.Is(err, raft.ErrLogNotFound) && index < last {
			return Imported{First: index + 1, Last: last, Gap: true}, m.checkCovered(index)
		}
		if err != nil {
			return Imported{}, err
		}
		m.progress("scan", last-index+1, span{first, last})
	}
	return Imported{First: first, Last: last}, nil
}

// checkCovered returns nil if a snapshot has the entries up to index.
func (m importer) checkCovered(index uint64) error {
	snapshots, err := m.dst.listSnapshots()
	if err == nil && (len(snapshots) == 0 || snapshots[0].Index < index) {
		err = fmt.Errorf("%w: the source lacks entry %d, and no known snapshot covers it", ErrIndex, index)
	}
	return err
}

const twoStoresAdvice = "If the node has two stores, call hashiraft.Import with both in one struct"

// checkWhole notices a source that was only the LogStore or only the StableStore of its node.
func (m importer) checkWhole(meta []byte, entries span) error {
	snapshots, err := m.dst.listSnapshots()
	if err != nil {
		return err
	}
	var term uint64
	if _, value, _ := cutKey(meta, []byte(termKey)); value != nil {
		term = binary.BigEndian.Uint64(value)
	}
	if !entries.isEmpty() {
		e, err := m.read(entries.last)
		if err != nil {
			return err
		}
		if term < e.Term {
			return errLowTerm(term, fmt.Sprint("entry ", e.Index), e.Term)
		}
	}
	switch {
	case len(snapshots) > 0 && term < snapshots[0].Term:
		return errLowTerm(term, "snapshot "+snapshots[0].ID, snapshots[0].Term)
	case len(snapshots) == 0 && entries.isEmpty() && term > 0 && !m.opts.AcceptNoEntries:
		return fmt.Errorf("the source has term %d, but no entries and no known snapshot: does the node keep its entries in another store? %s. "+
			"If it has no entries, set ImportOptions.AcceptNoEntries, or pass -accept-no-entries to hashiraft-migrate", term, twoStoresAdvice)
	}
	return nil
}

func errLowTerm(term uint64, proof string, want uint64) error {
	return fmt.Errorf("%s has term %d, but the CurrentTerm of the source is %d: does the node keep its vote in another store? %s",
		proof, want, term, twoStoresAdvice)
}

// importBatch is about the size of one StoreLogs of an import, in bytes.
const importBatch = keptBatch / 2

func (m importer) copy(entries span) error {
	var batch []*raft.Log
	size := 0
	return m.each("copy", entries, func(e *raft.Log) error {
		batch = append(batch, e)
		if size += 32 + len(e.Data) + len(e.Extensions); size < importBatch && e.Index < entries.last {
			return nil
		}
		err := m.dst.StoreLogs(batch)
		batch, size = nil, 0
		return err
	})
}

func (m importer) compare(want *raft.Log) error {
	got, _, err := m.dst.read(want.Index)
	if err != nil {
		return fmt.Errorf("read entry %d of the copy: %w", want.Index, err)
	}
	if got.Term != want.Term || got.Type != want.Type || !got.AppendedAt.Equal(want.AppendedAt) ||
		!bytes.Equal(got.Data, want.Data) || !bytes.Equal(got.Extensions, want.Extensions) {
		return fmt.Errorf("entry %d of %w: is the node still running?", want.Index, errDiffers)
	}
	return nil
}

// each calls f with these entries of the source, in order.
func (m importer) each(step string, entries span, f func(*raft.Log) error) error {
	for index := entries.first; index <= entries.last; index++ {
		e, err := m.read(index)
		if err != nil {
			return err
		}
		if err := f(e); err != nil {
			return err
		}
		m.progress(step, index-entries.first+1, entries)
	}
	return nil
}

func (m importer) read(index uint64) (*raft.Log, error) {
	if err := m.ctx.Err(); err != nil {
		return nil, err
	}
	var e raft.Log
	if err := m.src.GetLog(index, &e); err != nil {
		return nil, fmt.Errorf("read entry %d of the source: %w", index, err)
	}
	if e.Index != index {
		return nil, fmt.Errorf("the source is damaged: its entry %d has the index %d", index, e.Index)
	}
	return &e, nil
}

func (m importer) progress(step string, done uint64, of span) {
	if m.opts.Progress != nil {
		m.opts.Progress(step, done, of.last-of.first+1)
	}
}
