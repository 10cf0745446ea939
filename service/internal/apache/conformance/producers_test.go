package conformance

import (
	"encoding/binary"
	"hash/crc32"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// Each server chooses its own producer ids. In a scene about transactions, the generators know only aliases for them.

// The places of fields in a batch.
const (
	atLength   = 8
	atChecksum = 17
	atChecked  = 21 // the first byte that the checksum covers
	atProducer = 43
	headerSize = 61
)

// ownProducer returns the server's id for an alias. Any other number stays.
func (s *side) ownProducer(alias int64) int64 {
	if n := alias - firstAlias; n >= 0 && n < int64(len(s.producers)) {
		return s.producers[n]
	}
	return alias
}

// producerAlias returns the alias of an id that the server has chosen.
func (s *side) producerAlias(id int64) int64 {
	if n := slices.Index(s.producers, id); n >= 0 {
		return firstAlias + int64(n)
	}
	return id
}

// noteProducer gives an alias to the id in an answer, if it is new. Only these two APIs hand out ids.
func (s *side) noteProducer(resp kmsg.Response) {
	id := int64(-1)
	switch resp := resp.(type) {
	case *kmsg.InitProducerIDResponse:
		id = resp.ProducerID
	case *kmsg.EndTxnResponse:
		id = resp.ProducerID
	}
	if s.mapsProducers && id >= 0 && hasCode(resp, 0) && !slices.Contains(s.producers, id) {
		s.producers = append(s.producers, id)
	}
}

// withProducers returns a copy of batches with other producer ids. A wrong checksum stays wrong.
func withProducers(batches []byte, replace func(int64) int64) []byte {
	batches = slices.Clone(batches)
	for rest := batches; len(rest) >= headerSize; {
		size := atLength + 4 + int(binary.BigEndian.Uint32(rest[atLength:]))
		if size < headerSize || size > len(rest) {
			break
		}
		b := rest[:size]
		damage := binary.BigEndian.Uint32(b[atChecksum:]) ^ crc32.Checksum(b[atChecked:], castagnoli)
		binary.BigEndian.PutUint64(b[atProducer:], uint64(replace(int64(binary.BigEndian.Uint64(b[atProducer:])))))
		binary.BigEndian.PutUint32(b[atChecksum:], damage^crc32.Checksum(b[atChecked:], castagnoli))
		rest = rest[size:]
	}
	return batches
}

// dropIdleAborts drops the aborted transactions that have no batch in the answer. Kafka lists some that begin after its
// last batch, and no client acts on them.
func dropIdleAborts(resp kmsg.Response) {
	fetched, ok := resp.(*kmsg.FetchResponse)
	if !ok {
		return
	}
	for _, t := range fetched.Topics {
		for i := range t.Partitions {
			p := &t.Partitions[i]
			if len(p.AbortedTransactions) == 0 {
				continue
			}
			batches := parseBatches(p.RecordBatches)
			p.AbortedTransactions = slices.DeleteFunc(p.AbortedTransactions, func(a kmsg.FetchResponseTopicPartitionAbortedTransaction) bool {
				return !slices.ContainsFunc(batches, func(b batch) bool { return b.ProducerID == a.ProducerID && b.FirstOffset >= a.FirstOffset })
			})
		}
	}
}
