package main

import (
	"cmp"
	"fmt"
	"math/bits"
	"slices"
	"strings"
	"text/tabwriter"

	"github.com/tidemark/tidemark/cmd/walctl/internal/picture"
	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/streams"
)

// This file describes the streams of a set, for ls, stats and map.

// mostListed is how many streams a table for people has, unless the user asks for more.
const mostListed = 20

type setLine struct {
	_ struct{} `doc:"only for a set of streams: the set"`
	picture.Set

	undecoded bool // Error is no damage
}

func (l setLine) String() string {
	if l.undecoded {
		return "\na set of streams: " + l.Error + "\n"
	}
	if l.Error != "" {
		return "\na set of streams that cannot be opened: see \"walctl verify\"\n"
	}
	return fmt.Sprintf("\na set of %s with %s, %s of data; the log has %s\n",
		count(l.Streams, "stream"), count(l.Records, "record"), bytesText(l.Bytes), bytesText(l.LogBytes))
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

// choice chooses some streams, and their order.
type choice func([]streams.Usage) []streams.Usage

// holders chooses the n streams that hold the most of the log, or all if n is negative.
func holders(n int) choice {
	return func(all []streams.Usage) []streams.Usage {
		if n < 0 {
			return all
		}
		return all[:min(n, len(all))]
	}
}

func largest(all []streams.Usage) []streams.Usage {
	slices.SortStableFunc(all, func(a, b streams.Usage) int { return cmp.Compare(b.Bytes, a.Bytes) })
	return holders(mostListed)(all)
}

func only(st *streams.Stream) choice {
	return func(all []streams.Usage) []streams.Usage {
		return slices.DeleteFunc(all, func(u streams.Usage) bool { return u.Name != st.Name() })
	}
}

// describeSet describes the set in dir and the chosen streams.
func (t *tool) describeSet(dir string, choose choice) (picture.Set, []picture.Stream) {
	set, err := t.openSet(dir, readOnly)
	if err != nil {
		return picture.Set{Error: plain(err)}, nil
	}
	defer set.Close()
	stats := set.Stats()
	return picture.Set{Streams: stats.Streams, Records: stats.Records, Bytes: stats.Bytes, LogBytes: stats.LogBytes}, describeStreams(set, choose)
}

func describeStreams(set *streams.Set, choose choice) (list []picture.Stream) {
	for _, u := range choose(set.Usage()) {
		if st, err := set.Stream(u.Name); err == nil { // otherwise the writer has deleted it
			first, last := st.Bounds()
			list = append(list, picture.Stream{Name: picture.NameOf(u.Name), First: uint64(first), Last: uint64(last),
				Records: u.Records, Bytes: u.Bytes, Oldest: uint64(u.Oldest), Holds: u.Holds})
		}
	}
	return list
}

// listSet prints the set in dir and the chosen streams. order says which come first.
func (t *tool) listSet(dir string, choose choice, order string) error {
	set, list := t.describeSet(dir, choose)
	if err := cmp.Or(t.put(setLine{Set: set, undecoded: strings.Contains(set.Error, wal.ErrKey.Error())}), t.putStreams(list)); err != nil {
		return err
	}
	if len(list) < set.Streams {
		t.say("and %d more; %s. \"walctl ls -n -1\" lists all", set.Streams-len(list), order)
	}
	return nil
}

func (t *tool) putStreams(list []picture.Stream) (err error) {
	table := tabwriter.NewWriter(t.stdout, 0, 8, 2, ' ', 0)
	if !t.json && len(list) > 0 {
		fmt.Fprintln(table, streamHead)
	}
	for _, s := range list {
		if t.json {
			err = cmp.Or(err, t.put(streamLine{Stream: s}))
		} else {
			fmt.Fprint(table, streamLine{Stream: s})
		}
	}
	return cmp.Or(err, table.Flush())
}

// lsStream is ls for one stream.
func (t *tool) lsStream(dir, name string) error {
	set, st, err := t.openStream(dir, name)
	if err != nil {
		return err
	}
	defer set.Close()
	return t.putStreams(describeStreams(set, only(st)))
}

type sizesLine struct {
	_     struct{} `doc:"with -stream: the sizes of its records"`
	Sizes []bucket `json:"record_sizes" doc:"as for the log"`
	Lost  uint64   `json:"lost,omitempty" doc:"how many records cannot be read"`
}

func (l sizesLine) String() string {
	var s strings.Builder
	table := tabwriter.NewWriter(&s, 0, 8, 2, ' ', 0)
	histogram(table, "size of a record", "records", l.Sizes, func(n uint64) string { return bytesText(int64(n)) })
	if _ = table.Flush(); l.Lost > 0 { // a strings.Builder returns no error
		fmt.Fprintf(&s, "damaged: %s cannot be read: see \"walctl verify\"\n", count(l.Lost, "record"))
	}
	return s.String()
}

// streamStats is stats for one stream.
func (t *tool) streamStats(dir, name string) (exit int, err error) {
	set, st, err := t.openStream(dir, name)
	if err != nil {
		return exitError, err
	}
	defer set.Close()
	var line sizesLine
	var sizes [65]int64
	for p, err := range (&streamReader{tool: t, stream: st}).pieces(0) {
		switch {
		case err != nil:
			return exitError, err
		case p.kind == pieceRecord:
			sizes[bits.Len(uint(len(p.data)))]++
		case p.kind == pieceLost:
			exit, line.Lost = exitCorrupt, line.Lost+uint64(p.last-p.lsn+1)
		}
	}
	line.Sizes = buckets(&sizes)
	return exit, cmp.Or(t.putStreams(describeStreams(set, only(st))), t.put(line), t.putMachine(st.Meta()))
}
