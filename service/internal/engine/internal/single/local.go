package single

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"

	"github.com/tidemark/tidemark/internal/owner"
	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/engine/internal/partition"
	"github.com/tidemark/tidemark/service/internal/engine/internal/partition/ondisk"
	"github.com/tidemark/tidemark/service/internal/engine/internal/storage"
	"github.com/tidemark/tidemark/service/internal/entry"
	"github.com/tidemark/tidemark/service/reason"
	"github.com/tidemark/tidemark/wal"
)

// local is a partition of a single server, and its committer. An entry is committed once it is
// durable. The goroutine that waits for an append also writes and settles it, so a lone append runs
// on a single goroutine.
type local struct {
	*partition.Log
	ondisk.Direct

	server   *Server
	number   int
	fileless *storage.Fileless           // of its log
	first    atomic.Pointer[firstAppend] // nil unless one is under way
	ifEmpty  error                       // nil unless the meta log proves that it has had records

	leader   partition.Leader
	backlog  *backlog
	standing standing // under backlog.mu

	sync.Mutex // is held while an append takes its place, which may wait for the disk
	header     []byte
	hasLost    bool
}

func (s *Server) newLocal(c *pb.LogCommand, n int) *local {
	p := &local{server: s, number: n, fileless: s.dir.Fileless(c.LogId), leader: s.Coordinator(), backlog: &s.backlog}
	p.Log = partition.New(s.set.Env(p.admit), s.dir.Locate(c, n), c.Config, p)
	p.Of = p.Files
	p.ifEmpty = s.proofs.CheckEmpty(p.Name, c.LogId, n)
	p.SetLeader(partition.Leadership{Term: partition.LocalTerm, Here: true})
	return p
}

// open opens the files of a partition that the meta log has.
func (p *local) open() error {
	saved, err := p.LoadCheckpoint()
	if err != nil {
		return err
	}
	log, err := p.server.dir.OpenPartition(p.Location, p.Config(), saved.LSN)
	if err != nil {
		return err
	}
	p.SetWAL(log)
	err = p.Recover(saved)
	bounds, _ := p.Bounds() // it fails only after Close
	if err == nil && bounds.Next == 0 && p.ifEmpty != nil && p.server.dir.AcceptedLoss(p.Location) == "" {
		err = p.ifEmpty
	}
	if err == nil { // a copy of a running server may still list it
		err = storage.Translate(p.Name, p.fileless.Remove(p.number))
	}
	if err != nil {
		p.CloseRuns()
		log.Close()
		return err
	}
	p.server.dir.NoteLoss(p.Location, log, fmt.Sprint("offset ", bounds.Next))
	return nil
}

// SetWAL gives the partition its write-ahead log. The backlog asks for the sync of each append.
func (p *local) SetWAL(log *wal.Log) {
	owner.Attend(log)
	p.Log.SetWAL(log)
}

// orBroken returns p, unless err has kept it from opening.
func (p *local) orBroken(err error) partition.Managed {
	if err == nil {
		return p
	}
	err = cmp.Or(p.server.dir.CheckLink(p.Location), err)
	p.server.dir.Logger.Error("a partition cannot be opened; the others are served", "error", err)
	return partition.Broken{Cause: err, Lead: p.leader}
}

func (p *local) Err() error                                     { return storage.Failure(p.Name, p.WAL()) }
func (p *local) Describe(partition.Leadership) partition.Leader { return p.leader }
func (p *local) KeepsLastEntry() bool                           { return true }

// Stats also reports a failed checkpoint, which the write-ahead log learns only with its next write.
func (p *local) Stats() partition.Stats {
	s := p.Log.Stats()
	s.Err = cmp.Or(s.Err, p.server.dir.CheckpointFailureOf(p.Location))
	return s
}

func (p *local) Advise(err error) error {
	if reason.Of(err) != reason.Corrupt {
		return err
	}
	return storage.WithAdvice(err, "Run tidemark verify, which names the repair. If that cannot help, "+
		"give up the damaged records with: tidemark logs compact LOG --drop-damaged")
}

