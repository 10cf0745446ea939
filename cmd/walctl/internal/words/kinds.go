package words

import "github.com/tidemark/tidemark/internal/format/kind"

// About is what walctl says about one kind of log. A sentence is empty if it does not apply.
type About struct {
	NoAppend   string // what to do instead of "walctl append"
	NoTruncate string // the same for "walctl truncate"

	Loses    string // what else is lost with the newest records
	LostMeta string // what it means if the newest meta is lost
	Consent  string // how to start the owner after a loss, if it then refuses
	NewID    string // what the owner needs if the log has a new id
	Restore  string // what a restore needs besides the log
}

// For returns the sentences for k.
func For(k *kind.Kind) About { return about[k.ID] }

const rejoin = "Let it join its group again as a new node. If no other node is left, run walctl accept on its directory."

var raftNode = About{
	NoAppend:   "only raft may add entries",
	NoTruncate: "other nodes rely on its entries. Raft drops them after a snapshot",
	Loses:      "The raft node loses entries that other nodes rely on.",
	LostMeta:   "The raft node may go back to an older meta, and so lose its newest term and vote.",
	Consent:    "The node then refuses its log, which may be in an earlier state. " + rejoin,
}

var about = map[string]About{
	"plain": {
		LostMeta: "The log may go back to an older meta. If that has the vote of a raft node, the node must join its group again as a new node.",
		Restore:  "If the program has a snapshot or other files, restore those from the same time.",
	},
	"set": {
		NoAppend: "a line is no op, and the set would no longer open",
		NoTruncate: "that would lose records of any stream, or undo truncations. " +
			"The program truncates the streams, and the set frees the space",
		Loses:   "Any stream may lack records or its newest meta, or have truncated records again. A deleted stream may be back.",
		Consent: "A raft node in the set may lose its vote, and refuses to start. " + rejoin,
		Restore: "If a state machine in the set has a store, restore that from the same backup.",
	},
	"journal": {
		NoAppend:   "its records are writes to the logs beside it",
		NoTruncate: "the logs beside it would lose records. It frees space itself",
		Loses: "The logs beside it lose the records and metas that only the journal had, so verify each one afterwards. " +
			"A log that was closed loses nothing. A raft node that was not closed may lose its vote, and refuses to start. " + rejoin,
		NewID: "A log that was left open takes the new journal for a foreign one. That costs no record: " +
			"set the journal's Options.AcceptLoss for one start.",
		Restore: "Restore all logs of the journal from the same time.",
	},
	"machine": {
		NoAppend:   "let its program make the change, with Machine.Do",
		NoTruncate: "it frees space itself, at each save. For an earlier state, use walctl restore, or export and import -to",
		Restore:    "If the machine has a store, restore that from the same backup.",
	},
	"queue": {
		NoAppend:   "let its program add the items, with Queue.Put",
		NoTruncate: "it frees space itself. walctl consumers shows who keeps old items",
		LostMeta:   "The queue may lose its newest save. Items may then come again, and consumers may be missing.",
	},
	"etcdraft":  raftNode,
	"hashiraft": raftNode,
	"pebblewal": {
		NoAppend:   "a line is no batch, and the database would no longer open",
		NoTruncate: "Pebble may need any batch. DB.Flush frees the space",
		Consent:    "If pebblewal.Open then returns ErrMismatch, call Attach with Options.LogIsLost.",
		Restore: "Restore the tables of Pebble from the same checkpoint. " +
			"Without one, move the log away, and call Attach with Options.LogIsLost: that loses the batches which Pebble has not flushed.",
	},
	"tidwall": {
		Consent: "If no entry is left, the program needs Options.AllowEmpty.",
	},
	"otel": {
		NoAppend:   "a foreign record can hide its items",
		NoTruncate: "that would drop items that the collector has not sent. It frees space itself",
	},
}
