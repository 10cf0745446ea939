//go:build linux

package main

import (
	"bufio"
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/cespare/xxhash/v2"

	"github.com/tidemark/tidemark/service/internal/check"
	"github.com/tidemark/tidemark/service/internal/entry"
	"github.com/tidemark/tidemark/wal"
)

// finish stops the load and the servers, and judges what all rows must show.
func (r *rig) finish() {
	r.settle()
	r.stopLoad()
	members := r.up()
	r.converge(members, logName, 0)
	var holders [][]*member
	if len(r.mu.wide) > 0 {
		holders = r.holders()
	}
	for partition, members := range holders {
		r.converge(members, wideName, uint32(partition))
	}
	r.stop(members...)
	r.compare(members, logName)
	for _, m := range members {
		_, err := execute(patience, r.program, "verify", m.data)
		r.must(err)
	}
	r.bar(true, "tidemark verify: all %d members are sound", len(members))

	h := r.collect(members)
	anomalies := h.Check()
	r.bar(len(anomalies) == 0, "%d anomalies in %d appends (%d acknowledged), %d linearizable reads and %d readers",
		len(anomalies), len(h.Appends), len(r.acked(r.since(0), r.allLanes()...)), len(h.Probes), len(h.Readers))
	for _, anomaly := range anomalies {
		r.figure("%v", anomaly)
	}
	var picture bytes.Buffer
	windows, err := h.CrossCheck(&picture)
	if err != nil {
		r.must(errors.Join(err, os.WriteFile(filepath.Join(r.dir, "porcupine.html"), picture.Bytes(), 0o644)))
	}
	r.bar(windows > 0, "porcupine: %d windows are linearizable", windows)
	if len(r.mu.wide) > 0 {
		r.judgeWide(holders)
	}
	if failures := r.failures(protocols...); len(failures) > 0 {
		r.figure("errors of the idempotent writers: %v", failures)
	}
}

// judgeWide checks the history of each partition of -partitions against the files of its members.
func (r *rig) judgeWide(holders [][]*member) {
	var anomalies []string
	var acked, used int
	for partition, h := range r.mu.wide {
		for _, m := range holders[partition] {
			h.Replicas = append(h.Replicas, r.replicaOf(m, wideName, uint32(partition)))
		}
		for _, anomaly := range h.Check() {
			anomalies = append(anomalies, fmt.Sprintf("partition %d: %v", partition, anomaly))
		}
		n := len(slices.DeleteFunc(slices.Clone(h.Appends), func(a check.Append) bool { return a.Outcome != check.Acked }))
		acked, used = acked+n, used+min(n, 1)
	}
	r.bar(len(anomalies) == 0 && acked > 0, "log %s: %d anomalies in %d acknowledged appends to %d of %d partitions",
		wideName, len(anomalies), acked, used, len(r.mu.wide))
	for _, anomaly := range anomalies[:min(len(anomalies), 10)] {
		r.figure("%s", anomaly)
	}
}

// converge waits until all members have the same end in a partition. An append without an answer
// may still move it.
func (r *rig) converge(members []*member, log string, partition uint32) {
	r.await("the members to have the same end", func() bool {
		ends := map[uint64]bool{}
		for _, m := range slices.Concat(members, members) {
			offsets, err := ask(m.client.Log(log).Partition(partition).Linearizable().Offsets)
			if err != nil {
				return false
			}
			ends[offsets.HighWatermark] = true
		}
		return len(ends) == 1
	})
}

// compare checks that stopped members have the same batches at the same LSNs: header and payload.
func (r *rig) compare(members []*member, log string) {
	var first map[wal.LSN]uint64
	for _, m := range members {
		sums := map[wal.LSN]uint64{}
		r.dump(m, log, func(lsn wal.LSN, e entry.Entry) {
			if e.Kind == entry.KindRecords {
				sums[lsn] = xxhash.Sum64(fmt.Append(nil, e.Header, xxhash.Sum64(e.Payload)))
			}
		})
		if first == nil {
			first = sums
		} else if !maps.Equal(first, sums) {
			r.bar(false, "log %s: the %d batches of %s differ from the %d of %s", log, len(sums), m.name, len(first), members[0].name)
			return
		}
	}
	r.bar(len(first) > 0, "log %s: all %d members have the same %d batches", log, len(members), len(first))
}

// replica reads the log from the files of a member, with the records that are not committed.
func (r *rig) replica(m *member) check.Replica { return r.replicaOf(m, logName, 0) }

func (r *rig) replicaOf(m *member, log string, partition uint32) check.Replica {
	var records []check.Record
	report := r.dumpPartition(m, log, partition, func(_ wal.LSN, e entry.Entry) {
		for record, err := range entry.Records(e) {
			r.must(err)
			records = append(records, check.Record{Offset: record.Offset, Value: decode(record.Value)})
		}
	})
	replica := check.Replica{Name: m.name, Start: report.Start}
	for _, record := range records {
		if want := replica.Start + uint64(len(replica.Values)); record.Offset == want {
			replica.Values = append(replica.Values, record.Value)
		} else if record.Offset >= replica.Start {
			r.fatal("the files of %s have offset %d, want %d", m.name, record.Offset, want)
		}
	}
	return replica
}

// collect completes the history with the logs of the members. The load must have stopped.
func (r *rig) collect(members []*member) *check.History {
	for _, m := range members {
		r.mu.history.Replicas = append(r.mu.history.Replicas, r.replica(m))
	}
	return &r.mu.history
}

// failures counts the errors of the appends in some lanes.
func (r *rig) failures(lanes ...string) map[string]int {
	r.mu.Lock()
	defer r.mu.Unlock()
	counts := map[string]int{}
	for f, n := range r.mu.errors {
		if slices.Contains(lanes, f.lane) {
			counts[f.why] += n
		}
	}
	return counts
}

// checkReaders ends the row if a reader with retries has returned an error.
func (r *rig) checkReaders() {
	r.mu.Lock()
	defer r.mu.Unlock()
	if problems := r.mu.problems; len(problems) > 0 {
		r.fatal("%s", strings.Join(problems[:min(len(problems), 5)], "\n"))
	}
}

// saveHistory writes one JSON object a line. Times are nanoseconds since the start of the row.
func (r *rig) saveHistory() {
	file := r.output("history.jsonl")
	w := bufio.NewWriter(file)
	put := json.NewEncoder(w).Encode // Flush returns the error.
	r.mu.Lock()
	defer r.mu.Unlock()
	put(map[string]any{"Lanes": r.mu.lanes})
	for _, a := range r.mu.history.Appends {
		put(a)
	}
	for _, p := range r.mu.history.Probes {
		put(p)
	}
	for _, reader := range r.mu.history.Readers {
		put(reader)
	}
	for partition, h := range r.mu.wide {
		put(map[string]any{"Partition": partition, "Appends": h.Appends})
	}
	r.must(errors.Join(w.Flush(), file.Close()))
}
