package replica

import (
	"errors"
	"fmt"
	"strings"
	"time"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/engine/internal/storage"
	"github.com/tidemark/tidemark/service/internal/entry"
	"github.com/tidemark/tidemark/service/reason"
)

// ErrDiverged says that two members have different committed entries. Raft rules that out, as long as no member
// forgets what it has synced. The raft loop finds such a difference in a leader's messages, and package member/audit at rest.
var ErrDiverged = errors.New("the copies differ")

const (
	// maxRescue is the most bytes that a diverged replica copies into a file. Its log keeps them
	// anyway, and a large copy could fill the disk.
	maxRescue = 64 << 20

	saveAgainAfter = time.Second

	likelyCause = "Most likely a member was started on an older copy of its directory"
)

// Suspend makes the replica refuse clients, because its copy differs from that on the named members.
// It keeps voting, since its copy may be the right one.
func (p *Replica) Suspend(others []string) {
	err := reason.New(reason.NotLeader, "%s is not served on %s: %w here and on %s, and no majority confirms either. %s. "+
		"Start all voters. If that does not help, stop the member whose records you give up, and replace it",
		p.Name, p.host.Peers.Self().Name, ErrDiverged, strings.Join(others, " and "), likelyCause)
	p.state.Lock()
	if p.hasStopped() || p.refusal() != nil {
		p.state.Unlock()
		return
	}
	p.Refuse(err)
	p.state.Unlock()
	p.Logger.Error("this member does not serve a partition for now", "error", err)
}

// Resume undoes Suspend. In any other state, it does nothing.
func (p *Replica) Resume() {
	p.state.Lock()
	defer p.state.Unlock()
	if !p.hasStopped() && p.refusal() != nil {
		p.Refuse(nil)
	}
}

// hasStopped reports whether the replica will never serve again. The caller holds the lock of state.
func (p *Replica) hasStopped() bool { return p.state.diverged || p.state.damaged || p.state.closed }

// differs reports whether the replica is suspended or diverged.
func (p *Replica) differs() bool { return errors.Is(p.refusal(), ErrDiverged) }

// HasDiverged reports whether the replica has stopped because its entries differ.
func (p *Replica) HasDiverged() bool {
	p.state.Lock()
	defer p.state.Unlock()
	return p.state.diverged
}

// AnyDiverged reports whether HasDiverged was ever true for a replica of this host. It saves a look at all of them.
func (h *Host) AnyDiverged() bool { return h.anyDiverged.Load() }

// Diverged implements raft.Guard.
func (p *Replica) Diverged(index uint64) {
	p.markDiverged()
	p.host.Peers.Bonds.End() // or the others would take this member's pings for heartbeats of the group
	p.host.Go(func() {
		err := p.Group.Save(nil, func(s *pb.ReplicaState) { s.Diverged = true })
		if err != nil {
			p.Logger.Error("the stop is not on record; after a restart, the partition runs until it notices the difference again",
				"error", err)
		}
		if err := p.rescue(index); err != nil {
			p.Logger.Warn("the records that differ are only in the log: get them with tidemark dump", "error", err)
		}
	})
}

// markDiverged makes all calls of the partition fail for good, and tells the operator.
func (p *Replica) markDiverged() {
	err := reason.New(reason.NotLeader, "%s is stopped on %s: %w here and on the other members. %s. "+
		"Keep the records that differ: they are in a file *.diverged in its directory, or else only in tidemark dump. "+
		"Those of open transactions are in a file *.undecided. "+
		"Then start %[2]s on an empty directory, and run: tidemark members replace %[2]s",
		p.Name, p.host.Dir.Name, ErrDiverged, likelyCause)
	p.Logger.Error("this member stops a partition", "error", err)
	p.host.anyDiverged.Store(true)
	p.state.Lock()
	defer p.state.Unlock()
	p.state.diverged = true
	if !p.state.closed {
		p.Refuse(err)
	}
}

// rescue copies the records that differ into a file. The entry with that index differs, and the
// histories of the other members may show an earlier one.
func (p *Replica) rescue(index uint64) error {
	for _, other := range p.host.AskHistories(nil) {
		fork, err := p.Group.Fork(other.Of(p.Group.ID))
		if err == nil && fork != 0 {
			index = min(index, fork)
		}
	}
	p.Maintenance.Lock() // keeps the files open
	defer p.Maintenance.Unlock()
	if !p.differs() { // it was closed meanwhile
		return storage.ErrStopping
	}
	lacked, err := p.lackedAfter(index - 1)
	if err != nil {
		return err
	}
	size := 0
	for e, err := range lacked {
		if err != nil {
			return err
		}
		size += e.Size()
		if size > maxRescue {
			return fmt.Errorf("they have more than %d MiB", maxRescue>>20)
		}
	}
	if !p.host.Dir.Space.MayCopy(2 * int64(size)) { // JSON is larger
		return errors.New("a copy would use the disk's reserve")
	}
	return p.saveRecords(lacked)
}

// Keep implements raft.Guard. Until the file is durable, the partition stays behind on this member.
func (p *Replica) Keep(entries []entry.Entry, saved func()) {
	p.host.Go(func() {
		for attempt := 0; !p.isClosed(); attempt++ {
			err := p.host.Dir.Space.Ballast.Lend(storage.ForRecords, func() error {
				return p.saveRecords(each(entries))
			})
			if err == nil {
				saved()
				return
			}
			if attempt == 0 {
				p.Logger.Warn("this member cannot save the records that the leader lacks, and stays behind until it can",
					"error", err)
			}
			if err := p.host.Sleep(saveAgainAfter); err != nil {
				return
			}
		}
	})
}
