package main

import (
	"fmt"

	"github.com/tidemark/tidemark/cmd/walctl/internal/census"
	"github.com/tidemark/tidemark/cmd/walctl/internal/content"
	"github.com/tidemark/tidemark/cmd/walctl/internal/picture"
	"github.com/tidemark/tidemark/cmd/walctl/internal/words"
	"github.com/tidemark/tidemark/internal/format/machinefmt"
	"github.com/tidemark/tidemark/internal/format/queuefmt"
	"github.com/tidemark/tidemark/segment"
)

// This file has the lines about a set of streams, a state machine or a queue that ls, stats and dump share.

type setLine struct {
	_ struct{} `doc:"only for a set of streams: the set"`
	picture.Set
}

func (l setLine) String() string {
	if l.Undecoded {
		return "\na set of streams: " + l.Error + "\n"
	}
	if l.Error != "" {
		return "\na set of streams that cannot be opened: see \"walctl verify\"\n"
	}
	return fmt.Sprintf("\na set of %s with %s, %s of data; the log has %s\n",
		words.Count(l.Streams, "stream"), words.Count(l.Records, "record"), words.Bytes(l.Bytes), words.Bytes(l.LogBytes))
}

type streamLine struct {
	_ struct{} `doc:"a stream of the set"`
	picture.Stream
}

const streamHead = "LSNs\trecords\tbytes\toldest\tholds\tstream"

// String returns the cells of a table. The name comes last, since it may be long.
func (l streamLine) String() string {
	lsns, oldest := fmt.Sprintf("%d..%d", l.First, l.Last), "-"
	if l.Last < l.First {
		lsns = fmt.Sprintf("next %d", l.First)
	}
	if l.Oldest != 0 {
		oldest = fmt.Sprint(l.Oldest)
	}
	return fmt.Sprintf("%s\t%d\t%d\t%s\t%d\t%q\n", lsns, l.Records, l.Bytes, oldest, l.Holds, l.Text)
}

// printSet prints a set and the chosen streams. order says which come first.
func printSet(out printer, log content.Log, choose census.Choice, order string) error {
	set, list := census.DescribeSet(log, choose)
	if err := out.put(setLine{Set: set}); err != nil {
		return err
	}
	if err := printStreams(out, list); err != nil {
		return err
	}
	if len(list) < set.Streams {
		out.say("and %d more; %s. \"walctl ls -n -1\" lists all", set.Streams-len(list), order)
	}
	return nil
}

func printStreams(out printer, list []picture.Stream) error {
	var rows []streamLine
	for _, s := range list {
		rows = append(rows, streamLine{Stream: s})
	}
	return putTable(out, streamHead, rows)
}

type machineLine struct {
	_       struct{}      `doc:"only for a state machine"`
	Machine string        `json:"machine" doc:"where it saves its state: \"log\" or \"store\""`
	Covered segment.LSN   `json:"covered" doc:"the saved state has the records up to this LSN; a store may have more"`
	Chunks  []segment.LSN `json:"snapshot" doc:"LSNs of the first and the last part of the snapshot; null: there is none"`
	Size    int64         `json:"snapshot_bytes" doc:"size of the snapshot, before compression"`
}

func (l machineLine) String() string {
	switch {
	case l.Machine == "store":
		return "a state machine that saves its state in a store, outside of the log\n"
	case l.Chunks == nil:
		return "a state machine without a snapshot\n"
	}
	return fmt.Sprintf("a state machine with a snapshot of LSN %d: %s in %s\n",
		l.Covered, words.Bytes(l.Size), words.Span(l.Chunks[0], l.Chunks[1]))
}

// describeMachine returns false unless meta is the root of a machine.
func describeMachine(meta []byte) (machineLine, bool) {
	root, err := machinefmt.ParseRoot(meta)
	l := machineLine{Machine: "log", Covered: root.Covered, Size: root.Size}
	if root.Kind == machinefmt.InStore {
		l.Machine = "store"
	}
	if root.First != 0 {
		l.Chunks = []segment.LSN{root.First, root.Last}
	}
	return l, err == nil
}

// printMachine prints nothing unless meta is the root of a machine.
func printMachine(out printer, meta []byte) error {
	l, ok := describeMachine(meta)
	if !ok {
		return nil
	}
	out.say("")
	return out.put(l)
}

func ledgerText(l queuefmt.Ledger) string {
	text := fmt.Sprintf("the queue needs the items from %d on", l.Skips.ID(l.Front))
	for _, c := range l.Consumers {
		text += fmt.Sprintf("; %q gets %d next, %d pending", c.Name, l.Skips.ID(c.Next), len(c.Pending))
	}
	return text + "\n"
}

type isQueueLine struct {
	_     struct{} `doc:"only for a queue"`
	Queue bool     `json:"queue" doc:"true"`
}

func (isQueueLine) String() string { return "\na queue: \"walctl consumers\" shows its backlog\n" }
