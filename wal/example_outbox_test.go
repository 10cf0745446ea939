package wal_test

import (
	"context"
	"errors"
	"fmt"
	"log"
	"strconv"

	"github.com/tidemark/tidemark/wal"
)

// outbox sends a message for each record of a log, in their order. A record has the changes of a
// transaction and its message. So after a crash there are both or none.
//
// The outbox uses the meta of the log. If the service needs that too, put both values in it, and change
// it under one lock.
type outbox struct {
	log  *wal.Log
	sent wal.LSN   // the last message that was sent, as the meta of the log says
	hold *wal.Hold // keeps the messages after it
}

// openOutbox returns an outbox. Open it before anything truncates the log.
func openOutbox(l *wal.Log) (o *outbox, err error) {
	o = &outbox{log: l, sent: l.FirstLSN() - 1}
	if meta := l.Meta(); meta != nil {
		sent, err := strconv.ParseUint(string(meta), 10, 64)
		if err != nil {
			return nil, err
		}
		o.sent = wal.LSN(sent)
	}
	o.hold, err = l.Hold("outbox", o.sent+1)
	return o, err
}

// run sends the messages until ctx ends or send fails. It notes each one after it was sent. After a crash
// between the two, it sends the message again. The receiver ignores an LSN that it has seen.
//
// A note costs a sync, which other appends share, and takes space until TruncateFront drops its segment.
// If you note only every tenth message, a crash repeats up to ten.
func (o *outbox) run(ctx context.Context, send func(id wal.LSN, message string) error) error {
	for r, err := range o.log.Follow(ctx, o.sent+1) {
		if err == nil {
			err = send(r.LSN, string(r.Data))
		}
		if err != nil {
			return err
		}
		var note wal.Batch
		note.SetMeta(strconv.AppendUint(nil, uint64(r.LSN), 10))
		if _, err := o.log.AppendBatch(&note); err != nil {
			return err
		}
		o.sent = r.LSN
		o.hold.Move(o.sent + 1)
	}
	return nil
}

// An outbox sends a message for each transaction, at least once.
func Example_outbox() {
	fs := wal.NewMemFS() // or nil: the operating system
	l, err := wal.Open("log", &wal.Options{FS: fs})
	if err != nil {
		log.Fatal(err)
	}
	o, err := openOutbox(l)
	if err != nil {
		log.Fatal(err)
	}
	for _, transaction := range []string{"ship 1", "ship 2", "ship 3"} {
		if _, err := l.Append([]byte(transaction)); err != nil { // under the lock that orders the transactions
			log.Fatal(err)
		}
	}
	fmt.Println(o.run(context.Background(), func(id wal.LSN, message string) error {
		fmt.Println(id, message)
		if id == 2 {
			return errors.New("the process ends before it notes message 2")
		}
		return nil
	}))
	fmt.Println(l.TruncateFront(l.LastLSN()+1), "the log begins with", l.FirstLSN())
	if err := l.Close(); err != nil {
		log.Fatal(err)
	}

	if l, err = wal.Open("log", &wal.Options{FS: fs}); err != nil {
		log.Fatal(err)
	}
	defer l.Close()
	if o, err = openOutbox(l); err != nil {
		log.Fatal(err)
	}
	ctx, stop := context.WithCancel(context.Background())
	fmt.Println(o.run(ctx, func(id wal.LSN, message string) error {
		fmt.Println(id, message)
		if id == l.LastLSN() {
			stop()
		}
		return nil
	}))
	// Output:
	// 1 ship 1
	// 2 ship 2
	// the process ends before it notes message 2
	// <nil> the log begins with 2
	// 2 ship 2
	// 3 ship 3
	// context canceled
}
