package client_test

import (
	"context"
	"fmt"
	"log"

	"github.com/tidemark/tidemark/service/client"
	"github.com/tidemark/tidemark/service/reason"
)

func Example() {
	address, stop := serveInMemory() // stands for "tidemark serve"
	defer stop()

	c, err := client.New(address, nil) // such as "127.0.0.1:8080"
	if err != nil {
		log.Fatal(err)
	}
	defer c.Close()

	ctx := context.Background()
	orders := c.Log("orders")
	offset, err := orders.Append(ctx, &client.Record{Value: []byte("tea")}, &client.Record{Value: []byte("milk")})
	if err != nil {
		log.Fatal(err)
	}
	page, err := orders.Read(ctx, offset, nil)
	if err != nil {
		log.Fatal(err)
	}
	for _, r := range page.Records {
		fmt.Println(r.Offset, string(r.Value))
	}
	// Output:
	// 0 tea
	// 1 milk
}

func ExampleLog_AppendAsync() {
	c, stop := startServer()
	defer stop()
	ctx := context.Background()

	events := c.Log("events")
	for i := range 1000 {
		if _, err := events.AppendAsync(ctx, &client.Record{Value: fmt.Append(nil, i)}); err != nil {
			log.Fatal(err)
		}
	}
	if err := events.Flush(ctx); err != nil {
		log.Fatal(err)
	}
	offsets, err := events.Offsets(ctx)
	fmt.Println(offsets.GetHighWatermark(), err)
	// Output: 1000 <nil>
}

func ExampleLog_AppendAt() {
	c, stop := startServer()
	defer stop()

	for _, name := range []string{"ann", "bob"} {
		err := c.Log("seat-12").AppendAt(context.Background(), 0, &client.Record{Value: []byte(name)})
		switch {
		case err == nil:
			fmt.Println(name, "has the seat")
		case reason.Of(err) == reason.Conflict:
			fmt.Println(name, "is late: the next offset is", reason.InfoOf(err).Actual)
		default:
			log.Fatal(err)
		}
	}
	// Output:
	// ann has the seat
	// bob is late: the next offset is 1
}

func ExampleLog_Tail() {
	c, stop := startServer()
	defer stop()
	ctx := context.Background()

	jobs := c.Log("jobs")
	if _, err := jobs.Append(ctx, &client.Record{Value: []byte("build")}); err != nil {
		log.Fatal(err)
	}
	if _, err := jobs.AppendAsync(ctx, &client.Record{Value: []byte("quit")}); err != nil {
		log.Fatal(err)
	}

	for r, err := range jobs.Tail(ctx, client.Earliest(), nil) {
		if err != nil {
			log.Fatal(err)
		}
		fmt.Println(r.Offset, string(r.Value))
		if string(r.Value) == "quit" {
			break
		}
	}
	// Output:
	// 0 build
	// 1 quit
}

func ExampleClient_CommitOffsets() {
	c, stop := startServer()
	defer stop()
	ctx := context.Background()

	jobs := c.Log("jobs")
	if _, err := jobs.Append(ctx, &client.Record{Value: []byte("build")}, &client.Record{Value: []byte("test")}); err != nil {
		log.Fatal(err)
	}
	for range 2 { // Each round could be a new process.
		committed, err := c.FetchOffsets(ctx, "workers")
		if err != nil {
			log.Fatal(err)
		}
		next := &client.GroupOffset{Log: "jobs"}
		if len(committed) > 0 { // This group reads only one partition.
			next = committed[0]
		}
		page, err := jobs.Read(ctx, next.Offset, &client.ReadOptions{MaxRecords: 1})
		if err != nil {
			log.Fatal(err)
		}
		fmt.Println(string(page.Records[0].Value))

		// Commit after the work. A crash in between then repeats a job, and loses none.
		next.Offset = page.NextOffset
		if err := c.CommitOffsets(ctx, "workers", next); err != nil {
			log.Fatal(err)
		}
	}
	// Output:
	// build
	// test
}
