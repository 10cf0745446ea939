// Faults runs a cluster of "tidemark serve" processes under load, breaks it, and checks the
// history. Run it as root on Linux, in the directory service:
//
//	go run ./faults -row 3
//	go run ./faults -row all
//	go run ./faults -smoke
//	go run ./faults -row all -partitions 50
//	go run ./faults -row upgrade -old PROGRAM
//
// A row is one scenario. The table in rows.go names the function of each row, and the comment of
// that function describes it. A bar is a pass mark in a row, and prints a line with ok or FAIL. The
// exit code is 1 if a row fails, and 2 if the rig cannot run.
//
// If a row fails, the rig prints the directory with its files: events.log with the faults,
// history.jsonl, and the output and data of each server. The flag -seed repeats the faults and their
// times, but not the timing of the processes. Row 2 needs 4 GiB of disk, and the others less than
// 1 GiB. Row 19 takes over half an hour.
//
// The rig changes nothing on the host except that directory and, while it runs, up to three loop
// devices. Each row has its own network, mount and process namespaces. The kernel removes them when
// the rig ends, even after SIGKILL.
//
// # The load
//
// In most rows, these clients use one partition:
//
//   - 64 idempotent writers each pipeline 1 to 9 records about every 100 ms. Half of them use the
//     Go client, and half franz-go.
//   - Two readers follow the log, one over each protocol. They must never return an error.
//   - A writer, a reader and a probe are pinned to each member, and never retry. The probe reads
//     the high watermark with LINEARIZABLE.
//
// The write gap of a fault is the longest time in which no writer of a protocol gets an
// acknowledgement. It includes the search for the new leader. For that search, franz-go has a
// MetadataMinAge and a backoff of 100 ms. It fails its records if a server is killed before the first
// answer on a connection, and the rig prints such errors.
//
// # What each row must show
//
// At the end of each row with load, package internal/check must find no anomaly in the history. All
// members must have the same batches at the same LSNs, and "tidemark verify" must find each directory
// sound. No server may end unless the row expects it.
//
// No row can pass without its fault. The rules of nft must count dropped packets, and strace must
// report the calls that it has changed.
//
// # What the rig does not try
//
//   - Delayed or reordered packets, and disks that tear or reorder writes. The simulation in package
//     cluster has both.
//   - Clocks that jump or drift.
//   - Compaction and TLS.
//   - Transactions outside the rows 24 and upgrade, and with other clients than franz-go.
//   - Damage in the meta log, or on a majority of one partition.
//   - Network faults that last longer than 60 s, or that separate clients from members.
//   - Separate machines. All members share the processors and one disk, so the times are those of
//     one busy machine.
//
// # Where things are
//
//	main.go     the flags, and the namespaces of a row
//	rows.go     the table, and the rows about processes and networks; rowsdisk.go, rowsmembers.go,
//	            rowslogs.go, rowsgroups.go, rowslinks.go, rowsroom.go, rowsplacement.go, rowsoperator.go and
//	            rowstransactions.go have the others
//	rig.go      what all rows share: bars, waiting, and the command
//	member.go   starts and stops the servers
//	network.go  cuts links; disk.go slows, fails and damages disks
//	load.go     the clients; figures.go measures their history
//	verdict.go  the checks at the end of each row
package main
