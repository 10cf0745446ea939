// Package partition is one partition, whichever way it commits. It admits appends, gives them their
// offsets, recognizes repeated ones, reads, applies retention, and decides when to compact. Packages
// single and replica each supply a [Committer].
//
// The offsets of a compacted partition lie like this:
//
//	          Start         Manifest.End       HighWatermark      Next
//	trimmed     |   the runs     |    the tail       |   proposals   |
//
// The runs are the files with the records that compaction has kept. The tail is the rest of the committed entries,
// in the write-ahead log. A partition that was never compacted has no runs. Readers see the runs and the tail.
//
// A [Log] consists of these parts. Each uses only parts that are listed before it:
//
//	aborts.Roots     the index of the aborted transactions
//	committed.State  the result of the committed entries, and its encoding
//	ondisk.Files     the write-ahead log, the runs and the checkpoint
//	tracker          the committed state and the proposals in memory, under one lock
//	reader           cursors and searches
//
// The Log itself has the operations that need several parts: appends, markers, checkpoints, trims and retention.
// The [Cleaner] compacts the Logs of a server.
package partition