func (p *local) ReadBarrier(context.Context) error {
	_, err := p.Bounds()
	return err
}

// Ready refuses appends to a failed log. The next Open may find its lost proposals, so no condition can be judged.
func (p *local) Ready() error {
	p.awaitFirst(context.Background())
	if p.hasLost {
		return p.Err()
	}
	return nil
}

// Write appends e to the write-ahead log, and does not wait for the sync.
func (p *local) Write(f *partition.Proposal, e entry.Entry, lsn wal.LSN) (err error) {
	if !p.HasWAL() {
		f.Pending.Last = lsn
		p.first.Store(newFirstAppend(e))
		return nil
	}
	f.Pending, err = p.appendAt(lsn, e)
	if err != nil && p.drain() > 0 { // the cause may be an earlier proposal that has failed unnoticed
		return partition.ErrMoved
	}
	return p.server.translateWrite(p.Name, err)
}

// appendAt leaves it to the log to copy the payload. Only the first entry needs a batch, which also sets the owner.
func (p *local) appendAt(lsn wal.LSN, e entry.Entry) (wal.Pending, error) {
	if lsn > 1 || p.WAL().Meta() != nil {
		p.header = entry.Entry{Header: e.Header}.Append(p.header[:0])
		return p.WAL().AppendContext(context.Background(), lsn, p.header, e.Payload)
	}
	var b wal.Batch
	e.Append(b.Extend(e.Size())[:0])
	b.SetFirst(lsn)
	b.SetMeta([]byte(p.Owner))
	return p.WAL().AppendBatchAsync(&b)
}

// SetOwner takes the lock, so that the first append cannot undo it.
func (p *local) SetOwner(owner string) error {
	p.Lock()
	defer p.Unlock()
	p.awaitFirst(context.Background())
	return p.Direct.SetOwner(owner)
}

func (p *local) Queue(f *partition.Proposal) {
	if first := p.first.Load(); first != nil {
		go p.appendFirst(f, first)
		return
	}
	p.backlog.add(p, f.Pending)
}

// Wait returns the outcome of f.
func (p *local) Wait(ctx context.Context, f *partition.Proposal) error {
	p.backlog.callers.Add(1)
	defer p.backlog.callers.Add(-1)
	return p.wait(ctx, f)
}

func (p *local) wait(ctx context.Context, f *partition.Proposal) error {
	if !f.Done() {
		if err := p.awaitFirst(ctx); err != nil {
			return err
		}
	}
	if !f.Done() {
		p.backlog.ask(p, f.Pending)
		switch err := f.Pending.Wait(ctx); {
		case err == nil:
			p.Settle()
		case errors.Is(err, ctx.Err()):
			return storage.Translate(p.Name, err)
		}
	}
	if !f.Done() {
		p.Lock()
		p.drain()
		p.Unlock()
	}
	return f.Err()
}

// Settle commits the proposals that are durable. The LSN of a proposal cannot belong to another
// entry: after a failure, SetFirst refuses every append until drain has removed the lost ones.
func (p *local) Settle() { p.CommitUpTo(p.WAL().LastLSN()) }

// drain waits for all proposals, commits those that succeed, and returns the number of the others.
// The caller holds the lock.
func (p *local) drain() (lost int) {
	p.awaitFirst(context.Background())
	errs := make(map[*partition.Proposal]error)
	for _, f := range p.Proposals() {
		errs[f] = p.server.translateWrite(p.Name, f.Pending.Wait(context.Background()))
	}
	p.Settle()
	lost = p.Abort(func(f *partition.Proposal) error {
		if errs[f] == nil {
			panic("engine: an append has succeeded, and the log does not have it")
		}
		return errs[f]
	})
	p.hasLost = p.hasLost || lost > 0
	return lost
}

func (p *local) Close(cause error) error {
	p.Maintenance.Lock()
	defer p.Maintenance.Unlock()
	p.Lock()
	defer p.Unlock()
	if _, closed := p.Bounds(); closed != nil {
		return nil
	}
	p.drain()
	return p.Shut(cause, p.CloseWAL)
}
