package oracle

import (
	"context"
	"fmt"
	"math/rand/v2"
	"strings"

	"github.com/tidemark/tidemark/wal"
)

// Kind is a kind of operation. Each one is atomic, also in a crash.
type Kind string

// The kinds have the names of the methods of wal.Log. SetMeta is an AppendBatch with only a meta.
const (
	Append           Kind = "Append"
	AppendAsync      Kind = "AppendAsync"
	AppendAt         Kind = "AppendAt"
	AppendContext    Kind = "AppendContext"
	AppendBatch      Kind = "AppendBatch"
	AppendBatchAsync Kind = "AppendBatchAsync"
	SetMeta          Kind = "SetMeta"
	Sync             Kind = "Sync"
	Rotate           Kind = "Rotate"
	TruncateBack     Kind = "TruncateBack"
	TruncateFront    Kind = "TruncateFront"
	TruncateSaved    Kind = "TruncateSaved"
	Reset            Kind = "Reset"
	Reclaim          Kind = "Reclaim"
)

// These kinds append one record, and choose how long they wait for it.
const (
	AppendAndWaitWritten Kind = "AppendAndWaitWritten"
	AppendAndWait        Kind = "AppendAndWait"
	AppendAndSync        Kind = "AppendAndSync"
)

// MixedWaits has a kind for each way to wait for a record, and one that waits for nothing.
var MixedWaits = []Kind{Append, AppendAndWait, AppendAndWaitWritten, AppendAndSync, AppendAsync}

// definition is all that the tests know of a kind.
type definition struct {
	kind    Kind
	returns returns
	drops   side                                    // at Op.LSN
	draw    func(*rand.Rand, View) Op               // arguments that a log with these contents accepts; nil: it has none
	call    func(*wal.Log, Op) (wal.Pending, error) // see Op.Call
}

// returns says when a call that succeeds returns.
type returns uint8

const (
	whenDurable  returns = iota // with all earlier operations
	byPolicy                    // an append: when durable under SyncAlways, otherwise when the operating system has it
	whenAccepted                // an append: its Pending has the outcome
	whenSynced                  // an append: when durable, under any policy
)

var definitions = []definition{
	{kind: Append, returns: byPolicy, draw: drawRecord, call: func(l *wal.Log, o Op) (wal.Pending, error) {
		return o.placed(l.Append([]byte(o.Data[0])))
	}},
	{kind: AppendAsync, returns: whenAccepted, draw: drawRecord, call: func(l *wal.Log, o Op) (wal.Pending, error) {
		return l.AppendAsync([]byte(o.Data[0]))
	}},
	{kind: AppendAt, returns: whenAccepted, draw: drawNextRecord, call: func(l *wal.Log, o Op) (wal.Pending, error) {
		return l.AppendAt(o.First, []byte(o.Data[0]))
	}},
	{kind: AppendContext, returns: whenAccepted, draw: drawNextRecord, call: func(l *wal.Log, o Op) (wal.Pending, error) {
		record := []byte(o.Data[0])
		return l.AppendContext(context.Background(), o.First, record[:len(record)/3], nil, record[len(record)/3:])
	}},
	{kind: AppendBatch, returns: byPolicy, draw: drawRecords, call: appendBatch},
	{kind: AppendBatchAsync, returns: whenAccepted, draw: drawReplacement, call: func(l *wal.Log, o Op) (wal.Pending, error) {
		return l.AppendBatchAsync(o.batch())
	}},
	{kind: SetMeta, returns: byPolicy, draw: drawMeta, call: appendBatch},
	{kind: Sync, call: func(l *wal.Log, _ Op) (wal.Pending, error) {
		return wal.Pending{}, l.Sync()
	}},
	{kind: Rotate, call: func(l *wal.Log, _ Op) (wal.Pending, error) {
		return wal.Pending{}, l.Rotate()
	}},
	{kind: TruncateBack, drops: back, draw: drawBack, call: func(l *wal.Log, o Op) (wal.Pending, error) {
		return wal.Pending{}, l.TruncateBack(o.LSN)
	}},
	{kind: Reset, drops: everything, draw: drawReset, call: func(l *wal.Log, o Op) (wal.Pending, error) {
		return wal.Pending{}, l.Reset(o.LSN)
	}},
	{kind: TruncateFront, drops: front, draw: drawFront, call: func(l *wal.Log, o Op) (wal.Pending, error) {
		return wal.Pending{}, l.TruncateFront(o.LSN)
	}},
	{kind: Reclaim, call: func(l *wal.Log, _ Op) (wal.Pending, error) {
		return wal.Pending{}, l.Reclaim(context.Background())
	}},
	{kind: AppendAndWaitWritten, returns: byPolicy, draw: drawRecord, call: appendAnd(wal.Pending.WaitWritten)},
	{kind: AppendAndWait, returns: whenSynced, draw: drawRecord, call: appendAnd(wal.Pending.Wait)},
	{kind: AppendAndSync, returns: whenSynced, draw: drawRecord, call: appendAndSync},
	{kind: TruncateSaved, drops: front, draw: drawFront, call: func(l *wal.Log, o Op) (wal.Pending, error) { // see saved.go
		return wal.Pending{}, l.TruncateSaved(o.LSN)
	}},
}

