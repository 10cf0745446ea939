// Command peers measures Tidemark and other write-ahead logs for Go, in the same rounds and
// with the same work:
//
//	cd bench/peers && go run . -dir DIR
//
// The comment in bench/main.go explains the method and the report.
//
// The rivals are Pebble's record writer, etcd's wal, raft-wal, tidwall/wal and the log of
// Prometheus. RocksDB joins if db_bench is installed. These rules keep the comparison fair:
//
//   - Each log is used as its authors intend. Its options are in a file of its own, and go.mod has
//     its version.
//   - A log without group commit is measured a second time, "batched": with a batcher that adds it.
//   - Pebble's writer and Tidemark are both measured on new files and on recycled ones.
//   - The log of Prometheus does not sync its appends, so the durable workloads leave it out.
//   - If a log promises less than the others, such as no checksum, the end of the report says so.
package main

import (
	"flag"
	"fmt"
	"os"

	"github.com/tidemark/tidemark/bench/internal/load"
	"github.com/tidemark/tidemark/wal"
)

func main() {
	c := load.Flags(flag.CommandLine)
	svg := flag.String("svg", "", "draw the chart of durable appends to this `FILE`")
	flag.Parse()
	c.More = load.Callers(pebble(true))
	rep, err := c.Run(os.Stdout, load.Tidemark("tidemark", wal.Options{}), peers()...)
	if err == nil && rep != nil && *svg != "" {
		err = chart(rep, *svg)
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "peers:", err)
		os.Exit(1)
	}
}

func peers() []load.Target {
	return append([]load.Target{
		load.Truncated("tidemark, truncated", wal.Options{}),
		pebble(false), pebble(true),
		etcd(), load.Batched(etcd()),
		raftWAL(), load.Batched(raftWAL()),
		tidwall(), load.Batched(tidwall()),
		prometheus(),
	}, rocksDB()...)
}

// segmentSize returns the size of a segment in bytes.
func segmentSize(o load.Options) int64 {
	if o.SegmentSize == 0 {
		return wal.DefaultSegmentSize
	}
	return o.SegmentSize
}
