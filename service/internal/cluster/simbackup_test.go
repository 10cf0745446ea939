package cluster_test

// A run with transactions may make backups in small pieces, and restore them at its end. What must hold:
//
//   - The restored server has no open transaction, and takes none of the old producers.
//   - It has each transaction whole or not at all, except in the partitions that it calls short. Its groups have the offsets of those.
//   - It has only committed transactions, and all that were acknowledged before the point began.

import (
	"bytes"
	"context"
	"io/fs"
	"maps"
	"slices"
	"time"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/backup"
	"github.com/tidemark/tidemark/service/internal/engine"
	"github.com/tidemark/tidemark/service/internal/entry"
	"github.com/tidemark/tidemark/wal/waltest"
)

// A vault is the store of the backups.
type vault struct {
	objects map[string][]byte
	points  []point
}

// A point is a run of the backup that has succeeded.
type point struct{ began, ended time.Time }

func (v *vault) Put(_ context.Context, name string, data []byte, _ string) (string, error) {
	v.objects[name] = bytes.Clone(data)
	return "", nil
}

func (v *vault) Get(_ context.Context, name string, _ int, dst []byte) ([]byte, string, error) {
	if v.objects[name] == nil {
		return dst, "", fs.ErrNotExist
	}
	return append(dst, v.objects[name]...), "", nil
}

func (v *vault) List(_ context.Context, _, after string) ([]string, error) {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(v.objects)), func(name string) bool { return name <= after }), nil
}

func (v *vault) Delete(_ context.Context, name string) error {
	delete(v.objects, name)
	return nil
}

// backUp makes points until the faults end. It gets each piece from any member.
func backUp(a *actor) {
	v := &a.ledger.vault
	v.objects = map[string][]byte{}
	w := backup.Writer{Store: v, Trust: true, Warn: func(text string) { a.logf("the backup says: %s", text) }}
	w.Read = func(_ context.Context, req *pb.ReadBackupRequest) (*pb.BackupPiece, error) {
		a.sleep(a.about(oneOf(a.sim, time.Millisecond, a.plan.think/2)))
		var piece *pb.BackupPiece
		_, err := a.ask(a.anyProcess(), func(ctx context.Context, e *engine.Engine) (err error) {
			piece, err = e.ReadBackup(ctx, req)
			return err
		})
		if err != nil {
			return nil, err
		}
		cursor, _ := backup.DecodeCursor(piece.Cursor)
		a.logf("the backup gets %v", cursor)
		return piece, nil
	}
	for a.sleep(a.about(a.plan.think)); !a.calm; a.sleep(a.about(a.plan.think)) {
		w.Full = a.oneIn(10)
		began := time.Now()
		_, err := w.Run(context.Background())
		if a.logf("the backup ends: %v", err); err == nil {
			v.points = append(v.points, point{began, time.Now()})
		}
	}
}

// restore restores the last point, or a time after the first one.
func (a *actor) restore() {
	points := a.ledger.vault.points
	if len(points) == 0 || a.wasForced() {
		return
	}
	options, chosen := engine.RestoreOptions{Dir: simDir}, points[len(points)-1]
	if a.oneIn(2) {
		chosen = oneOf(a.sim, points...)
		options.At = chosen.ended.Add(10*time.Millisecond + a.about(oneOf(a.sim, 0, a.plan.think)))
		a.counts["restores to a time"]++
	}
	if a.plan.encrypts {
		options.Codec = a.newCodec()
	}
	d := waltest.New(512)
	options.Disk = &engine.Disk{Files: d, Logs: d.FS()}
	result, err := engine.Restore(context.Background(), &a.ledger.vault, options)
	a.note("restores", options.At.Sub(a.began), result, err)
	a.check(err == nil, "restore fails: %v", err)
	e, err := engine.Open(engine.Options{Dir: simDir, Disk: options.Disk, Codec: options.Codec, Reserve: -1, MaintainEvery: time.Hour, CompactionShare: 1})
	a.check(err == nil, "restore fails: Open: %v", err)
	defer e.Close()
	a.check(len(engine.TransactionsOf(e).All()) == 0, "not fenced: the restored server has transactional ids")
	if a.plan.compacts && a.oneIn(2) {
		a.must(e.CompactLog(context.Background(), mainLog))
	}
	a.checkRestored(e, result, chosen)
}

