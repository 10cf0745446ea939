package replica

import (
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"iter"
	"time"

	"github.com/tidemark/tidemark/service/engine/internal/catalog"
	"github.com/tidemark/tidemark/service/engine/internal/storage"
	"github.com/tidemark/tidemark/service/engine/raft"
	"github.com/tidemark/tidemark/service/entry"
	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/plain"
	"github.com/tidemark/tidemark/service/reason"
)

var ErrDiverged = errors.New("the copies differ")

const (
	// maxRescue is the most bytes that a stopped partition copies into a file. Its log keeps them
	// anyway, and a large copy could fill the disk.
	maxRescue = 64 << 20

	saveAgainAfter = time.Second

	likelyCause = "Most likely a member was started on an older copy of its directory"
)

// refuse makes all calls of the partition fail with cause, which wraps ErrDiverged. nil ends that.
// It reports whether anything has changed.
func (p *Replica) refuse(cause error) bool {
	p.own.Lock()
	defer p.own.Unlock()
	if p.own.stopped || p.own.damaged || p.own.closed || (cause == nil) == p.isOpen() {
		return false
	}
	p.Refuse(cause)
	return true
}

// isDiverged reports whether the partition has stopped, or waits for a majority to confirm its copy.
func (p *Replica) isDiverged() bool {
	_, err := p.Log.Bounds()
	return errors.Is(err, ErrDiverged)
}

// markStopped makes all calls of the partition fail for good, and tells the operator.
func (p *Replica) markStopped() {
	name := p.host.Dir.Name
	err := reason.New(reason.NotLeader, "%s is stopped on %s: %w here and on the other members. %s. "+
		"Keep the records that differ: they are in a file *.diverged in its directory, or else only in tidemark dump. "+
		"Then start %[2]s on an empty directory, and run: tidemark members replace %[2]s",
		p.Name, name, ErrDiverged, likelyCause)
	p.Logger.Error("this member stops a partition", "error", err)
	p.host.hasStopped.Store(true)
	p.own.Lock()
	defer p.own.Unlock()
	if p.own.stopped = true; !p.own.closed {
		p.Refuse(err)
	}
}

// Diverged implements raft.Guard.
func (p *Replica) Diverged(index uint64) {
	p.markStopped()
	p.host.Peers.Bonds.End()
	p.host.Go(func() {
		if err := p.Group.Save(nil, func(s *pb.ReplicaState) { s.Diverged = true }); err != nil {
			p.Logger.Error("the stop is not on record; after a restart, the partition runs until it notices the difference again", "error", err)
		}
		if err := p.rescue(index); err != nil {
			p.Logger.Warn("the records that differ are only in the log: get them with tidemark dump", "error", err)
		}
	})
}

// rescue copies the records that differ into a file. The entry with that index differs, and the
// histories of the other members may show an earlier one.
func (p *Replica) rescue(index uint64) error {
	for _, peer := range p.host.askHistories(nil) {
		fork, err := p.Group.Fork(raft.HistoryOf(peer.groups[p.Group.ID].GetHistory()))
		if err == nil && fork != 0 {
			index = min(index, fork)
		}
	}
	p.Maintenance.Lock() // keeps the files open
	defer p.Maintenance.Unlock()
	if !p.isDiverged() {
		return storage.ErrStopping
	}
	size := 0
	for e, err := range p.RecordsAfter(index - 1) {
		if size += e.Size(); err != nil {
			return err
		} else if size > maxRescue {
			return fmt.Errorf("they have more than %d MiB", maxRescue>>20)
		}
	}
	if !p.host.Dir.Space.MayCopy(2 * int64(size)) { // JSON is larger
		return errors.New("a copy would use the disk's reserve")
	}
	return p.saveRecords(p.RecordsAfter(index - 1))
}

// Keep implements raft.Guard. Until the file is durable, the partition stays behind on this member.
func (p *Replica) Keep(entries []entry.Entry, saved func()) {
	h := p.host
	h.Go(func() {
		for try := 0; !p.isClosed(); try++ {
			err := h.Dir.Space.Ballast.Lend(storage.ForRecords, func() error { return p.saveRecords(each(entries)) })
			if err == nil {
				saved()
				return
			} else if try == 0 {
				p.Logger.Warn("this member cannot save the records that the leader lacks, and stays behind until it can", "error", err)
			}
			select {
			case <-time.After(saveAgainAfter):
			case <-h.Life.Done():
				return
			}
		}
	})
}

