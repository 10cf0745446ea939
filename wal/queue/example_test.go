package queue_test

import (
	"context"
	"errors"
	"fmt"
	"log"
	"os"
	"time"

	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/queue"
)

// ship sends items until ctx ends or the queue is closed. Any number of goroutines may run it.
func ship(ctx context.Context, c *queue.Consumer, send func(queue.Item) error) error {
	for {
		item, err := c.Next(ctx)
		if errors.As(err, new(*queue.ReadError)) { // the queue has logged it, and goes on with later items
			time.Sleep(time.Second) // real time: the next call may fail at once
			continue
		}
		if err != nil {
			return err
		}
		if send(item) == nil {
			err = c.Ack(item.ID)
		} else {
			err = c.Nack(item.ID, min(time.Duration(item.Attempts)*50*time.Millisecond, time.Minute))
		}
		if err != nil {
			return err
		}
	}
}

// An outbox: the program notes a mail durably, and a consumer sends it once the server is up.
func Example() {
	dir, err := os.MkdirTemp("", "outbox")
	if err != nil {
		log.Fatal(err)
	}
	defer os.RemoveAll(dir)
	ctx, stop := context.WithCancel(context.Background())
	defer stop()

	q, err := queue.Open(dir, &queue.Options{MaxBytes: 1 << 30})
	if err != nil {
		log.Fatal(err)
	}
	defer q.Close()
	mailer, err := q.Consumer("mailer") // its position survives a restart
	if err != nil {
		log.Fatal(err)
	}
	if _, err := q.Put(ctx, []byte("order 17 has shipped")); err != nil { // durable when it returns
		log.Fatal(err)
	}

	err = ship(ctx, mailer, func(item queue.Item) error {
		if item.Attempts == 1 {
			return errors.New("the server is down")
		}
		fmt.Printf("attempt %d: %s\n", item.Attempts, item.Data)
		stop()
		return nil
	})
	fmt.Println(mailer.Lag(), "left:", err)
	// Output:
	// attempt 2: order 17 has shipped
	// 0 left: context canceled
}

// nextBatch waits for one item, and adds those that are ready. The items are pending even if there is an error.
func nextBatch(ctx context.Context, c *queue.Consumer, most int) (batch []queue.Item, err error) {
	item, err := c.Next(ctx)
	for ok := err == nil; ok; item, ok, err = c.TryNext() {
		batch = append(batch, item)
		if len(batch) == most {
			break
		}
	}
	return batch, err
}

// A shipper of logs sends many lines in one request, and prefers new lines to old ones.
func ExampleConsumer_TryNext() {
	ctx := context.Background()
	opts := &queue.Options{MaxBytes: 10 << 30, MaxAge: 72 * time.Hour, WhenFull: queue.DropOldest}
	opts.Log.FS = wal.NewMemFS()
	q, err := queue.Open("lines", opts)
	if err != nil {
		log.Fatal(err)
	}
	defer q.Close()
	c, err := q.Consumer("shipper")
	if err != nil {
		log.Fatal(err)
	}
	if _, err := q.PutBatch(ctx, []byte("starting"), []byte("listening"), []byte("ready")); err != nil {
		log.Fatal(err)
	}
	batch, err := nextBatch(ctx, c, 100)
	fmt.Println(len(batch), err)
	// Output: 3 <nil>
}
