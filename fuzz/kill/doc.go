// Command kill tests the log with real processes. It has two workloads for long runs:
//
//	go run ./fuzz/kill -for 2h -dir DIR soak
//	go run ./fuzz/kill -for 10m -dir DIR histories
//
// Its tests kill processes that write a log, or cut the power of their file system:
//
//	go test ./fuzz/kill -v
//
// All use the operations, the records and the model of package fuzz/internal/judge.
//
// # soak
//
// Two processes use one log each. One process is killed at random moments and started again. The
// other runs all the time, and sometimes closes and opens its log. Both append, follow, read single
// records, and truncate at both ends. Sometimes the disk seems to be full: calls that need space
// fail within the process. So the workload needs neither root nor its own disk.
//
// After each kill, and at the end, the judge compares the log with the report of its process. The memory,
// descriptors, goroutines and disk space of the process that is not killed must not grow: see soak_slopes.go.
//
// # histories
//
// After a truncation or a restored backup, an LSN can get a new record. A reader must never mix
// records from before and after that, and must never report damage in a healthy log. Each record
// names its LSN, and the operation that wrote the record before it. So a reader sees at once if two
// consecutive records do not belong together.
//
// The writer appends batches from several goroutines, truncates at both ends and resets. It often
// closes the log and opens it with another policy. At times it puts a backup in the place of the
// log. Segments are small, so their files are soon recycled. A scrub runs too.
//
// Readers in the same process and in others read at random places, iterate, follow, and examine the
// log as walctl verify does.
//
// # The tests
//
// A process does Work: several goroutines append in every possible way, and others truncate,
// rotate, close and open the log. The process reports each call into a pipe. After its end, the
// judge compares the log with that report. Then the next process continues with the same log.
//
// A process ends in one of four ways:
//
//   - It is killed at a random moment.
//   - strace kills it at the nth system call of one kind, for every n.
//   - strace makes the nth system call of one kind fail, for every n.
//   - The ioctl FS_IOC_SHUTDOWN shuts its file system down, ext4 or xfs. The page cache is lost, as
//     after a power cut.
//
// The last way needs root, loop devices, e2fsprogs, xfsprogs and the flag -powercut. It tries four
// journal modes of ext4, and verifies the rules of package vfs for file systems against a real kernel.
// It cannot find a missing flush of the device: the device keeps all that the kernel has written to it.
//
// # The simulated disk beside a kernel
//
// With the same flag and btrfs-progs, TestSimulationAllowsWhatTheKernelLeaves makes random calls on
// the simulated disk and on ext4, XFS and btrfs. Then it cuts the power between two calls. The rules of
// the simulation must allow the names, sizes and bytes that the kernel has left.
package main