func (p *Replica) isClosed() bool {
	p.own.Lock()
	defer p.own.Unlock()
	return p.own.closed
}

// Diverged implements raft.Guard. The member stops, since it may disagree with the others on which log has which id.
func (l *Meta) Diverged(index uint64) {
	l.host.Fail(reason.New(reason.Corrupt, "%s: %w: the other members have another entry %d. %s. "+
		"They may lack records too, so get those of this member with tidemark dump", storage.MetaName, ErrDiverged, index, likelyCause))
}

// Keep implements raft.Guard. The meta log goes on even if the file cannot be written. Otherwise no
// command could free a full disk.
func (l *Meta) Keep(entries []entry.Entry, saved func()) {
	l.host.Go(func() {
		defer saved()
		if err := l.host.saveCommands(entries); err != nil {
			l.Group.Logger.Error("dropping commands that the leader lacks, without a copy", "commands", len(entries), "error", err)
		}
	})
}

func (p *Replica) isOpen() bool {
	_, err := p.Log.Bounds()
	return err == nil
}

// A member saves the entries that its leader lacks in the data directory, as lines of JSON:
//
//	<log>-<partition>.id<log id>.from<offset>.<checksum>.diverged  records. An unknown log is @<id>
//	meta.<checksum>.diverged                                       commands of the meta log
//
// The id keeps two logs apart on a file system that ignores letter case. The checksum is that of the
// entries. So a file never replaces one with other records, and a crash leaves no second copy.
// With a codec, the checksum covers only their headers and sizes, since it could betray a short value.
//
// A file may also have records that the new leader has. That happens if the log was compacted, or if the member has missed an
// earlier takeover. A leader that only loses its leadership leaves no file.

const divergedSuffix = ".diverged"

func divergedFile(c *pb.LogCommand, partition uint16, offset uint64, checksum uint32) string {
	const format = "%.160s-%d.id%d.from%d.%08x" + divergedSuffix // the name of a file has at most 255 bytes
	return fmt.Sprintf(format, c.Log, partition, c.LogId, offset, checksum)
}

func each(entries []entry.Entry) iter.Seq2[entry.Entry, error] {
	return func(yield func(entry.Entry, error) bool) {
		for _, e := range entries {
			if !yield(e, nil) {
				return
			}
		}
	}
}

// summarize returns the first offset, the end and the checksum of entries.
func (h *Host) summarize(entries iter.Seq2[entry.Entry, error]) (first, end uint64, checksum uint32, err error) {
	var data []byte
	for e, err := range entries {
		if err != nil {
			return 0, 0, 0, err
		} else if data == nil {
			first = e.Base
		}
		if h.Dir.Codec != nil {
			e.Payload = make([]byte, len(e.Payload))
		}
		data = e.Append(data[:0])
		end, checksum = e.Next(), crc32.Update(checksum, crc32.MakeTable(crc32.Castagnoli), data)
	}
	return first, end, checksum, nil
}

// saveRecords returns once a file has the records, durably. If there are none, it makes no file.
func (p *Replica) saveRecords(entries iter.Seq2[entry.Entry, error]) error {
	first, end, checksum, err := p.host.summarize(entries)
	if err != nil || first == end {
		return err
	}
	path, err := p.host.Dir.WriteFile(divergedFile(p.log, uint16(p.Group.ID), first, checksum), func(w io.Writer) error {
		for e, err := range entries {
			if err != nil {
				return err
			}
			for r, err := range entry.Records(e) {
				if err == nil {
					err = p.host.Dir.WriteLine(w, plain.Marshal(r))
				}
				if err != nil {
					return err
				}
			}
		}
		return nil
	})
	if err == nil {
		p.Logger.Warn("saved the records that the leader lacks", "file", path, "first_offset", first, "last_offset", end-1)
	}
	return err
}

func (h *Host) saveCommands(entries []entry.Entry) error {
	_, _, checksum, _ := h.summarize(each(entries))
	path, err := h.Dir.WriteFile(fmt.Sprintf("meta.%08x%s", checksum, divergedSuffix), func(w io.Writer) error {
		for _, e := range entries {
			if c, err := catalog.Decode(e); err != nil {
				return err
			} else if err := h.Dir.WriteLine(w, plain.Marshal(c)); err != nil {
				return err
			}
		}
		return nil
	})
	if err == nil {
		h.Dir.Logger.Warn("saved the changes of logs and groups that the leader lacks", "file", path)
	}
	return err
}