func (a *actor) checkRestored(e *engine.Engine, result engine.Restored, p point) {
	const where = "the restored server"
	due := map[*transaction]bool{} // must be whole
	for _, t := range a.ledger.transactions {
		due[t] = !t.ackedAt.IsZero() && t.ackedAt.Before(p.began)
	}
	var whole []restoredPartition
	for n := range a.plan.partitions {
		r := a.readRestored(e, stream{mainLog, n})
		isShort := slices.ContainsFunc(result.Short, func(s engine.ShortPartition) bool { return s.Partition == n })
		for _, offset := range r.offsets {
			if t := r.records[offset].batch.transaction; t != nil {
				a.witness(t, true, "a reader on", where)
				due[t] = due[t] || !isShort
			}
		}
		if isShort {
			a.counts["short partitions"]++
		} else {
			whole = append(whole, r)
		}
	}
	for _, id := range a.ledger.transactionalIDs {
		got := a.offsetsOn(e, id, where)
		for _, t := range a.ledger.transactions[:got] { // an id commits in the order of the numbers
			due[t] = due[t] || t.of == id && t.committed
		}
		a.checkOffsetsMatch(id, got, func(t *transaction) bool { return due[t] }, where)
	}
	for _, r := range whole {
		a.checkWhole(r, due)
	}
	for _, t := range a.ledger.transactions {
		if due[t] {
			a.counts["transactions restored"]++
		}
	}
}

// A restoredPartition is what a committed reader gets there.
type restoredPartition struct {
	stream
	*history // of the cluster

	start, next uint64   // next follows the last record, also an aborted one
	offsets     []uint64 // of the committed records
}

func (a *actor) readRestored(e *engine.Engine, id stream) restoredPartition {
	log, err := e.Log(id.log)
	a.must(err)
	partition, err := log.Partition(id.partition)
	a.must(err)
	bounds, err := partition.Bounds()
	a.must(err)
	a.check(bounds.Unstable == 0, "hanging transaction: the restored %v has %+v", id, bounds)
	cursor, err := partition.Cursor(bounds.Start)
	a.must(err)
	defer cursor.Close()

	r := restoredPartition{stream: id, history: a.ledger.newest().history(id), start: bounds.Start}
	committed := engine.Committed(cursor)
	for batch, err := range committed.Entries() {
		a.must(err)
		_, aborted := committed.Aborted()
		a.logf("the restored %v has %+v, aborted=%t", id, batch.Header, aborted)
		switch {
		case batch.Kind == entry.KindMarker || batch.IsGap():
		case aborted:
			r.next = batch.Next()
			if r.outcomes[batch.Transaction] {
				a.counts["commits undone by a restore"]++
			}
		default: // a compacted batch may cover later offsets than its records
			for record, err := range entry.RecordsFrom(batch, cursor.Offset()) {
				a.must(err)
				isSame := record.Offset < r.end() && bytes.Equal(record.Value, r.records[record.Offset].record().Value)
				a.check(isSame, "two values: the restored %v has %.20q at offset %d", id, record.Value, record.Offset)
				r.offsets = append(r.offsets, record.Offset)
				r.next = record.Offset + 1
			}
		}
		cursor.Advance(batch.Next())
	}
	a.check(cursor.Offset() == bounds.HighWatermark, "read ends early: the restored %v at offset %d, with %+v", id, cursor.Offset(), bounds)
	return r
}

// checkWhole looks for the records of some transactions, and for those outside transactions. Compaction may have replaced them.
func (a *actor) checkWhole(r restoredPartition, due map[*transaction]bool) {
	for offset := r.start; offset < r.end(); offset++ {
		f := r.records[offset]
		t := f.batch.transaction
		isDue := due[t] || t == nil && !f.isMarker() && offset < r.next
		stands := func(at uint64) bool {
			return at == offset || a.plan.compacts && at > offset && bytes.Equal(r.records[at].record().Key, f.record().Key)
		}
		a.check(!isDue || slices.ContainsFunc(r.offsets, stands), "torn restore: %v lacks offset %d, of %v", r.stream, offset, t)
	}
}
