package main

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/stretchr/testify/require"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/engine"
	"github.com/tidemark/tidemark/service/internal/servertest"
)

// standby is the second member of a cluster. It is a learner, so the leader commits without it.
type standby struct {
	*servertest.Server
	fork *logModel // all that it had when it stopped; nil while it runs
}

// failOver takes the next step towards a forced promotion.
func (h *history) failOver() {
	switch {
	case h.standby == nil:
		h.addStandby()
		if h.oneIn(2) {
			h.stopStandby()
		}
	case h.standby.fork == nil:
		h.stopStandby()
	default:
		h.promoteStandby()
	}
}

// addStandby makes a cluster of the single server.
func (h *history) addStandby() {
	h.note("the server founds a cluster")
	h.kafka.hangUp()
	h.server.Stop()
	h.moveTo(h.start(h.server.Options.Engine.Dir, &engine.Cluster{Manual: true, Bootstrap: true}))
	h.standby = &standby{Server: h.start(filepath.Join(h.root, h.name("data")), &engine.Cluster{Manual: true})}
	h.call("members", "add", h.standby.Name(), h.standby.PeerAddr, "--learner").ok(h.t)
	h.awaitCoordinator()
}

// awaitCoordinator lets a new coordinator finish the transactions that it has found.
func (h *history) awaitCoordinator() {
	e := h.server.Engine
	h.await("the markers", func() bool {
		return engine.TransactionsOf(e).Confirm(h.t.Context()) == nil && !slices.ContainsFunc(engine.TransactionsOf(e).All(), lacksMarkers)
	})
	h.pause()
	for n := range h.model.partitions {
		h.takeMarkers(n, h.entries(h.server.Options.Engine.Dir, n))
	}
}

func lacksMarkers(t *pb.Transactor) bool {
	return strings.HasPrefix(engine.TransactionState(t), "Prepare")
}

// awaitStandby returns when the standby has all entries, and knows that they are committed.
func (h *history) awaitStandby() {
	h.await("the standby to catch up", func() bool {
		m := findMember(h.server.Engine.Status(h.t.Context()), h.standby.Name())
		return m.Live && m.Settled && !m.Behind && m.LagEntries == 0
	})
	time.Sleep(3 * engine.TickEvery)
}

func (h *history) stopStandby() {
	h.awaitStandby()
	h.note("%s stops", h.standby.Name())
	h.standby.Stop()
	h.standby.fork = new(h.model.clone())
	for range h.random.IntN(12) { // these are the steps that a promotion will lose
		h.pause()
		h.clientSteps.take(h.random)
	}
}

// promoteStandby gives up all that the leader has done since the fork. The old leader then returns as the standby.
func (h *history) promoteStandby() {
	old, lost := h.server, h.model
	h.kafka.hangUp()
	h.stopProducers()
	old.Stop()
	fork := h.standby.fork
	h.model = fork.clone()
	h.moveTo(h.standby.Server)
	h.server.Restart()
	said := h.call("promote", h.server.Name(), "--force").ok(h.t)
	for n := range h.model.partitions {
		p := &h.model.partitions[n]
		require.Regexp(h.t, fmt.Sprintf(`\ndefault +%d +offsets from %d on\n`, n, p.end()), said)
		p.rewritten = time.Now()
		p.cleanBelow = max(p.cleanBelow, min(lost.partitions[n].cleanBelow, p.end())) // the old leader may keep its runs
	}
	require.Contains(h.t, said, `"tidemark append --records -f FILE" appends those records again.`)
	require.Contains(h.t, said, `append the output of "tidemark dump FILE --keys KEYS" instead.`)
	require.Contains(h.t, said, "For a partition with transactions, append only *.committed.diverged.")
	for _, id := range h.model.open() {
		h.model.decisions[id] = decision{aborted, time.Now()}
	}

	h.note("%s returns", old.Name())
	old.Options.Engine.Cluster.Bootstrap = false
	old.Restart()
	h.standby = &standby{Server: old}
	h.awaitStandby()
	h.awaitCoordinator()
	for n := range h.model.partitions {
		h.checkSaved(&lost, fork, n, h.appendDiverged(n))
	}
	h.awaitStandby()
	h.checkReaders()
	for n := range h.model.partitions {
		h.dump(old.Options.Engine.Dir, n)
	}
}

var (
	savedFile = regexp.MustCompile(`^default-(\d+)\.id\d+\.from\d+\.[0-9a-f]{8}(\..+)$`)
	savedFate = map[string]fate{".diverged": committed, ".committed.diverged": committed, ".undecided": undecided}
)

// appendDiverged does what promote advises with the old leader's files of a partition. It returns their records, and removes them.
func (h *history) appendDiverged(n int) map[fate][]logRecord {
	dir := h.standby.Options.Engine.Dir
	files, err := os.ReadDir(dir)
	require.NoError(h.t, err)
	saved := map[fate][]logRecord{}
	for _, file := range files {
		parts := savedFile.FindStringSubmatch(file.Name())
		if parts == nil || digits(parts[1]) != n {
			continue
		}
		f, isKnown := savedFate[parts[2]]
		require.True(h.t, isKnown, "the old leader has left the file %s", file.Name())
		path := filepath.Join(dir, file.Name())
		lines := h.run("dump", path).ok(h.t)
		if h.keys != "" {
			require.NoError(h.t, os.WriteFile(path, []byte(lines), 0o600))
		}
		records := h.parseRecords(lines)
		saved[f] = append(saved[f], records...)
		if f == committed {
			h.call("append", "-p", fmt.Sprint(n), "--records", "-f", path).ok(h.t)
			h.model.append(n, noTransaction, records...)
		}
		require.NoError(h.t, os.Remove(path))
	}
	return saved
}

// checkSaved compares those records with lost, the model of the old leader. The files may also have records from before the fork.
func (h *history) checkSaved(lost, fork *logModel, n int, saved map[fate][]logRecord) {
	p, forkEnd := &lost.partitions[n], fork.partitions[n].end()
	for f, records := range saved {
		for i, r := range records {
			require.Contains(h.t, lost.records(n, f, 0, p.end()), r, "a file has a record that is not %v", f)
			require.True(h.t, i == 0 || records[i-1].Offset < r.Offset, "a file has %v twice, or too late", r)
		}
	}
	for _, s := range p.slots {
		f := lost.fateOf(s)
		isLost := s.Offset >= forkEnd || f == committed && fork.fateOf(s) == undecided // the promotion aborts that transaction
		if s.isMarker || !isLost || lost.mayLack(n, s.logRecord) {
			continue
		}
		if f != aborted {
			require.Contains(h.t, saved[f], s.logRecord, "no file has this %v record", f)
		}
		if s.Offset >= p.cleanBelow {
			h.reached[map[fate]situation{committed: divergedCommitted, aborted: divergedAborted, undecided: divergedUndecided}[f]]++
		}
	}
}
