//go:build linux

package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"sync"

	"github.com/tidemark/tidemark/service/client"
	"github.com/tidemark/tidemark/service/reason"
)

const width = 50 // partitions

// disturbed runs f while a member is killed or cut off.
func (r *rig) disturbed(f func(context.Context) error) {
	ctx, cancel := context.WithTimeout(context.Background(), 2*patience)
	defer cancel()
	result := make(chan error, 1)
	go func() { result <- f(ctx) }()
	r.disturb()
	r.must(<-result)
}

// insist repeats a change until its outcome is known. A repetition may find it done.
func insist(done reason.Reason, change func() error) error {
	err := change()
	for reason.Of(err) == reason.UnknownOutcome {
		if err = change(); reason.Of(err) == done {
			return nil
		}
	}
	return err
}

// numbered returns the values of one partition. Their mark tells logs of the same name apart.
func numbered(mark string, partition, n int) (values []string) {
	for i := range n {
		values = append(values, fmt.Sprintf("%s/%d/%d", mark, partition, i))
	}
	return values
}

// spread appends n numbered records to each partition of a wide log.
func spread(ctx context.Context, log *client.Log, mark string, n int) error {
	errs := make([]error, width)
	var appending sync.WaitGroup
	for p := range width {
		appending.Go(func() {
			for _, value := range numbered(mark, p, n) {
				if _, errs[p] = log.Partition(uint32(p)).Append(ctx, &client.Record{Value: []byte(value)}); errs[p] != nil {
					return
				}
			}
		})
	}
	appending.Wait()
	return errors.Join(errs...)
}

// values returns the first page of a partition.
func values(log *client.Log) (all []string, err error) {
	page, err := ask(func(ctx context.Context) (*client.Page, error) { return log.Read(ctx, 0, nil) })
	for _, record := range page.GetRecords() {
		all = append(all, string(record.Value))
	}
	return all, err
}

// wideLogs creates, fills and deletes logs of 50 partitions, and a kill or a partition hits each step.
// It uses three names in turn, and has two such logs at a time.
func wideLogs(r *rig) {
	const records = 10
	r.crowd = 4
	r.begin(3)
	c := r.cluster()
	defer c.Close()
	marks, rounds := map[string]string{}, r.scaled(12)+2
	for round := range rounds {
		name, old := fmt.Sprint("wide", round%3), fmt.Sprint("wide", (round+1)%3)
		marks[name] = fmt.Sprint("round", round)
		r.disturbed(func(ctx context.Context) error {
			return insist(reason.LogExists, func() error {
				_, err := c.CreateLog(ctx, name, &client.LogConfig{Partitions: width})
				return err
			})
		})
		r.disturbed(func(ctx context.Context) error {
			writer, err := client.New(addresses(r.members), &client.Options{RetryFor: patience})
			if err != nil {
				return err
			}
			defer writer.Close()
			return spread(ctx, writer.Log(name), marks[name], records)
		})
		if marks[old] != "" {
			delete(marks, old)
			r.disturbed(func(ctx context.Context) error {
				return insist(reason.NoSuchLog, func() error { return c.DeleteLog(ctx, old) })
			})
		}
		for _, m := range r.members {
			r.checkWide(m, marks, records)
		}
	}
	r.bar(true, "%d creates and %d deletes, each with a kill or a partition: each member has each record once, and no files of deleted logs",
		rounds, rounds-len(marks))
	r.finish()
}

func (r *rig) checkWide(m *member, marks map[string]string, records int) {
	for name, mark := range marks {
		for p := range width {
			var got []string
			r.await(m.name+" to read "+name, func() bool {
				var err error
				got, err = values(m.client.Log(name).Partition(uint32(p)).Linearizable())
				return err == nil
			})
			if want := numbered(mark, p, records); !slices.Equal(got, want) {
				r.fatal("%s has %v in %s/%d, want %v", m.name, got, name, p, want)
			}
		}
	}
	r.await(m.name+" to remove the deleted logs", func() bool {
		dirs, err := os.ReadDir(filepath.Join(m.data, "logs"))
		return err == nil && len(dirs) == len(marks)+2+min(len(r.mu.wide), 1) // with the default log and those of the load
	})
}
