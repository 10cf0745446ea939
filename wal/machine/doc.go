// Package machine makes a state durable. You write three methods: apply a record, take a snapshot, and restore one. The
// machine logs each change, applies it, saves the state from time to time, and recovers it after a crash.
//
// [Open] a [State], change it with [Machine.Do], and read it with [Machine.View]. An engine that keeps its state in files
// is a [Store], and calls [OpenStore]. The file docs/library/machine.md is the manual.
//
// # Promises
//
//   - The state is always the result of the durable records, applied once each in the order of the log.
//   - If a call has returned nil, no crash loses its change. [Machine.Do] says what each error leaves.
//   - Open returns the whole state, or an error that names the remedy.
//
// # Snapshots
//
// The machine cuts a snapshot into chunks, and appends them to its log, between the records of concurrent calls. Once the
// last chunk is durable, the meta names the snapshot, and the machine drops the records before it. So the log is all that
// there is. Its codec, checksums, checkpoints and archive cover the snapshot, and no file can be older or newer than the log.
//
// Apply goes on while a snapshot is written, so Snapshot must copy or freeze the state. The crash test of package waltest
// finds one that does not.
//
// A save holds one chunk in memory. A failed save is logged, and is in [Stats]. If a save is still due, the machine tries
// again after a second, and doubles that delay up to five minutes.
//
// # Where things are
//
//	engine.go    State, Store
//	open.go      Open, OpenStore; restore.go reads the snapshot, and replay.go the records
//	machine.go   Machine, View, Close; progress.go has its place in the log
//	call.go      Do; admit.go bounds the log, and order.go applies in its order; turn.go ends the wait for that
//	save.go      when and how to save; snapshot.go writes the chunks
//	disk.go      the lock of saves, and a full disk; reserve.go holds the space, and loan.go lends it
//	nested.go    calls that the code of the user makes
//	backup.go    Checkpoint
//	follow.go    a read-only machine
//	backing.go   a log or a stream
//	nameless.go  a stream that has lost its name
//	watch.go     the hooks of package waltest
//
// Package internal/format/machinefmt documents the format.
package machine
