package partition

import (
	"github.com/tidemark/tidemark/service/internal/engine/internal/partition/committed"
	"github.com/tidemark/tidemark/wal"
)

// Snapshot returns the snapshot for a write-ahead log that starts after entry lsn.
func (p *Log) Snapshot(lsn wal.LSN) ([]byte, error) {
	h, err := p.Header(lsn, new([]byte))
	if err != nil {
		return nil, err
	}
	return p.tracker.snapshotAt(committed.After(lsn, h)), nil
}

func (p *Log) checkpointIfDue() error {
	p.Maintenance.Lock()
	defer p.Maintenance.Unlock()
	if !p.tracker.needsCheckpoint(p.env.CheckpointEvery) {
		return nil
	}
	return p.checkpoint()
}

// checkpoint saves the committed state, unless the file has it already. Appends go on meanwhile.
// The caller holds Maintenance.
func (p *Log) checkpoint() error {
	s, cost := p.tracker.unsavedState()
	if cost == 0 || !p.HasWAL() {
		return nil
	}
	// After a crash, the checkpoint must not be ahead of the commits that the write-ahead log shows.
	if err := p.committer.Sync(); err != nil {
		return err
	}
	s.Annex = nil
	if p.env.Annex != nil {
		s.Annex = p.env.Annex(s.LSN)
	}
	if err := p.env.Dir.Replace(p.CheckpointFile(), committed.EncodeCheckpoint(s, p.Owner)); err != nil {
		return err
	}
	p.tracker.noteSaved(cost)
	return nil
}
