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
	LostMeta:  "The log may go back to an older meta. If that has the vote of a raft node, the node must join its group again as a new node.",
	Renumbers: true,
	Restore:   "Restore the log from a backup or an archive",
}

// Set is the log of package streams.
var Set = &Kind{
	ID:      "set",
	Name:    "a set of streams",
	hasMeta: streamop.IsRoot,
	hasFile: raftfile.IsGroupName,

	Grant:     owner.Sets,
	HowToOpen: "open it with streams.Open",
	NoAppend:  "a line is no op, and the set would no longer open",
	NoTruncate: "that would lose records of any stream, or undo truncations. " +
		"The program truncates the streams, and the set frees the space",

	HasStreams: true,
	oldest:     func(meta []byte) segment.LSN { return streamop.LostBelow(meta, ^segment.LSN(0)) },
	check:      checkSet,
	InnerMetas: streamop.Metas,

	OnDamage: Replays,
	Loses:    "Any stream may lack records or its newest meta, or have truncated records again. A deleted stream may be back.",
	OnCopy:   Adapts, // it passes the mark on to each stream whose kind stops
	Consent:  "A raft node in the set may lose its vote, and refuses to start. " + rejoin,
	Restore:  "Restore the set from a backup or an archive",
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

	Grant:      owner.Journals,
	HowToOpen:  "pass the directory above it to journal.Open",
	NoAppend:   "its records are writes to the logs beside it",
	NoTruncate: "the logs beside it would lose records. It frees space itself",

	OnDamage:   Refuses,
	BlankMeta:  func(segment.LSN) []byte { return []byte(JournalPrefix + "1") },
	Dependents: openBeside,
	Loses: "The logs beside it lose the records and metas that only the journal had, so verify each one afterwards. " +
		"A log that was closed loses nothing. A raft node that was not closed may lose its vote, and refuses to start. " + rejoin,
	NewID: "A log that was left open takes the new journal for a foreign one. That costs no record: once NEW is in place, " +
		"set the journal's Options.AcceptLoss for one start.",
	Restore: "Restore the journal together with all its logs from a backup",
}

// Machine is the log of package machine.
var Machine = &Kind{
	ID:      "machine",
	Name:    "a state machine",
	hasMeta: machinefmt.IsRoot,

	Grant:      owner.Machines,
	HowToOpen:  "open it with package machine",
	NoAppend:   "let its program make the change, with Machine.Do",
	NoTruncate: "it frees space itself, at each save. For an earlier state, use walctl restore, or export and import -to",

	oldest:   oldestOfMachine,
	hasState: func(meta []byte) bool { return oldestOfMachine(meta) != 0 },
	check:    machinefmt.Check,
	outside:  outsideOfMachine,

	OnDamage: Replays,
	Restore:  "Restore the machine from a backup or an archive",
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

	Grant:      owner.Queues,
	HowToOpen:  "open it with queue.Open",
	NoAppend:   "let its program add the items, with Queue.Put",
	NoTruncate: "it frees space itself. walctl consumers shows who keeps old items",

	oldest: oldestOfQueue,
	check:  checkQueue,

	OnDamage:  Passes,
	OnCopy:    Adapts, // its IDs skip ahead
	BlankMeta: func(first segment.LSN) []byte { return (&queuefmt.Ledger{Front: first}).Encode() },
	LostMeta:  "Its newest save may be lost. Items may then come again, and consumers may be missing.",
	Restore:   "Restore the queue from a backup or an archive",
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

// The texts for a raft node.
const (
	rejoin = "Let it join its group again as a new node. If no other node is left, run walctl accept on its directory."

	raftNoAppend   = "only raft may add entries"
	raftNoTruncate = "other nodes rely on its entries. Raft drops them after a snapshot"
	raftLoses      = "The raft node loses entries that other nodes rely on."
	raftLostMeta   = "The raft node may go back to an older meta, and so lose its newest term and vote."
	raftConsent    = "The node refuses a log that may be in an earlier state. " + rejoin
	raftRestore    = "Let the node join its group again as a new node. If no other node is left, restore a backup or an archive"
)

var etcdraft = &Kind{
	ID:      "etcdraft",
	Name:    "a raft node of etcdraft",
	prefix:  "etcdraft/",
	hasFile: raftfile.IsName,

	Grant:      owner.Etcdraft,
	HowToOpen:  "open it with etcdraft.Open",
	NoAppend:   raftNoAppend,
	NoTruncate: raftNoTruncate,

	check:   raftfile.CheckEntries,
	outside: outsideOfGroup,
	Sidecar: Sidecar{raftfile.Named, raftfile.IsName, raftfile.Verify},

	OnCopy:   Stops,
	Loses:    raftLoses,
	LostMeta: raftLostMeta,
	Consent:  raftConsent,
	Restore:  raftRestore,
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

	Grant:      owner.Hashiraft,
	HowToOpen:  "open it with hashiraft.Open",
	NoAppend:   raftNoAppend,
	NoTruncate: raftNoTruncate,

	check: checkImported,

	OnCopy:   Stops,
	Loses:    raftLoses,
	LostMeta: raftLostMeta,
	Consent:  raftConsent,
	Restore:  raftRestore,
}

var pebblewal = &Kind{
	ID:     "pebblewal",
	Name:   "the batches of a Pebble database",
	prefix: "pebblewal/",

	Grant:      owner.Pebblewal,
	HowToOpen:  "pass the directory of the database to pebblewal.Open",
	NoAppend:   "a line is no batch, and the database would no longer open",
	NoTruncate: "Pebble may need any batch. DB.Flush frees the space",

	outside: func([]byte) *Outside { return &Outside{"the tables of Pebble", "DB.Checkpoint of pebblewal"} },

	OnDamage: Salvages,
	OnCopy:   Adapts, // it gets a new ID, unless it is a replica
	Consent:  "If pebblewal.Open then returns ErrMismatch, call Attach with Options.LogIsLost.",
	Restore: "Restore the database from a checkpoint or another backup. " +
		"To go on without the batches that Pebble has not flushed, move the log away, and call Attach with Options.LogIsLost",
}

// Tidwall is the log of adapter/tidwall.
var Tidwall = &Kind{
	ID:     "tidwall",
	Name:   "a log of adapter/tidwall",
	prefix: "tidwall/",

	check: checkImported,
	guard: tidwallGuard,

	Renumbers: true,
	Consent:   "If no entry is left, the program needs Options.AllowEmpty.",
	Restore:   Plain.Restore,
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

	Grant:      owner.Otel,
	HowToOpen:  "leave it to the collector",
	NoAppend:   "a foreign record can hide its items",
	NoTruncate: "that would drop items that the collector has not sent. It frees space itself",

	OnDamage: Passes,
	Restore:  "Restore the log from a backup",
}
