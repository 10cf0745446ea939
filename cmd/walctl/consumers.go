package main

import (
	"cmp"
	"errors"
	"flag"
	"fmt"
	"slices"
	"text/tabwriter"
	"time"

	"github.com/tidemark/tidemark/wal"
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
save. Only the ages need -keys, or the program walctl-decompress.

It also works on a damaged queue, but does not look for damage: "walctl verify" does.
To delete a consumer that no longer runs, see "walctl help drop".`,
	examples: []example{
		{"walctl consumers /var/lib/app/outbox", "shows which consumer keeps the backlog"},
		{"walctl consumers -json DIR | jq -r 'select(.age_seconds > 3600).consumer'", "prints those that are an hour late"},
	},
	keys:   keysToRead,
	prints: []any{queueLine{}, consumerLine{}},
	setup: func(t *tool, _ *flag.FlagSet) action {
		return func(args []string) (int, error) { return exitSound, t.consumers(args[0]) }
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
	backlog := fmt.Sprintf("items %d to %d, %s", l.First, l.Last, bytesText(l.Bytes))
	if l.Last < l.First {
		backlog = fmt.Sprintf("no items, the next one gets ID %d", l.First)
	}
	return fmt.Sprintf("%s; %d dropped by a limit; %s\n", backlog, l.Dropped, count(l.Consumers, "consumer"))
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
		l.Consumer, l.Lag, l.Pending, l.Delayed, bytesText(l.Bytes), age, l.Dropped, l.Damaged)
}

func (t *tool) consumers(dir string) error {
	s, readErr := t.inspect(dir)
	if s.First == 0 {
		return readErr
	}
	if err := t.putConsumers(s); err != nil || readErr == nil {
		return err
	}
	if t.cannotDecode(readErr) {
		fmt.Fprintf(t.stderr, "walctl: ages are missing: %s\n", plain(readErr))
		return nil
	}
	return fmt.Errorf("ages or bytes are missing: %w", readErr)
}

// inspect is [queue.Inspect], and needs keys only for the times. After an error, First is 0 if nothing is known.
func (t *tool) inspect(dir string) (queue.Stats, error) {
	s, err := queue.Inspect(dir, &wal.Options{FS: t.fsys, Codec: (*wal.Codec)(t.codec)})
	if s.First == 0 && t.cannotDecode(err) {
		s, err = queue.Inspect(dir, &wal.Options{FS: t.fsys, Codec: asStored})
	}
	if errors.Is(err, wal.ErrOwned) {
		return s, fmt.Errorf("the log in %s is no queue", dir)
	}
	return s, t.notOpen(dir, err)
}

func (t *tool) putConsumers(s queue.Stats) error {
	err := t.put(queueLine{First: s.First, Last: s.Last, Bytes: s.Bytes, Dropped: s.Dropped, Consumers: len(s.Consumers)})
	table := tabwriter.NewWriter(t.stdout, 0, 8, 2, ' ', 0)
	if !t.json && len(s.Consumers) > 0 {
		fmt.Fprintln(table, "consumer\tlag\tpending\tdelayed\tbytes\tage\tdropped\tdamaged")
	}
	for _, c := range s.Consumers {
		if t.json {
			err = cmp.Or(err, t.put(newConsumerLine(c)))
		} else {
			fmt.Fprint(table, newConsumerLine(c))
		}
	}
	return cmp.Or(err, table.Flush())
}

type deletedLine struct {
	_        struct{} `doc:"with -consumer: the deleted consumer"`
	Consumer string   `json:"consumer" doc:"its name"`
	Lag      uint64   `json:"lag" doc:"how many items it had not acknowledged"`
}

func (l deletedLine) String() string {
	return fmt.Sprintf("deleted the consumer %q, which had not acknowledged %s\n", l.Consumer, count(l.Lag, "item"))
}

// dropConsumer looks before it opens the queue, since queue.Open would make one of an empty log.
func (t *tool) dropConsumer(dir, name string) error {
	s, err := t.inspect(dir)
	if s.First == 0 {
		return err
	}
	at := slices.IndexFunc(s.Consumers, func(c queue.ConsumerStats) bool { return c.Name == name })
	if at < 0 {
		return fmt.Errorf("drop: %s has no consumer %q: \"walctl consumers\" lists them", dir, name)
	}
	strict, err := t.newCodec(false) // -keys must not turn encryption on
	if err != nil {
		return err
	}
	q, err := queue.Open(dir, &queue.Options{Log: wal.Options{FS: t.fsys, MustExist: true, Codec: (*wal.Codec)(strict)}})
	if err != nil {
		return t.notOpen(dir, err)
	}
	if err := cmp.Or(q.DeleteConsumer(name), q.Close()); err != nil {
		return fmt.Errorf("drop: %w", err)
	}
	return t.put(deletedLine{Consumer: name, Lag: s.Consumers[at].Lag})
}
