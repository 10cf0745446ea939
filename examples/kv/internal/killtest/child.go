package killtest

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"sync"
	"sync/atomic"

	"github.com/tidemark/tidemark/examples/kv/internal/engine"
	"github.com/tidemark/tidemark/wal"
)

// This file is the child process of the command crash. It loads the input until the
// parent kills it.
//
// In each round the child starts at another file of the input. Writer w of n puts the
// lines w, w+n, w+2n and so on, and waits for each put. So at most n puts are under
// way. Four neighbouring lines share a key. Four writers put them at about the same
// time, so the order of the log decides which value the key gets. The value names its
// writer.

// work is the input of one round. The parent computes the same puts from it, to check the
// store.
type work struct {
	in      *input
	start   int // first line in the input
	lines   int // at most so many from start on; 0: all
	round   int
	writers int
}

// linesPerKey is how many neighbouring lines share a key.
const linesPerKey = 4

// op returns put number seq, from 0, of a writer, or false if the writer has no more.
func (w *work) op(writer, seq int) (engine.Op, bool, error) {
	i := seq*w.writers + writer
	if w.lines > 0 && i >= w.lines {
		return engine.Op{}, false, nil
	}
	l, ok, err := w.in.line(w.start + i)
	if !ok || err != nil {
		return engine.Op{}, false, err
	}
	key := fmt.Sprintf("%s:%07d", l.file, l.number/linesPerKey*linesPerKey)
	return engine.Op{Kind: engine.Put, Key: key, Value: fmt.Sprintf("%d.%d.%d %s", w.round, writer, seq, l.text)}, true, nil
}

// ack is the report that a put has returned. The child writes it to its standard output in one
// call, so that the parent never reads a part of it.
type ack struct {
	writer, seq int
	lsn         wal.LSN
}

const (
	ackSize = 16

	// These values of ack.writer mark other reports. In that of ackDone, lsn is the last one of
	// the store. The digest of its state follows.
	ackDone          = 1<<31 - 1 // everything is loaded, and the store is closed
	ackSnapshot      = 1<<31 - 2 // a snapshot begins
	ackSnapshotEnded = 1<<31 - 3 // the snapshot is durable, and the log is truncated
)

var le = binary.LittleEndian

func appendAck(dst []byte, a ack) []byte {
	dst = le.AppendUint32(dst, uint32(a.writer))
	dst = le.AppendUint32(dst, uint32(a.seq))
	return le.AppendUint64(dst, uint64(a.lsn))
}

func parseAck(b []byte) ack {
	return ack{writer: int(le.Uint32(b)), seq: int(le.Uint32(b[4:])), lsn: wal.LSN(le.Uint64(b[8:]))}
}

// loader is the child process.
type loader struct {
	work
	store engine.Store
	every int       // puts from one snapshot to the next
	acks  io.Writer // not buffered: a kill must not lose reports

	puts  atomic.Int64
	due   chan struct{} // asks for a snapshot
	halt  chan struct{} // closed after the first error
	first sync.Once
	err   error
}

// ChildCommand is the command of kv with which Run starts its child.
const ChildCommand = "crash-child"

// Child loads input into the store in dir, and reports to its standard output.
func Child(dir string, args []string, stderr io.Writer) (err error) {
	flags := flag.NewFlagSet(ChildCommand, flag.ContinueOnError)
	flags.SetOutput(stderr)
	l := &loader{acks: os.Stdout, due: make(chan struct{}, 1), halt: make(chan struct{})}
	flags.IntVar(&l.round, "round", 0, "")
	flags.IntVar(&l.writers, "writers", 1, "")
	flags.IntVar(&l.lines, "lines", 0, "")
	flags.IntVar(&l.every, "snapshot", 1, "")
	from := flags.Int("from", 0, "")
	if err := flags.Parse(args); err != nil {
		return err
	}
	l.in, err = findInput(flags.Args())
	if err != nil {
		return err
	}
	l.in.files = l.in.files[*from:]
	l.store, err = openStore(dir, wal.Options{})
	if err != nil {
		return err
	}
	loadErr := l.load()
	state, err := stateOf(l.store)
	err = cmp.Or(loadErr, err, l.store.Close())
	if err == nil {
		done := appendAck(nil, ack{writer: ackDone, lsn: state.last})
		_, err = l.acks.Write(append(done, state.digest[:]...))
	}
	return err
}

// load runs the writers, and makes snapshots meanwhile.
func (l *loader) load() error {
	var writers, snapshots sync.WaitGroup
	snapshots.Go(func() {
		for range l.due {
			l.reportSnapshot(ackSnapshot)
			if err := l.store.Save(context.Background()); err != nil {
				l.fail(fmt.Errorf("snapshot: %w", err))
				return
			}
			l.reportSnapshot(ackSnapshotEnded)
		}
	})
	for w := range l.writers {
		writers.Go(func() {
			if err := l.write(w); err != nil {
				l.fail(fmt.Errorf("writer %d: %w", w, err))
			}
		})
	}
	writers.Wait()
	close(l.due)
	snapshots.Wait()
	return l.err
}

// reportSnapshot reports a snapshot, so that the parent can kill the child while it is made.
func (l *loader) reportSnapshot(mark int) {
	if _, err := l.acks.Write(appendAck(nil, ack{writer: mark})); err != nil {
		l.fail(fmt.Errorf("reporting a snapshot: %w", err))
	}
}

// fail keeps the first error and stops all writers.
func (l *loader) fail(err error) {
	l.first.Do(func() {
		l.err = err
		close(l.halt)
	})
}

// write makes the puts of writer w.
func (l *loader) write(w int) error {
	var buf []byte
	for seq := 0; ; seq++ {
		o, ok, err := l.op(w, seq)
		if !ok || err != nil {
			return err
		}
		lsn, err := l.store.Put(context.Background(), o.Key, o.Value)
		if err != nil {
			return err
		}
		buf = appendAck(buf[:0], ack{writer: w, seq: seq, lsn: lsn})
		if _, err := l.acks.Write(buf); err != nil {
			return errors.Join(errors.New("acknowledging"), err)
		}
		if l.puts.Add(1)%int64(l.every) == 0 {
			select {
			case l.due <- struct{}{}:
			default: // a snapshot is being made
			}
		}
		select {
		case <-l.halt:
			return nil
		default:
		}
	}
}
