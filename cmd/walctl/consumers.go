package main

import (
	"fmt"
	"time"

	"github.com/urfave/cli/v3"

	"github.com/tidemark/tidemark/cmd/walctl/internal/content"
	"github.com/tidemark/tidemark/cmd/walctl/internal/words"
	"github.com/tidemark/tidemark/wal/queue"
)

var consumersCommand = command{
	name: "consumers", args: "DIR", min: 1, max: 1,
	short: "list the consumers of a queue, and their lag",
	long: `
Prints the backlog of the queue in DIR, and a line for each consumer:

  lag      items that it has not acknowledged
  pending  of those, the ones that it has got
  delayed  of those, the ones that it has handed back, and that are not due yet
  bytes    from its oldest item to the end of the log; it keeps them on the disk
  age      of its oldest item
  dropped  items that a limit or the program has taken from it
  damaged  items that it has passed, because it could not read them

consumers writes nothing, and works while a program uses the queue. It shows the last
save. Only the ages need -keys.

It also works on a damaged queue, but does not look for damage: "walctl verify" does.
To delete a consumer that no longer runs, see "walctl help drop".`,
	examples: []example{
		{"walctl consumers /var/lib/app/outbox", "shows which consumer keeps the backlog"},
		{"walctl consumers -json DIR | jq -r 'select(.age_seconds > 3600).consumer'", "prints those that are an hour late"},
	},
	keys:   keysToRead,
	prints: []any{queueLine{}, consumerLine{}},
	setup: func(t *tool, _ *cli.Command) action {
		return func(args []string) (int, error) { return exitSound, runConsumers(t.out, t.log(args[0])) }
	},
}

type queueLine struct {
	_         struct{} `doc:"the queue; this comes first"`
	First     queue.ID `json:"first" doc:"the oldest item that it needs or, if there is none, the next one"`
	Last      queue.ID `json:"last" doc:"the newest item; first - 1 if it needs none"`
	Bytes     int64    `json:"bytes" doc:"from the first item to the end of the log"`
	Dropped   uint64   `json:"dropped" doc:"how many items its limits have dropped"`
	Consumers int      `json:"consumers" doc:"how many consumers it has"`
}

func (l queueLine) String() string {
	backlog := fmt.Sprintf("items %d to %d, %s", l.First, l.Last, words.Bytes(l.Bytes))
	if l.Last < l.First {
		backlog = fmt.Sprintf("no items, the next one gets ID %d", l.First)
	}
	return fmt.Sprintf("%s; %d dropped by a limit; %s\n", backlog, l.Dropped, words.Count(l.Consumers, "consumer"))
}

type consumerLine struct {
	_        struct{} `doc:"a consumer"`
	Consumer string   `json:"consumer" doc:"its name"`
	First    queue.ID `json:"first" doc:"the oldest item that it needs or, if there is none, the next one"`
	Lag      uint64   `json:"lag" doc:"how many items it has not acknowledged"`
	Pending  int      `json:"pending" doc:"how many of those it has got"`
	Delayed  int      `json:"delayed" doc:"how many of those are not due yet"`
	Bytes    int64    `json:"bytes" doc:"from its first item to the end of the log"`
	Age      *int64   `json:"age_seconds" doc:"of its first item; null: there is none, or it cannot be read"`
	Dropped  uint64   `json:"dropped" doc:"how many items a limit or the program has taken from it"`
	Damaged  uint64   `json:"damaged" doc:"how many items it could not read"`
}

func newConsumerLine(c queue.ConsumerStats) consumerLine {
	l := consumerLine{Consumer: c.Name, First: c.First, Lag: c.Lag, Pending: c.Pending, Delayed: c.Delayed,
		Bytes: c.Bytes, Dropped: c.Dropped, Damaged: c.Damaged}
	if !c.Oldest.IsZero() {
		age := int64(max(0, time.Since(c.Oldest)) / time.Second)
		l.Age = &age
	}
	return l
}

func (l consumerLine) String() string {
	age := "-"
	if l.Age != nil {
		age = (time.Duration(*l.Age) * time.Second).String()
	}
	return fmt.Sprintf("%q\t%d\t%d\t%d\t%s\t%s\t%d\t%d\n",
		l.Consumer, l.Lag, l.Pending, l.Delayed, words.Bytes(l.Bytes), age, l.Dropped, l.Damaged)
}

func runConsumers(out printer, log content.Log) error {
	s, readErr := log.InspectQueue()
	if s.First == 0 {
		return readErr
	}
	if err := printConsumers(out, s); err != nil || readErr == nil {
		return err
	}
	if log.Keys.CannotDecode(readErr) {
		out.warn("ages are missing: %s", words.Undecoded(readErr))
		return nil
	}
	return fmt.Errorf("ages or bytes are missing: %w", readErr)
}

func printConsumers(out printer, s queue.Stats) error {
	err := out.put(queueLine{First: s.First, Last: s.Last, Bytes: s.Bytes, Dropped: s.Dropped, Consumers: len(s.Consumers)})
	if err != nil {
		return err
	}
	var rows []consumerLine
	for _, c := range s.Consumers {
		rows = append(rows, newConsumerLine(c))
	}
	return putTable(out, "consumer\tlag\tpending\tdelayed\tbytes\tage\tdropped\tdamaged", rows)
}
