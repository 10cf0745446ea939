package kind

import (
	"bytes"
	"errors"
	"fmt"

	"github.com/tidemark/tidemark/internal/format/machinefmt"
	"github.com/tidemark/tidemark/internal/format/queuefmt"
	"github.com/tidemark/tidemark/internal/format/raftfile"
	"github.com/tidemark/tidemark/internal/format/streamop"
	"github.com/tidemark/tidemark/internal/owner"
	"github.com/tidemark/tidemark/segment"
)

var table = []*Kind{Plain, Set, Journal, Machine, Queue, etcdraft, hashiraft, pebblewal, Tidwall, otel}

// Plain is a log of a program that the table does not know.
var Plain = &Kind{
	ID:        "plain",
	Name:      "a plain log",
	Renumbers: true,
}

// Set is the log of package streams.
var Set = &Kind{
	ID:      "set",
	Name:    "a set of streams",
	hasMeta: streamop.IsRoot,
	hasFile: raftfile.IsGroupName,

	Grant:     owner.Sets,
	HowToOpen: "open it with streams.Open",

	HasStreams: true,
	oldest:     func(meta []byte) segment.LSN { return streamop.LostBelow(meta, ^segment.LSN(0)) },
	check:      checkSet,
	InnerMetas: streamop.Metas,

	OnDamage: Replays,
	OnCopy:   Adapts, // it passes the mark on to each stream whose kind stops
}

func checkSet(meta []byte, first, _ segment.LSN) error {
	if streamop.LostBelow(meta, first) != 0 { // no truncation, although it looks like one
		return streamop.ErrLost
	}
	return nil
}

// Journal is the log of package journal.
var Journal = &Kind{
	ID:      "journal",
	Name:    "a journal",
	prefix:  JournalPrefix,
	hasFile: func(name string) bool { return name == JournalFile },

	Grant:     owner.Journals,
	HowToOpen: "pass the directory above it to journal.Open",

	OnDamage:   Refuses,
	BlankMeta:  func(segment.LSN) []byte { return []byte(JournalPrefix + "1") },
	Dependents: openBeside,
}

// Machine is the log of package machine.
var Machine = &Kind{
	ID:      "machine",
	Name:    "a state machine",
	hasMeta: machinefmt.IsRoot,

	Grant:     owner.Machines,
	HowToOpen: "open it with package machine",

	oldest:   oldestOfMachine,
	hasState: func(meta []byte) bool { return oldestOfMachine(meta) != 0 },
	check:    machinefmt.Check,
	outside:  outsideOfMachine,

	OnDamage: Replays,
}

func oldestOfMachine(meta []byte) segment.LSN {
	root, ok := machinefmt.Needs(meta)
	if !ok {
		return 0
	}
	return root.Covered + 1
}

func outsideOfMachine(meta []byte) *Outside {
	if root, err := machinefmt.ParseRoot(meta); err != nil || root.Kind != machinefmt.InStore {
		return nil
	}
	return &Outside{"the state of a machine's Store", "Machine.Checkpoint with a function that copies the Store"}
}

// Queue is the log of package queue.
var Queue = &Kind{
	ID:      "queue",
	Name:    "a queue",
	hasMeta: queuefmt.IsLedger,
	hasFile: func(name string) bool { return name == segment.LedgerName },

	Grant:     owner.Queues,
	HowToOpen: "open it with queue.Open",

	oldest: oldestOfQueue,
	check:  checkQueue,

	OnDamage:  Passes,
	OnCopy:    Adapts, // its IDs skip ahead
	BlankMeta: func(first segment.LSN) []byte { return (&queuefmt.Ledger{Front: first}).Encode() },
}

func oldestOfQueue(meta []byte) segment.LSN {
	ledger, _ := queuefmt.ParseLedger(meta) // checkQueue reports the error
	return ledger.Front
}

// checkQueue lets the log begin after the ledger's front. On a full disk, a queue drops acknowledged items before it saves.
func checkQueue(meta []byte, _, last segment.LSN) error {
	ledger, err := queuefmt.ParseLedger(meta)
	switch {
	case errors.Is(err, segment.ErrVersion):
		return nil
	case err != nil:
		return err
	case ledger.Reach() > last:
		return fmt.Errorf("a consumer has got item %d, but the queue ends at %d", ledger.Reach(), last)
	}
	return nil
}

var etcdraft = &Kind{
	ID:      "etcdraft",
	Name:    "a raft node of etcdraft",
	prefix:  "etcdraft/",
	hasFile: raftfile.IsName,

	Grant:     owner.Etcdraft,
	HowToOpen: "open it with etcdraft.Open",

	check:   raftfile.CheckEntries,
	outside: outsideOfGroup,
	Sidecar: Sidecar{raftfile.Named, raftfile.IsName, raftfile.Verify},

	OnCopy: Stops,
}

// GroupSnapshots is what a copy of a set of etcdraft groups lacks. Only the adapter knows which files belong to one state.
var GroupSnapshots = &Outside{"the snapshot files of the etcdraft groups", "Groups.Checkpoint"}

func outsideOfGroup(meta []byte) *Outside {
	if _, named := raftfile.NamedByGroup(meta); named {
		return GroupSnapshots
	}
	return nil
}

var hashiraft = &Kind{
	ID:     "hashiraft",
	Name:   "a raft node of hashiraft",
	prefix: "hashiraft/",

	Grant:     owner.Hashiraft,
	HowToOpen: "open it with hashiraft.Open",

	check: checkImported,

	OnCopy: Stops,
}

var pebblewal = &Kind{
	ID:     "pebblewal",
	Name:   "the batches of a Pebble database",
	prefix: "pebblewal/",

	Grant:     owner.Pebblewal,
	HowToOpen: "pass the directory of the database to pebblewal.Open",

	outside: func([]byte) *Outside { return &Outside{"the tables of Pebble", "DB.Checkpoint of pebblewal"} },

	OnDamage: Salvages,
	OnCopy:   Adapts, // it gets a new ID, unless it is a replica
}

// Tidwall is the log of adapter/tidwall.
var Tidwall = &Kind{
	ID:     "tidwall",
	Name:   "a log of adapter/tidwall",
	prefix: "tidwall/",

	check: checkImported,
	guard: tidwallGuard,

	Renumbers: true,
}

// checkImported refuses the meta that an adapter has during an import.
func checkImported(meta []byte, _, _ segment.LSN) error {
	if bytes.Equal(meta, []byte("hashiraft/importing\n")) || bytes.Equal(meta, []byte("tidwall/1\nimporting\n")) {
		return errors.New("the log has only a part of an import")
	}
	return nil
}

var otel = &Kind{
	ID:     "otel",
	Name:   "a collector's storage",
	prefix: "otel/",

	Grant:     owner.Otel,
	HowToOpen: "leave it to the collector",

	OnDamage: Passes,
}
