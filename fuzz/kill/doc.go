// Package kill kills processes that write a log, or cuts the power of their file system. Then it
// verifies that the log kept its promises:
//
//	go test ./fuzz/kill -v
//
// The commands fuzz/soak and fuzz/histories have other workloads, with the same operations, records
// and judge.
//
// # Processes
//
// A process does Work: several goroutines append in every possible way, and others truncate,
// rotate, close and open the log. The process reports each call into a pipe. After its end, package
// fuzz/internal/judge compares the log with that report. Then the next process continues with the same log.
//
// # How a process ends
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
package kill
