// Package fuzz tests the log on the disk states that a crash or damage can leave. README.md lists
// each claim with its test.
//
// # Crash states
//
// A Script is a short sequence of operations on a log. It runs once, on a disk in memory that
// knows which writes are not durable yet (memfs.Crash). After each call that changes a file, the
// test notes a Point: the state of the disk, and what the log has promised. The power may fail
// there.
//
// One point stands for many images of the disk. Each sector written since the last sync may be old
// or new. So may each name changed since the last sync of the directory, and each file may have any
// size that it had since. The test opens a log on each image, or on a sample if there are too many.
// A hash of all names, sizes and contents tells it which images it has seen before.
//
// The scripts are all sequences of up to five of eleven kinds of operation (Kinds), with several
// Settings. The shortest run first, and the scale says how many run. Others are longer, use all
// Operations, and are drawn at random. With -scale long, -states and -nested set the number of
// images, and -part 2/8 runs the second of eight parts of the scripts:
//
//	go test ./fuzz -run EveryCrashState -scale long -states 10000000 -timeout 0 -v
//	go test ./fuzz -run RecoveryMayCrash -scale long -nested 1000000 -timeout 0 -v
//
// # The oracle
//
// Package oracle performs the operations, and judges the results. KindScripts has scripts for each
// kind of operation that it knows.
//
// A view is the contents of a log: its first LSN, its records and its meta. A history has the
// view after each operation, in order. It also knows the oldest view that a power loss may leave,
// and the oldest one that the end of the process may leave. After a crash the log must equal that
// view or a later one. This one comparison proves that
//
//   - every acknowledged record is there, at its LSN, byte for byte,
//   - no record is missing between two others,
//   - nothing is left of an append that failed because the disk was full,
//   - a batch is there with all its records, its meta and its truncation, or not at all,
//   - records that a truncation dropped do not come back once it has returned, and
//   - FirstLSN, LastLSN and Meta belong to the same moment.
//
// The oracle's Checker also verifies that Open succeeds on every image, and on some without free
// space, in the other recovery mode, and read-only. A second Open must find the same log, repair
// nothing, and leave the files as they are. Three groups appended then must survive the next crash
// or Close. Recovery itself is crashed at each of its calls, and so is the recovery of some of the
// states that this leaves.
//
// After a failed sync the page cache may have pages that never reached the disk. The tests keep
// them, drop them at once, or drop them before or after the next Open. The records that this Open
// returns must be durable in all cases.
//
// The tests of the oracle break a promise of the log, one at a time. The oracle must notice each.
//
// # Damage
//
// Other tests damage a log and open it. Three results are allowed, and package refdecoder tells the
// test which one each case must have:
//
//   - Whole: all records are there.
//   - Short: the newest records are missing, because the damage looks like an interrupted write.
//     Open reports a torn or ambiguous tail.
//   - Refused: the log reports the damage.
//
// A log may be short only if nothing on the disk proves the missing records durable. Damage to a whole
// sector or file can destroy that proof, and the output counts such logs as lost. If one flipped bit
// is the cause, Open must bring the records back.
//
// The tests of a rescue and of a repair compare them with a reader that tries every place of every file.
package fuzz
