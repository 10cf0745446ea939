package probe

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/tidemark/tidemark/service/internal/engine/internal/logset"
	"github.com/tidemark/tidemark/service/internal/engine/internal/replica"
	"github.com/tidemark/tidemark/service/internal/gen/peerpb"
)

const producersTimeout = 3 * time.Second

// Refresh gets the stats of the partitions that this member does not serve. It has the parameters of engine.Placement.Refresh.
func (p *Prober) Refresh(ctx context.Context, all []*logset.Log, want func(*logset.Log, uint32) bool, barrier bool) {
	remotes := map[ReplicaKey]*replica.Remote{}
	asked := GroupsByMember{}
	for _, log := range all {
		for n, managed := range logset.PartitionsOf(log) {
			remote := replica.RemoteOf(managed)
			if remote == nil || want != nil && !want(log, uint32(n)) {
				continue
			}
			holder := remote.Holder()
			if holder == nil {
				remote.Report.Store(nil)
				continue
			}
			group := logset.SlotOf(log, n).Group()
			remotes[ReplicaKey{holder.Id, group}] = remote
			asked.Add(holder.Id, group)
		}
	}
	before := map[ReplicaKey]*peerpb.GroupReport{}
	for key, remote := range remotes {
		before[key] = remote.Report.Load()
	}
	reports := p.Probe(ctx, asked.Members(), func(member uint64) *peerpb.Probe {
		return &peerpb.Probe{Groups: asked[member], Barrier: barrier}
	})
	answers := reports.ByReplica()
	for key, remote := range remotes {
		replaceReport(remote, before[key], answers[key])
	}
}

// replaceReport replaces old by answer. Both may be nil. Another caller may have stored a report meanwhile, and
// may be about to read it. Only a newer one replaces that.
func replaceReport(remote *replica.Remote, old, answer *peerpb.GroupReport) {
	for {
		replaced := remote.Report.CompareAndSwap(old, answer)
		if replaced || answer == nil {
			return
		}
		old = remote.Report.Load()
		if old != nil && old.HighWatermark >= answer.HighWatermark {
			return
		}
	}
}

// NoteAppendsElsewhere is logset.Set.Elsewhere: it raises the times of the producers' last appends to those that
// the live members know. Without it, a producer that is busy on other members could lose its name.
func (p *Prober) NoteAppendsElsewhere(lastMs map[uint64]int64) {
	if !p.host.Peers.Placed.Load() {
		return
	}
	ctx, cancel := context.WithTimeout(p.host.Life, producersTimeout)
	defer cancel()
	ids := slices.Sorted(maps.Keys(lastMs))
	reports := p.Probe(ctx, p.host.Peers.Live(), func(uint64) *peerpb.Probe { return &peerpb.Probe{Producers: ids} })
	for _, report := range reports {
		for id, ms := range report.AppendedMs {
			lastMs[id] = max(lastMs[id], ms)
		}
	}
}
