package server

import (
	"context"
	"crypto/sha256"
	"fmt"

	"google.golang.org/protobuf/encoding/protodelim"

	"github.com/tidemark/tidemark/service/internal/engine"
	"github.com/tidemark/tidemark/service/internal/entry"
	"github.com/tidemark/tidemark/service/reason"
)

// A repetition is an append with the producer, the sequence and the count of a batch in the log. The partition
// remembers no more than that, so the server reads the original, and compares the records.
type repetition struct {
	call      *call
	log       *engine.Log
	partition engine.Partition
	sequence  uint32
	original  engine.Result

	digest digest // of the repeated records, which the server need not keep
	err    error  // if there is no digest
}

type digest [sha256.Size]byte

func newRepetition(c *call, log *engine.Log, p engine.Partition, sequence uint32, b entry.Batch, original engine.Result) *repetition {
	r := &repetition{call: c, log: log, partition: p, sequence: sequence, original: original}
	e := entry.Entry{Payload: b.Payload, Header: entry.Header{
		Kind: entry.KindRecords, Codec: b.Codec, Compression: b.Compression, Count: b.Count, Time: original.Time,
	}}
	if err := c.in.Borrow(c.ctx, entry.ExpansionCost(e), func() { r.digest, r.err = digestOf(e) }); err != nil {
		r.err = err
	}
	return r
}

// check returns an error unless the original has the same records. Call it once the original is durable.
// If the log no longer has the whole original, the sequence alone decides.
func (r *repetition) check() error {
	same, err := search(r.call, r.log, r.compare)
	switch why := reason.Of(err); {
	case why == reason.Trimmed || why == reason.Corrupt:
		return nil
	case err != nil: // any other reason would say that the records are not in the log
		return reason.New(reason.UnknownOutcome, "log %s: compare a repeated append with offset %d: %v", r.log.Name, r.original.Base, err)
	case !same:
		return reason.New(reason.Invalid, "log %s: the producer has used sequence %d for other records, at offset %d: "+
			"send these with the next sequence, or with a new producer id", r.log.Name, r.sequence, r.original.Base)
	}
	return nil
}

func (r *repetition) compare() (same bool, err error) {
	if r.err != nil {
		return false, r.err
	}
	cursor, err := r.partition.Cursor(r.original.Base)
	if err != nil {
		return false, err
	}
	defer cursor.Close()
	for e, err := range cursor.Entries() {
		if err != nil || e.Compacted {
			return true, err
		}
		var stored digest
		r.call.out.Borrow(context.Background(), entry.ExpansionCost(e), func() { stored, err = digestOf(e) })
		return stored == r.digest, err
	}
	return false, fmt.Errorf("offset %d is not durable", r.original.Base)
}

// digestOf covers the timestamps, keys, values and headers of a batch. Its compression does not count.
func digestOf(e entry.Entry) (digest, error) {
	hash := sha256.New()
	for record, err := range entry.Records(e) {
		if err != nil {
			return digest{}, err
		}
		record.Offset = 0
		if _, err := protodelim.MarshalTo(hash, record); err != nil {
			return digest{}, err
		}
	}
	return digest(hash.Sum(nil)), nil
}
