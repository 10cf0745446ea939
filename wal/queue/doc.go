// Package queue is a durable queue on a write-ahead log, for an outbox or a shipper of logs.
//
// [Queue.Put] returns once its item is durable. Each [Consumer] gets every item, and acknowledges it when its work is done.
// An item's space comes back once no consumer needs it or an older item. The backlog stays on the disk: it takes no memory,
// and [Open] does not read it. The file docs/library/queue.md is the manual.
//
// # What a crash repeats
//
// Delivery is at least once. A crash loses no item whose Put has returned nil. A consumer gets again the items that it has not
// acknowledged, and those whose acknowledgements were not durable yet. [Queue.Sync] and [Queue.Close] make them durable. So
// does the background: see Options.SyncEvery. A repeated item has the same ID.
//
// # Words
//
//	item     bytes of the caller, possibly none
//	ID       the number of an item for callers. Inside, the queue names an item by its LSN
//	pending  a consumer got the item or could not read it, and has not acknowledged it
//	front    the oldest item that any consumer needs
//	ledger   says which items each consumer needs
//	save     makes the ledger durable: as the meta of the log, or in the file LEDGER
//
// # Where things are
//
//	queue.go       the locks, and Close; open.go, options.go, errors.go
//	put.go         Put; limits.go admits items; drop.go drops old ones
//	consumer.go    Ack, Nack, and how a consumer begins and ends; deliver.go has Next; read.go reads for it
//	unreadable.go  sets items aside that have a bad sector, or lack their key
//	lostend.go     counts the items that a damaged end has cost
//	skip.go        keeps the IDs of lost items from new ones
//	ledger.go      the state of all consumers, without I/O; cursor.go has that of one
//	save.go        makes the ledger durable; background.go says when; ledgerfile.go has the file
//	space.go       truncates the log, also on a full disk
//	items.go       reads and finds items
//	stats.go       Stats, Inspect
//
// Package internal/format/queuefmt has the format.
package queue
