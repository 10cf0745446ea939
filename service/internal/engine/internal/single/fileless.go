package single

import (
	"context"
	"slices"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/engine/internal/catalog/logs"
	"github.com/tidemark/tidemark/service/internal/engine/internal/partition"
	"github.com/tidemark/tidemark/service/internal/engine/internal/storage"
	"github.com/tidemark/tidemark/service/internal/entry"
	"github.com/tidemark/tidemark/wal"
)

// This file gives a partition its files: when it is created, or with its first append. See [storage.Fileless].

// addPartitions opens the partitions that a log lacks. undo closes them, also after an error.
func (s *Server) addPartitions(c *pb.LogCommand) (undo func(cause error), err error) {
	slots := s.logs.Closed(c)
	atOnce := !s.dir.IsWorthFileless(len(slots))
	if !atOnce {
		if err := s.listFileless(c, slots); err != nil {
			return func(error) {}, err
		}
	}
	_, undo, err = s.logs.Open(slots, func(at logs.Slot) (partition.Managed, error) {
		p := s.newLocal(c, at.N)
		if atOnce { // whatever a failed attempt has listed
			return p, p.makeFiles()
		}
		return p, p.begin(p.makeFiles)
	})
	return undo, err
}

// listFileless durably lists the new partitions of a log.
func (s *Server) listFileless(c *pb.LogCommand, slots []logs.Slot) (err error) {
	name := storage.PartitionName(c, 0)
	if err := s.dir.Space.Take(name, int64(len(slots))*storage.NewPartitionSize, c.Config); err != nil {
		return err
	}
	var partitions []int
	for _, at := range slots {
		partitions = append(partitions, at.N)
	}
	s.unlocked(func() { err = s.dir.Fileless(c.LogId).Add(partitions) })
	return storage.Translate(name, err)
}

// begin readies a partition for calls. Unless it is fileless, withFiles opens or makes its files.
func (p *local) begin(withFiles func() error) error {
	isFileless, err := p.fileless.Has(p.number, p.Location)
	if err != nil {
		return err
	}
	if isFileless && p.ifEmpty != nil {
		return p.ifEmpty
	}
	if isFileless {
		return p.BeginWithoutWAL()
	}
	return withFiles()
}

// makeFiles makes the write-ahead log. After an error the partition has none.
func (p *local) makeFiles() error {
	log, err := p.server.dir.CreatePartition(p.Location, p.Config())
	if err != nil {
		return err
	}
	return p.useFiles(log)
}

// admit books the space of an append. The first one also books the files, since its caller may not wait for them.
func (p *local) admit(where string, size int64, config *pb.LogConfig) error {
	if !p.HasWAL() {
		size += storage.NewPartitionSize
	}
	return p.server.dir.Space.Take(where, size, config)
}

// makeFilesInTurn is makeFiles for any number of concurrent callers. It books no space.
func (p *local) makeFilesInTurn() (err error) {
	var log *wal.Log
	p.server.inTurn(func() { log, err = p.server.dir.CreateAdmittedPartition(p.Location, p.Config()) })
	if err != nil {
		return err
	}
	return p.useFiles(log)
}

func (p *local) useFiles(log *wal.Log) error {
	if err := p.fileless.Remove(p.number); err != nil { // the commit point
		log.Close()
		return storage.Translate(p.Name, err)
	}
	p.SetWAL(log)
	return nil
}

// firstAppend is an append that waits for the files. It runs on its own goroutine, so the partitions of one
// request share their syncs. Until it is done, its proposal has only an LSN, and other writes wait.
type firstAppend struct {
	entry entry.Entry
	done  chan struct{}
}

func newFirstAppend(e entry.Entry) *firstAppend {
	e.Payload = slices.Clone(e.Payload)
	return &firstAppend{entry: e, done: make(chan struct{})}
}

func (p *local) appendFirst(f *partition.Proposal, first *firstAppend) {
	defer close(first.done)
	defer p.first.Store(nil)
	var pending wal.Pending
	err := p.makeFilesInTurn()
	if err == nil {
		pending, err = p.appendAt(1, first.entry)
	}
	if err != nil {
		p.Logger.Warn("the first append has failed; the next one tries again", "error", err)
		err = p.server.translateWrite(p.Name, err)
		p.Abort(func(*partition.Proposal) error { return err })
		return
	}
	p.SetPending(f, pending)
	p.backlog.add(p, pending)
}

// awaitFirst waits for a first append that is under way. It fails only if ctx ends.
func (p *local) awaitFirst(ctx context.Context) error {
	first := p.first.Load()
	if first == nil {
		return nil
	}
	select {
	case <-first.done:
		return nil
	case <-ctx.Done():
		return storage.Translate(p.Name, ctx.Err())
	}
}

// CountPartitions returns the numbers of the partitions with and without files. It waits until all are open.
func (s *Server) CountPartitions() (withFiles, fileless int) {
	for _, p := range s.logs.All() {
		if log, err := p.Opened(); err == nil && !log.HasWAL() {
			fileless++
		} else {
			withFiles++
		}
	}
	return withFiles, fileless
}