// appendAnd returns a call that appends a record and waits. A caller never leads if its context can end. Half of them have such
// a context: those with an odd LSN.
func appendAnd(wait func(wal.Pending, context.Context) error) func(*wal.Log, Op) (wal.Pending, error) {
	return func(l *wal.Log, o Op) (wal.Pending, error) {
		p, err := l.AppendAsync([]byte(o.Data[0]))
		if err != nil {
			return p, err
		}
		if p.First%2 == 0 {
			return p, wait(p, context.Background())
		}
		ctx, cancel := context.WithCancel(context.Background())
		defer cancel()
		return p, wait(p, ctx)
	}
}

func appendAndSync(l *wal.Log, o Op) (wal.Pending, error) {
	p, err := appendAnd(wal.Pending.WaitWritten)(l, o)
	if err != nil || l.Sync() == nil {
		return p, err
	}
	return p, p.Wait(context.Background()) // the error of Sync may be that of another append
}

func appendBatch(l *wal.Log, o Op) (wal.Pending, error) { return o.placed(l.AppendBatch(o.batch())) }

// Kinds returns all kinds, always in the same order.
func Kinds() (kinds []Kind) {
	for _, d := range definitions {
		kinds = append(kinds, d.kind)
	}
	return kinds
}

// definition returns the zero definition for a call that is no operation, such as Close.
func (k Kind) definition() definition {
	for _, d := range definitions {
		if d.kind == k {
			return d
		}
	}
	return definition{}
}

// promise returns the outcome of an operation whose call has succeeded under that policy.
func (k Kind) promise(policy wal.SyncPolicy) outcome {
	switch k.definition().returns {
	case whenAccepted:
		return open
	case byPolicy:
		return promiseOf(policy)
	}
	return durable
}

// Draw returns an operation of that kind which a log with the contents v accepts. A kind that the
// caller has defined, such as a call of a queue, gets no arguments.
func Draw(random *rand.Rand, kind Kind, v View) (o Op) {
	if draw := kind.definition().draw; draw != nil {
		o = draw(random, v)
	}
	o.Kind = kind
	return o
}

func drawRecord(random *rand.Rand, _ View) Op {
	return Op{Data: []string{drawData(random, 1<<random.IntN(5))}}
}

func drawNextRecord(random *rand.Rand, v View) Op {
	return Op{Data: drawRecord(random, v).Data, First: v.Last() + 1}
}

func drawRecords(random *rand.Rand, v View) (o Op) {
	for range 1 + random.IntN(3) {
		o.Data = append(o.Data, drawRecord(random, v).Data...)
	}
	return o
}

func drawMeta(random *rand.Rand, _ View) Op { return Op{}.WithMeta(drawData(random, 1)) }

// drawReplacement returns a batch that replaces the newest records and the meta.
func drawReplacement(random *rand.Rand, v View) Op {
	return drawRecords(random, v).WithMeta(drawData(random, 1)).WithTruncateBack(drawBack(random, v).LSN)
}

// drawFront drops all records half of the time.
func drawFront(random *rand.Rand, v View) Op {
	return Op{LSN: min(v.First+upTo(random, 2*uint64(len(v.Records))), v.Last()+1)}
}

func drawBack(random *rand.Rand, v View) Op {
	return Op{LSN: v.Last() - upTo(random, min(uint64(len(v.Records)), 4))}
}

func drawReset(random *rand.Rand, v View) Op { return Op{LSN: 1 + upTo(random, uint64(v.Last())+5)} }

func upTo(random *rand.Rand, most uint64) wal.LSN { return wal.LSN(random.Uint64N(most + 1)) }

// drawData returns so many words of 64 bytes. Half of each is a run, which a codec can compress.
func drawData(random *rand.Rand, words int) string {
	return strings.Repeat(fmt.Sprintf("%016x%-48x", random.Uint64(), random.Uint64()), words)
}
