// Command bench measures Tidemark on this machine:
//
//	go run ./bench -dir DIR -run 'durable, (1|64) goroutine' -rounds 7 -for 5s
//	go run ./bench -dir DIR -run '^streams|^encryption|^archive'
//
// DIR is a directory on the file system to measure. The command in bench/peers also measures
// other write-ahead logs, in the same rounds.
//
// Use an idle machine. All workloads together take long, so print them with -list and choose some
// with -run. Those of the archive need about 6 GiB in DIR. For a quick look at a disk, use
// "walctl fsync-test DIR" instead.
//
// # Method
//
// In each round all logs do the same work, one after the other, in a new random order. Each begins
// in an empty directory. The results are medians over the rounds. A ratio is computed within each
// round first, so a machine that changes from minute to minute has little effect on it. It can
// therefore differ from the ratio of two columns.
//
// Before and after the logs, a loop without a log writes and syncs the same bytes. That loop is
// "the disk". If its two results differ by more than a tenth, the round does not count. If fewer
// than half of the rounds are that steady, all count, since the median of a few would be mostly
// chance. For records of 1 MiB the loop bypasses the page cache, while the log copies each record twice.
//
// In an open loop, appends arrive at a fixed rate. Their latency counts from the moment at which
// the call should have begun.
//
// The target "tidemark" writes new files. The target "tidemark, truncated" recycles its files: it
// drops old records as it grows, and keeps about two segments.
//
// A virtual machine with a memory balloon may stall its disk about two seconds after much memory
// was freed, as between two turns. That hits any log, and shows in the p99.9 of a short round.
//
// The workload "archive, restore" compares a restore with a synced copy of the log's segments. Both
// read from the page cache. The archive is a directory, so no workload measures S3.
//
// # The report
//
//	vs disk         throughput relative to the disk
//	vs first        throughput relative to the first log of the table
//	records a sync  records for each flush that the device has seen
//	stored B/B      bytes in the files for each byte of data
//	written B/B     bytes written to the device for each byte of data
//
// The report ends with the goals of load/goals.go, which are ratios to the disk or to a rival.
// A missed goal does not change the exit code.
//
// # Before you tune the log
//
// Each of the following choices rests on a benchmark. Run it before and after you change the choice.
//
// While syncs are small, the log fills new segments with zeros. A sync then needs no commit of the
// file system's journal. With large syncs, the zeros would only raise the p99. Recycled files save
// that commit too, and the device writes less.
//
//	go run ./bench -run 'durable, 64 goroutines'
//
// The last expected committer leads the group, so all committers share one sync, not half of them.
// The others park, because a yield beside a computing goroutine takes milliseconds.
//
//	go test ./wal -run - -bench BesideComputing -benchtime 1x -timeout 1h
//	go test ./wal -run - -bench WaysToWait -benchtime 200x
//
// Most committers only reserve room under the lock, and one call wakes them all. With about eight
// of them, a second thread often takes the last one, and with it the sync. Such a sync is slower.
//
//	go run ./bench -run 'durable, 8 goroutines'
//
// An append tries the lock for a moment before it parks. A sync.Mutex would park at once while
// other goroutines are ready to run.
//
//	go run ./bench -run '^streams, appends'
//
// The log writes asynchronous appends in small pieces. The kernel copies one while the next is queued.
//
//	go run ./bench -run 'never waited'
//
// A reader reads little at first, so a loop over one record does not pay for a large read. A
// read-only log continues its last scan, so a follower reads only the new bytes. Several
// goroutines verify segments, because a second core speeds that up.
//
//	go test ./wal -run - -bench ShortReads
//	go test ./wal -run - -bench 'ReadOnly$' -benchtime 200x
//	GOMAXPROCS=1 go run ./bench -run verify
//
// # Designs that the log does not use
//
//   - RWF_DSYNC takes as long as a write and a sync: see BenchmarkDurableWrite in internal/vfs.
//   - O_DIRECT is slower on recycled files.
//   - One channel that wakes a whole group allocates in each round.
//   - Hashing a record in a borrowed buffer is slower than hashing it in its place in the queue.
//   - Writing a part of a group while the rest gathers gains little, and nothing on ext4 with a journal.
//   - Two halves that always take turns are faster only for very many committers without work of their own.
//   - If committers woke one another, their work after the append would stay on one core. That
//     gains a few percent, and only for up to 64 committers without such work.
//   - Zeros that are timed to fall between two syncs are no faster.
//   - syncfs would let many new logs share a sync. But it writes the data of other programs, and on
//     XFS it need not flush the cache of the disk.
//   - Writing large records without a copy is no faster.
//   - Memory maps would save a copy. But an I/O error would end the process, and a recycled file
//     would change under its readers.
//   - Separate logs do not share a flush of the device: see BenchmarkFlush in load.
package main

import (
	"flag"
	"fmt"
	"os"
	"slices"

	"github.com/tidemark/tidemark/bench/internal/load"
	"github.com/tidemark/tidemark/wal"
)

func main() {
	c := load.Flags(flag.CommandLine)
	encryption, err := load.Encryption()
	store := flag.String("store", "", "the `DIRECTORY` for archives of running logs, best on another disk; default: that of -dir")
	if flag.Parse(); err == nil {
		c.More = slices.Concat(load.Streams(), encryption, load.Archive(*store))
		_, err = c.Run(os.Stdout, load.Tidemark("tidemark", wal.Options{}), load.Truncated("tidemark, truncated", wal.Options{}))
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "bench:", err)
		os.Exit(1)
	}
}
