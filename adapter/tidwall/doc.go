// Package wal has the API of github.com/tidwall/wal v1.2.1, and keeps the entries in a Tidemark
// log. Every entry has a checksum, a batch is atomic, and [Open] recovers the log after a crash.
//
// To use it, change the import path of a program. The files have another format, so copy an
// existing log with [Import] or with the command tidwall-import.
//
// A log is a sequence of entries. The first entry of a new log has the index 1, and each write
// names the index after the last one. Truncations drop entries at either end. The index of an entry
// is the LSN of its record in Tidemark, and the data is the same, so the command walctl reads the
// log.
//
// # Durability
//
// A write returns when it is durable. With Options.NoSync it returns when the operating system has
// it. A power loss may then lose the writes since the last [Log.Sync], newest first. Truncations
// and Close are always durable when they return.
//
// # Concurrency
//
// Any goroutine may call any method of a Log at any time. A write of index n+1 may begin while the
// write of index n waits for the disk. Such writes share one sync. A program that holds its own
// lock around each write shares none: use a [Batch] there.
//
// # Differences from tidwall/wal
//
//   - Open locks the directory. A second Open fails until the first Log is closed.
//     No option turns the lock off: a second Open would take a write under way for an interrupted one.
//   - Open reports damage with Tidemark's ErrCorrupt, and not with that of this package.
//   - Open creates no log in a directory with other files or directories, except for hidden ones.
//   - An entry or a batch has at most 1 GiB of data.
//   - The options LogFormat, SegmentCacheSize and NoCopy do not change how the log works.
//   - Options has one more field, and cannot be compared with ==. Open does not change it.
//   - After an I/O error in a write or a sync, all writes fail until the log is opened again. A
//     full disk does not have this effect.
//   - A Log has goroutines, which end with Close.
//   - Each Read takes its entry from the file, and verifies it. tidwall/wal keeps segments in memory,
//     so it reads a small log faster.
//   - The log makes and syncs a new segment after each Open. So tidwall/wal is faster if a program
//     opens a log for a single write.
//
// tidwall/wal refuses the directory and its copies, and changes nothing. Its error names the file
// 10000000000000000000.END, and is no ErrCorrupt.
package wal
