// Orders sells three pots of tea to five buyers who order at the same time, and never sells too many.
//
//	go run ./examples/orders 127.0.0.1:8080
//
// The log is the only state. A buyer reads it to learn the stock, and appends an order only if the
// log has not grown since. That needs no lock, so the buyers could be on different machines.
package main

import (
	"context"
	"errors"
	"fmt"
	"log"
	"os"
	"strconv"
	"sync"
	"time"

	"github.com/tidemark/tidemark/service/client"
	"github.com/tidemark/tidemark/service/reason"
)

const buyers = 5

func main() {
	if len(os.Args) != 2 {
		log.Fatal("usage: orders HOST:PORT")
	}
	if err := run(os.Args[1]); err != nil {
		log.Fatal(err)
	}
}

func run(address string) error {
	c, err := client.New(address, nil)
	if err != nil {
		return err
	}
	defer c.Close()
	ctx, cancel := context.WithTimeout(context.Background(), 30*time.Second)
	defer cancel()
	if _, err := c.CreateLog(ctx, "orders", nil); err != nil && reason.Of(err) != reason.LogExists {
		return err
	}
	orders := c.Log("orders")
	if _, err := orders.Append(ctx, change(+3)); err != nil {
		return err
	}

	var group sync.WaitGroup
	var bought [buyers]int
	var errs [buyers]error
	for i := range buyers {
		group.Go(func() { bought[i], errs[i] = buy(ctx, orders) })
	}
	group.Wait()
	if err := errors.Join(errs[:]...); err != nil {
		return err
	}
	sold := 0
	for _, n := range bought {
		sold += n
	}
	fmt.Printf("%d buyers got tea, and %d found it sold out\n", sold, buyers-sold)
	return nil
}

// change is a record that changes the stock.
func change(pots int) *client.Record {
	return &client.Record{Key: []byte("tea"), Value: fmt.Appendf(nil, "%+d", pots)}
}

// buy returns the number of pots that the buyer got: 1 or 0.
func buy(ctx context.Context, orders *client.Log) (int, error) {
	var stock int
	var next uint64
	for {
		page, err := orders.Read(ctx, next, nil)
		if err != nil {
			return 0, err
		}
		for _, r := range page.Records {
			pots, err := strconv.Atoi(string(r.Value))
			if err != nil {
				return 0, fmt.Errorf("offset %d: %w", r.Offset, err)
			}
			stock += pots
		}
		if next = page.NextOffset; next < page.HighWatermark {
			continue
		} else if stock == 0 {
			return 0, nil
		}
		// After Conflict, another buyer was faster. Read that order, and decide again.
		if err := orders.AppendAt(ctx, next, change(-1)); err == nil {
			return 1, nil
		} else if reason.Of(err) != reason.Conflict {
			return 0, err
		}
	}
}
