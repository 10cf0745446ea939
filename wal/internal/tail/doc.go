// Package tail writes the newest part of a log. It packs appends into groups, writes the groups to
// segments, and syncs them. Readers see a group once it is synced or, if the log is relaxed, once
// it is written.
//
// A [Tail] belongs to one goroutine at a time, the leader. Package commit passes it on.
//
// # File system calls
//
// Under SyncAlways, one append makes these calls:
//
//	write 0000000000000001.seg 4096+n
//	sync 0000000000000001.seg
//
// A rotation makes these:
//
//	sync 0000000000000001.seg         unless it is synced
//	write 0000000000000002.seg 4096+n the opening group, with the first records
//	sync 0000000000000002.seg
//
// Then the log seals the first segment and makes the next one, in the background. Under the other
// policies the log is relaxed: it syncs while the next leader writes (see relaxed.go). Under SyncNone it is
// also lazy: it syncs no segment that a truncation may soon drop (see lazy.go).
package tail
