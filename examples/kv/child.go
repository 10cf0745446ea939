package main

import (
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"sync"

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
func (w *work) op(writer, seq int) (op, bool, error) {
	i := seq*w.writers + writer
	if w.lines > 0 && i >= w.lines {
		return op{}, false, nil
	}
	l, ok, err := w.in.line(w.start + i)
	if !ok || err != nil {
		return op{}, false, err
	}
	key := lineKey(l.file, l.number/linesPerKey*linesPerKey)
	return op{kind: opPut, key: key, value: fmt.Sprintf("%d.%d.%d %s", w.round, writer, seq, l.text)}, true, nil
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

func appendAck(dst []byte, a ack) []byte {
	return appendU64(appendU32(appendU32(dst, uint32(a.writer)), uint32(a.seq)), uint64(a.lsn))
}

func parseAck(s string) ack {
	return ack{writer: int(u32(s)), seq: int(u32(s[4:])), lsn: wal.LSN(u64(s[8:]))}
}

// crashSegment is the size of a segment in bytes. It is small, so that the log often rotates
// and truncates.
const crashSegment = 4 << 20

// loader is the child process.
type loader struct {
	work
	store *store
	every int       // records from one snapshot to the next
	acks  io.Writer // not buffered: a kill must not lose reports

	due   chan struct{} // asks for a snapshot
	halt  chan struct{} // closed after the first error
	first sync.Once
	err   error
}

func crashChild(c *command) error {
	flags := flag.NewFlagSet("crash-child", flag.ContinueOnError)
	flags.SetOutput(c.stderr)
	l := &loader{acks: os.Stdout, due: make(chan struct{}, 1), halt: make(chan struct{})}
	flags.IntVar(&l.round, "round", 0, "")
	flags.IntVar(&l.writers, "writers", 1, "")
	flags.IntVar(&l.lines, "lines", 0, "")
	flags.IntVar(&l.every, "snapshot", 1, "")
	from := flags.Int("from", 0, "")
	durable := flags.Bool("durable-reads", false, "")
	if err := flags.Parse(c.args); err != nil {
		return errUsage
	}
	var err error
	if l.in, err = findInput(flags.Args()); err != nil {
		return err
	}
	l.in.files = l.in.files[*from:]
	if l.store, err = openStore(c.dir, options{create: true, durableReads: *durable, segmentSize: crashSegment}); err != nil {
		return err
	}
	l.store.onSnapshot = l.reportSnapshot
	err = l.load()
	state := l.store.state()
	if cerr := l.store.close(); err == nil {
		err = cerr
	}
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
			if _, err := l.store.snapshot(); err != nil {
				l.fail(fmt.Errorf("snapshot: %w", err))
				return
			}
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
func (l *loader) reportSnapshot(begins bool) {
	a := ack{writer: ackSnapshotEnded}
	if begins {
		a.writer = ackSnapshot
	}
	if _, err := l.acks.Write(appendAck(nil, a)); err != nil {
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
		lsn, err := l.store.put(o.key, o.value)
		if err != nil {
			return err
		}
		buf = appendAck(buf[:0], ack{writer: w, seq: seq, lsn: lsn})
		if _, err := l.acks.Write(buf); err != nil {
			return errors.Join(errors.New("acknowledging"), err)
		}
		if lsn%wal.LSN(l.every) == 0 {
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
