// Package oracle has the operations of a log, and the judge of what may be left after them.
//
// An [Op] changes a [View], the contents of a log. A [History] has the view after each operation, and knows
// which of them the log has promised to keep. Its [Bounds] say whether a crash or a failed call can have
// left a given view. A [Queue] is the judge for package queue.
package oracle

import (
	"fmt"
	"iter"
	"math/rand/v2"
	"strings"

	"github.com/tidemark/tidemark/wal"
)

// Kind is a kind of operation.
type Kind string

// The kinds. Each one is atomic, also in a crash.
const (
	Append        Kind = "append"
	SetMeta       Kind = "meta"
	TruncateFront Kind = "front"
	TruncateBack  Kind = "back"
	Reset         Kind = "reset"
)

// Op is an operation of a log or a stream.
type Op struct {
	Kind Kind
	Data []string // the records of an Append, or the one meta
	LSN  wal.LSN  // the argument of a truncation
}

func (o Op) String() string { return fmt.Sprintf("%s %d %.12q", o.Kind, o.LSN, o.Data) }

// Apply returns v after o.
func (o Op) Apply(v View) View {
	switch o.Kind {
	case Append:
		return v.Append(o.Data...)
	case SetMeta:
		return v.WithMeta(o.Data[0])
	case TruncateFront:
		return v.TruncateFront(o.LSN)
	case TruncateBack:
		return v.TruncateBack(o.LSN)
	}
	return v.Reset(o.LSN)
}

// Draw returns an operation of that kind which a log with the contents v accepts.
func Draw(random *rand.Rand, kind Kind, v View) Op {
	upTo := func(n int) wal.LSN { return wal.LSN(random.IntN(n + 1)) }
	o := Op{Kind: kind}
	switch kind {
	case Append:
		for range 1 + random.IntN(3) {
			o.Data = append(o.Data, drawData(random, 1<<random.IntN(5)))
		}
	case SetMeta:
		o.Data = []string{drawData(random, 1)}
	case TruncateFront:
		o.LSN = min(v.First+upTo(2*len(v.Records)), v.Last()+1) // half of them drop all records
	case TruncateBack:
		o.LSN = v.Last() - upTo(min(len(v.Records), 4))
	case Reset:
		o.LSN = 1 + upTo(int(v.Last())+5)
	}
	return o
}

// drawData returns so many words of 64 bytes. Half of each is a run, which a codec can compress.
func drawData(random *rand.Rand, words int) string {
	return strings.Repeat(fmt.Sprintf("%016x%-48x", random.Uint64(), random.Uint64()), words)
}

// Log is what a wal.Log and a stream have in common.
type Log interface {
	Bounds() (first, last wal.LSN)
	Meta() []byte
	Records(from wal.LSN) iter.Seq2[wal.Record, error]
	TruncateFront(first wal.LSN) error
	TruncateBack(last wal.LSN) error
	Reset(next wal.LSN) error
}

// Batch is what a wal.Batch and a part of a batch of streams have in common.
type Batch interface {
	Add(data []byte)
	SetMeta(meta []byte)
}

// Do makes o on log. Records and metas go into the empty batch b, which commit appends.
func (o Op) Do(log Log, b Batch, commit func() error) error {
	switch o.Kind {
	case Append:
		for _, record := range o.Data {
			b.Add([]byte(record))
		}
		return commit()
	case SetMeta:
		b.SetMeta([]byte(o.Data[0]))
		return commit()
	case TruncateFront:
		return log.TruncateFront(o.LSN)
	case TruncateBack:
		return log.TruncateBack(o.LSN)
	}
	return log.Reset(o.LSN)
}

// Read returns the contents of log.
func Read(log Log) (View, error) {
	first, _ := log.Bounds()
	meta := log.Meta()
	v := View{First: first, Meta: string(meta), HasMeta: meta != nil}
	for r, err := range log.Records(first) {
		if err != nil {
			return v, err
		}
		v.Records = append(v.Records, string(r.Data))
	}
	return v, nil
}
