// Package compact keeps only the newest record of each key in a write-ahead log.
//
// The caller appends to its [wal.Log] as before. [Log.Compact] copies the records that are still
// needed into closed logs, and then truncates the front of the caller's log. [Log.Records] reads
// both as one. A [Format] finds the keys in the caller's records. [Keyed] makes one for the simple
// case: one key in each record.
//
// # Words
//
//	tail       the caller's log, which takes the appends
//	run        a closed log with the records that a compaction has kept
//	manifest   the file that names the runs
//	item       a value with a position, and maybe a key. A record has any number of items
//	position   the number of an item, which never changes. With Keyed it is the LSN of the append
//	tombstone  an item that deletes its key
//	clean      the part in the runs. The rest is dirty
//
// # Promises
//
//   - An item is dropped in only three cases: a newer, durable item has its key; it is an expired
//     tombstone; or [Log.Trim] drops it. So only a trim drops items without a key. The caller can
//     add two more cases: Item.Transient and Pass.Void.
//   - A damaged record stops a compaction, unless the caller gives it up with Pass.Lost.
//   - A key occurs at most once in the runs. So no older item outlives a tombstone.
//   - A tombstone stays for Pass.KeepTombstones, counted from the moment when it enters a run. A
//     reader that reaches the end within that time misses no deletion. The wall clock measures
//     that time, so a jump forward shortens it.
//   - The item at the last position of the runs stays, even if it is an expired tombstone. So a
//     reader that has seen the last item knows that it is at the end.
//   - A crash, an I/O error or a full disk loses nothing. Compaction commits one run at a time, by
//     replacing the manifest. Only then does it drop the input of that run. With Pass.Step, that
//     input may be a single segment of an older run.
//   - Readers go on while runs are replaced. A reader that stalls delays nothing.
//   - [Open] reports a lost manifest, a lost run, and a tail from an older or newer copy.
//
// Only this package may truncate the front of the tail. Call Log.Trim instead of TruncateFront.
// Call Reset only after [Log.Stage]. TruncateBack must not drop records that a [Pass] has covered.
//
// To copy a log, stop compaction, and copy the tail together with the directory of the runs.
//
// # Replicas
//
// Each replica of a log compacts its committed records by itself. A replica that is below the tail
// of the others needs their runs. [Log.Chunk] reads them, and [Log.Stage] stores them beside the
// old ones. The reset of the tail then replaces the runs too, in the same step.
//
// # Files
//
//	manifest             the commit point
//	manifest.tmp         zeros, which keep space for the next manifest on a full disk
//	<first>-<random>/    a run
//
// The manifest is a [Manifest] as one line of JSON. A second line has the CRC-32C of the first,
// without its newline, as eight hex digits.
//
// A run is a write-ahead log. Its records start at the LSN after Run.Replaced, which is usually 0. Its meta is
// the name of its directory. Each of its records has four unsigned varints, and then the caller's data:
//
//	first    the first position of the record
//	count    the number of its positions, with those of dropped items; at least 1
//	gap      the number of positions between it and the next record, or the end of the run
//	cleaned  when it first entered a run, in ms since 1970. 0 means the Cleaned of this run
package compact
