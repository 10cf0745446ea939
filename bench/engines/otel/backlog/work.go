package main

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"time"

	"github.com/tidemark/tidemark/bench/engines/otel/internal/pipeline"
	"github.com/tidemark/tidemark/bench/engines/otel/internal/proc"
	"github.com/tidemark/tidemark/wal/queue"
)

const (
	plain     = "wal/queue"
	extension = "adapter/otel"

	// jobVariable gives a child process the name of its queue, and the bytes to put before it takes an item.
	jobVariable = "BACKLOG_JOB"
)

// A target is an open queue. It never acknowledges the items that it takes.
type target struct {
	put  func() error
	take func(context.Context) error
}

// work fills the queue, takes an item, puts one, and prints its figures. Then it puts items until it is killed.
func work() error {
	var name string
	var fill int64
	if _, err := fmt.Sscan(os.Getenv(jobVariable), &name, &fill); err != nil {
		return err
	}
	open := openPlain
	if name == extension {
		open = openExtension
	}
	q, err := open()
	if err != nil {
		return err
	}
	if err := q.fill(fill); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	if err := errors.Join(q.take(ctx), q.put()); err != nil {
		return err
	}
	read, readErr := proc.Read()
	resident, residentErr := proc.PeakResident()
	if err := errors.Join(readErr, residentErr); err != nil {
		return err
	}
	fmt.Println(read, resident)
	return q.fill(100 * mib) // a limit, in case the parent is gone
}

func (q target) fill(size int64) error {
	for ; size > 0; size -= int64(*itemSize) {
		if err := q.put(); err != nil {
			return err
		}
	}
	return nil
}

func openPlain() (target, error) {
	q, err := queue.Open(*dir, &queue.Options{MaxBytes: (*large + 1024) * 2 * mib, WhenFull: queue.Refuse})
	if err != nil {
		return target{}, err
	}
	consumer, err := q.Consumer("exporter")
	if err != nil {
		return target{}, err
	}
	item := make([]byte, *itemSize)
	rand.Read(item)
	put := func() error {
		_, err := q.Put(context.Background(), item)
		return err
	}
	take := func(ctx context.Context) error {
		if _, err := consumer.Next(ctx); err != nil {
			return err
		}
		_, err := q.Stats() // must not read the backlog either
		return err
	}
	return target{put, take}, nil
}

func openExtension() (target, error) {
	exported := make(chan struct{})
	p, err := pipeline.Start(pipeline.Tidemark(*dir), *itemSize, func() {
		exported <- struct{}{}
		select {} // the receiver never answers
	})
	if err != nil {
		return target{}, err
	}
	take := func(ctx context.Context) error {
		select {
		case <-exported:
			return nil
		case <-ctx.Done():
			return errors.New("the queue has exported no item")
		}
	}
	return target{p.Put, take}, nil
}
