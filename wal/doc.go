// Package wal is a write-ahead log. A storage engine, a raft group or a queue appends each
// change to it before it applies the change, and replays the log at start.
//
// Most programs need five calls:
//
//   - [Open] creates the log, or recovers it after a crash.
//   - [Log.Append] adds a record, and returns after its fsync. Concurrent appends share one write
//     and one fsync: group commit.
//   - [Log.Records] replays the records, and verifies their checksums.
//   - [Log.TruncateFront] drops the old records once a snapshot has them.
//   - [Log.Close] ends the work, and unlocks the directory.
//
// The default [Options] lose nothing. Three are worth a look:
//
//   - Logger hears of recoveries, slow syncs and a full disk. By default the log is silent.
//   - KeepFree refuses records before the disk is full, so that a snapshot still fits.
//   - Sync lets appends return before the fsync, if a power loss may take the newest records.
//
// The file docs/library/log.md teaches the calls with examples, and says which append to take. For
// many logs in one process, use package streams: its logs share the syncs. For items that consumers
// take and acknowledge, use package queue. The rest of this comment is the exact contract.
//
// # Words
//
//	record      bytes of the caller, possibly none
//	LSN         log sequence number: the records are numbered 1, 2, 3 and so on, or from
//	            Options.FirstLSN on
//	batch       records that are appended in one step. After a crash the log has all of
//	            them or none
//	meta        bytes that the caller keeps with the records, such as a raft term and vote.
//	            A new meta replaces the one before
//	group       the records of one write
//	segment     a file of the log. Appends go to the newest one, which is active. The log
//	            syncs and seals the others, and never appends to them again
//	FRONT       a small file that says where the log begins
//	sync        makes all earlier writes durable (fsync)
//	durable     survives a power loss
//	visible     readers can see it. Under SyncAlways it is durable by then. A read-only log
//	            also shows records that the writer is still syncing
//	watermark   a note in each group that says how far the log was durable before it
//	torn tail   what an interrupted write has left at the end of the log. Open cuts it off
//	            and reports it
//	corruption  damage to durable data. Open, or the read of the damaged record, reports it
//
// # When an append is durable
//
// The [SyncPolicy] decides when an append returns, and so which appends a crash can lose:
//
//	policy        an append   lost in a      lost in a power loss
//	              returns     process crash
//	SyncAlways    after the   nothing        nothing
//	              sync
//	SyncInterval  after the   nothing        at most the appends of the last SyncEvery plus
//	              write                      the time of two syncs
//	SyncNone      after the   nothing        the appends that no sync has covered
//	              write
//
// The table is about Append and AppendBatch. The appends with a [Pending] as their result return
// before the record is written. Under any policy, [Pending.Wait] and [Log.Sync] return once the
// appends are durable. None of this holds if the disk acknowledges a sync that it did not do.
//
// Under SyncInterval and SyncNone the log syncs in the background, and appends go on
// meanwhile. They also go on during a Sync, a Wait, a Rotate, a TruncateFront and a Reclaim. They wait
// for a TruncateBack and a Reset, which sync first.
//
// A sync starts when a call waits for it and when a segment is full. Except under SyncNone, a sync
// also starts when the oldest append that is not durable is SyncEvery old.
//
// If the disk cannot keep up, appends wait for it. At most 17 segments are not synced yet: 16 full
// ones and the active one. So even under SyncNone a power loss takes at most the last 17 segments.
// Appends also wait if a segment is full before the next one is ready. The log needs two syncs to
// make a segment.
//
// # An engine on top
//
// Start with package machine. It does the ordering, the snapshots, the replay and the truncation for an
// engine. The rest of this section is for an engine that does these itself.
//
// An engine appends and applies a change under its own lock, so that it applies all changes in the
// order of the log. It waits for the disk after it has unlocked:
//
//	mu.Lock()
//	p, err := log.AppendAt(applied+1, change) // the order is decided
//	if err == nil {
//		apply(change)
//		applied = p.Last
//	}
//	mu.Unlock()
//	if err == nil {
//		err = p.Wait(ctx) // durable
//	}
//
// AppendAt waits while the log's buffer is full. [Log.AppendContext] lets a context end that wait. To
// undo a change, [Log.ReadAccepted] reads its record before it is durable.
//
// If Wait returns the error of ctx, the append goes on, and another Wait returns its outcome. After
// any other error, the log may have lost a change that the engine has applied. Every later AppendAt
// fails. Close the log, open it again, and build the state anew. The new state may have the change
// or not: the log may have kept it, or the engine may have saved it.
//
// Before the engine sends a message about a record, it waits for the record, with Wait or with
// [Log.WaitDurable]. A vote in the meta has no LSN: wait for its Pending. Readers of the state see
// changes that are not durable yet. If they must not, apply each change after its Wait, in the
// order of the log, as package machine does.
//
// To save its state, the engine copies state and applied under its lock, and makes the copy
// durable, for example with Replace of package files. Then it calls TruncateFront(applied+1). It
// need not wait for the log. Only one goroutine at a time may do these three steps. Otherwise an
// older copy could replace a newer one, after the log has dropped the records between them.
// TruncateFront frees whole segments, except for the newest. [Log.Reclaim] gives back the rest.
//
// At the next start the engine first loads the copy, and syncs the copy's directory, since the last
// process may have died before it did so. Then it opens the log with these [Options], and replays
// the records after applied:
//
//	CoveredLSN  applied. If a power loss has taken records that the copy has, the next append still
//	            gets the LSN applied+1. With a lower one, the next replay would skip it
//	MustExist   true if there is a copy. Then a missing log is an error
//	ExpectLSN   applied, but only if the engine waits for that record before it saves the copy.
//	            Then a log that ends earlier is damaged, and Open returns an error whatever
//	            CoveredLSN is
//
// # Concurrency
//
// Any goroutine may call any method of [Log] at any time, also in the body of a loop over
// Records or Follow. A [Batch] and a [Reader] are for one goroutine at a time. The log calls
// [Hooks] one at a time on a goroutine of its own. A hook may call any method except for Close.
//
// One Log at a time has a directory open for writing. A second Open for writing returns
// [ErrLocked]. With Options.ReadOnly a log takes no lock and works beside the writer, also from
// other processes. Its records up to [Log.DurableLSN] are durable. The writer may still be syncing
// those after it, and a power loss may take them. The log then gives their LSNs to other records.
// So Follow and [Reader.Wait] stop at DurableLSN, while Read and Records go on to LastLSN.
// If another user must read the log, create the directory with the right permissions before the
// first Open. The files get the same ones, or Options.FilePerm. If root opens a log, new files
// belong to the owner of the directory.
//
// The directory must be on a local file system, because a network file system may honour neither
// the lock nor the syncs. On Unix the lock is flock of the directory. The log locks the file LOCK
// only where directories cannot be locked, as on Windows.
//
// # Errors
//
// After a failed write or sync the log takes no more appends. Appends that were under way
// return [ErrUnknownOutcome], later ones [ErrFailed]. Durable records can still be read. The
// log never repeats a failed sync. To go on, close the log and open it again.
//
// A full disk does not end the log. Appends that do not fit return [ErrNoSpace] and are certainly
// not in the log. Later appends succeed again when there is space. But if an AppendAsync was lost
// and nobody has waited for it, Sync must return its error first. If the log cannot make a file,
// because too many are open or permission is missing, appends return [ErrNotReady]. They are
// certainly not in the log either. Options.Logger gets a line when the log fails, when it begins to
// refuse appends, and when it takes appends again.
//
// If the process has no descriptor left, the log closes an idle file, and syncs it first if it was
// written to. If that sync fails, the log takes appends until it next syncs that file, and fails then.
// If the file has records that are not durable, that happens in Close at the latest. The log reports
// nothing as durable that the failed sync may have lost.
//
// Do not move, replace or remove the directory of a log that is open for writing, and mount nothing
// over it. Before the log begins its next segment, it checks that the directory is still in its
// place. If it is not, the log fails with [ErrFailed]. Until then it writes to its own directory,
// wherever that is now. It never touches a new directory at the old path. If its newest segment is
// removed, the next sync fails, and so does the log.
//
// # Recovery
//
// Open reads only the part of the log that a crash can have touched. It tells a torn tail from
// corruption by the watermarks. Damage below the highest watermark is corruption, since those
// bytes were durable. Open then returns a [CorruptError] and changes nothing, unless
// Options.Recovery is PointInTime or Options.PassDamage is set. Damage above it is a torn tail, which
// Open cuts off.
//
// In one case Open cannot tell the two apart. The log notes a sync only in the next group that it
// writes. If the groups of the last sync are damaged before that, they look like an interrupted
// write. If one flipped bit explains that, in a record of up to 16 KiB, Open repairs it. Otherwise
// Open cuts them off and reports their records as ambiguous. If the log would then end before
// [Options.ExpectLSN], Open returns a CorruptError instead. The next note comes soon: with the next
// append or Sync, after 100 ms without one (except under SyncNone), or in Close. Package recovery
// explains the rest.
//
// Open repairs flipped bits in up to four headers or records, and lists them in Report.Flipped. A
// read-only log repairs nothing, and shows those records once a writer has opened the log. A flipped
// bit can hide other damage, such as a lost segment. Open then refuses the log and changes nothing.
// walctl verify calls that log ambiguous until walctl repair has flipped the bit back.
//
// After an ambiguous tail, a raft node starts and votes as usual. Up to half of the tails that
// power losses leave are ambiguous, although nothing is damaged. But the node must never open its
// log with PointInTime and go on under its old identity. It may have lost entries that it has
// acknowledged, and its vote, and would vote twice. Let it join again as a new node.
//
// Open notices a missing or shortened file only if another file has a note of it, and appends do not
// wait for the sync of that note. So if the newest file is lost or cut after one of these crashes, only
// ExpectLSN detects it:
//   - A power loss within 100 ms after the log has begun its first segment since Open, or a segment
//     for a truncation. FRONT names such a segment before the first acknowledgement.
//   - A crash after a full segment or a Rotate, before the background has written and synced the seal
//     of the old segment. That seal names the new one.
//   - A power loss just after the newest file has grown. The log notes the size in FRONT before a
//     record in the new part counts as durable, but leaves that sync to the operating system. On a full
//     disk the note may come later, or be left out.
//
// Open does not verify older records. Each read verifies its record and returns a [CorruptError]
// if it is damaged. The other records still read: see package [recovery]. To find such damage
// early, use [recovery.Inspect], the command walctl verify, or [Options.ScrubRate].
//
// If Open returns a CorruptError, run walctl repair: it repairs what it can without any loss. walctl
// recover saves every record that can be read. PointInTime ends the log before the damage, and gives
// up all later records. New ones would get their LSNs, so it also wants [Options.ReuseLSNs].
//
// If the records do not depend on one another, set [Options.PassDamage]. Open then reports the damage and
// goes on, and only the damaged records are lost.
//
// A read error is no damage. A record that the disk cannot read gives an [UnreadableError], and stays in the log.
// All that does not need those bytes goes on. Open returns that error if they may hide the end of the log or its
// newest meta. A read-only log then shows what it can read, and [Log.Err] and its readers return the error at the end.
//
// # Encryption and compression
//
// Options.Codec encrypts records and metas, compresses records, or does both: see [NewCodec]. Checksums
// cover the stored bytes, so recovery, the scrub and a backup need no key. If a key is missing or
// wrong, Open or the read returns [ErrKey], and changes nothing.
//
// # How to copy a log
//
// Call [Log.Checkpoint], or run walctl backup. Other tools may damage the copy of a log that is in
// use. The file docs/library/backup.md says what each tool does, and how to restore a copy. Package
// archive copies a log continuously, and restores it to an LSN or a time.
//
// # Where things are
//
// This package is the API. An append passes through five packages below it:
//
//	internal/intake  builds a batch, checks the sizes, and encodes the records
//	internal/commit  the order of appends, and group commit: one goroutine leads and
//	                 writes for all, and the others wait
//	internal/tail    the newest segment: every write and sync, rotation and truncation
//	internal/supply  the next segment, which is made in the background
//	internal/chain   all segments as readers see them
//
// A read-only log has only the last one, and internal/viewer follows the directory. Checkpoint lets
// internal/backup write the copy. The packages on top of the log use its API, and internal/inner for the rest.
//
// These are the files here. The tests of x.go are in x_test.go and x_*_test.go.
//
//	log.go         Log, Err, Close
//	options.go     Options, policies, limits, Hooks; hooks.go calls the hooks
//	errors.go      the errors that callers test
//	append.go      Append, AppendAsync, Pending, Sync, Rotate
//	batch.go       Batch
//	codec.go       Codec, which internal/format/codec at the root implements; keys.go finds missing keys
//	truncate.go    TruncateFront, Reclaim, TruncateBack, Reset, Hold
//	open.go        Open; recovered.go logs what Open recovered; copy.go syncs a restored copy
//	admit.go       refuses a log that has an owner, was restored, or lacks its journal
//	readonly.go    Open for reading
//	read.go        Read; accepted.go reads the records that are not visible yet
//	reader.go      Reader, Records; reader_follow.go has Follow; history.go checks the readers of a read-only log
//	checkpoint.go  Checkpoint
//	stats.go       counters; histogram.go counts durations
//	scrub.go       verifies old segments in the background
//
// Package segment documents the format of the files, package recovery the decisions after a
// crash.
package wal
