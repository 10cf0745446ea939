package store

import (
	"cmp"
	"errors"
	"slices"

	"github.com/tidemark/tidemark/wal"
)

// recordOverhead is about what a record takes beside its key and value, in bytes.
const recordOverhead = 32

// space says how much of the disk a write may take.
type space int

const (
	freeSpace space = iota // it leaves wal.Options.KeepFree
	keptSpace              // it may take that too, since it helps to free space
)

// syncing says when a write becomes durable.
type syncing int

const (
	atOnce syncing = iota // with all earlier writes
	later                 // with the next write that syncs at once
)

// write appends the pending changes and cs in one step, with at most one sync. After an error the content is as before.
func (s *Store) write(cs changes, may space, when syncing) error {
	var records []record
	if len(s.pending.byKey)+len(cs.byKey) > 0 || s.indexIsAhead && s.firstHidden() == nil {
		records = s.recordsFor(cs)
	} else if when == later || len(s.unsynced.byKey) == 0 {
		return nil
	}
	err := s.append(records, may)
	if err == nil && when == atOnce && !s.opts.SyncAll {
		err = s.log.Sync()
	}
	if err != nil {
		if s.err == nil || !errors.Is(err, wal.ErrClosed) { // else s.err says why it is closed
			s.err = err
		}
		return s.err
	}
	if may == freeSpace || !errors.Is(s.err, wal.ErrNoSpace) {
		s.err = nil
	}

	for _, r := range records {
		written := int64(r.size()) + recordOverhead
		before := s.index.size
		s.index.apply(r)
		s.untilReclaim -= written - int64(s.index.size-before)
		s.untilSnapshot -= written
		if r.kind == snapshotRecord {
			s.untilSnapshot = s.snapshotInterval(r)
		}
	}
	if when == atOnce {
		s.unsynced = changes{}
	} else {
		s.noteUnsynced(records)
	}
	s.pending = changes{}
	s.indexIsAhead = false
	return nil
}

// noteUnsynced keeps a copy of each change, since a failed sync may take its record.
func (s *Store) noteUnsynced(records []record) {
	for _, r := range records {
		if r.kind != snapshotRecord {
			s.unsynced.put(r.key, change{value: slices.Clone(r.value)})
		}
	}
}

// snapshotInterval bounds the replay of Open, and keeps snapshots below a fifth of the log.
func (s *Store) snapshotInterval(last record) int64 {
	return max(s.opts.SegmentSize/32, 4*int64(last.size()))
}

// recordsFor returns a snapshot if one is due, and then the changes, with their stamps.
func (s *Store) recordsFor(cs changes) []record {
	records := make([]record, 0, len(s.pending.byKey)+len(cs.byKey)+1)
	for key, c := range s.pending.byKey {
		if _, newer := cs.byKey[key]; !newer {
			records = append(records, c.record(key))
		}
	}
	for key, c := range cs.byKey {
		records = append(records, c.record(key))
	}
	slices.SortFunc(records, func(a, b record) int { return compareKeys(a.key, b.key) })
	if (s.untilSnapshot <= 0 || s.indexIsAhead) && s.firstHidden() == nil {
		records = slices.Insert(records, 0, record{kind: snapshotRecord, value: encodeIndex(s.index)})
	}

	end := s.index.end
	for i, r := range records {
		if n, ok := Number(r.key); ok && r.kind == valueRecord && n >= end.key {
			records[i].kind = itemRecord
			end.key = n + 1
			end.total += r.size()
		}
		end.lsn++
		records[i].after = end
	}
	return records
}

// compareKeys is an order in which numbered keys ascend.
func compareKeys(a, b string) int { return cmp.Or(cmp.Compare(len(a), len(b)), cmp.Compare(a, b)) }

func (c change) record(key string) record {
	if c.value == nil {
		return record{kind: deleteRecord, replaced: c.replaced, key: key}
	}
	return record{kind: valueRecord, replaced: c.replaced, key: key, value: c.value}
}

func (s *Store) append(records []record, may space) error {
	if len(records) == 0 {
		return nil
	}
	next := s.index.end.lsn
	s.batch.Reset()
	s.batch.SetFirst(next)
	if may == keptSpace {
		s.batch.UseKeptSpace()
	}
	if records[0].kind == snapshotRecord {
		s.batch.SetMeta(encodeMeta(next))
	} else if s.log.Meta() == nil { // walctl knows the log by its meta
		s.batch.SetMeta(encodeMeta(0))
	}
	head := make([]byte, 0, 128)
	for _, r := range records {
		head = r.appendHead(head[:0])
		data := s.batch.Extend(len(head) + len(r.value))
		copy(data, head)
		copy(data[len(head):], r.value)
	}
	_, err := s.log.AppendBatch(&s.batch)
	if s.batch.Size() > maxUnsynced {
		s.batch = wal.Batch{}
	}
	return err
}
