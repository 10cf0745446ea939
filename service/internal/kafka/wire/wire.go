// Package wire has the words of Kafka's protocol that all parts of the listener share: answers, error codes, limits,
// and the names of brokers and partitions. It knows neither callers nor the engine.
package wire

import "github.com/twmb/franz-go/pkg/kmsg"

// The limits that both a connection and the subjects know, in bytes.
const (
	MaxProduce  = 100 << 20 // of a request. It is Kafka's socket.request.max.bytes; franz-go and sarama rely on it
	MaxFetch    = 4 << 20   // of the batches in an answer, unless the first batch is larger
	SmallAnswer = 16 << 10  // of an answer that leaves even if the budget is used up
)

// Places in the header of a batch: see package entry.
const (
	AtLength      = 8
	AtLeaderEpoch = 12
	AtProducer    = 43
	AtEpoch       = 51
	AtSequence    = 53
)

// ReadCommitted is the isolation level of a consumer that skips aborted transactions, and waits for open ones.
const ReadCommitted = 1

// Answer is the outcome of a request. With the zero value, the client gets nothing.
type Answer struct {
	Response kmsg.Response

	// Batches has the records of a Fetch, or is nil. Response points into it. The connection recycles it.
	Batches *Buffer

	// If Bare is set, the client gets Token instead of Response, in a frame without a header.
	Bare  bool
	Token []byte

	// HangUp is the reason to end the connection, or nil. The client still gets this answer.
	HangUp error
}
