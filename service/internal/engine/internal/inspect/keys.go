package inspect

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/tidemark/tidemark/adapter/etcdraft"
	"github.com/tidemark/tidemark/recovery"
	"github.com/tidemark/tidemark/service/compact"
	"github.com/tidemark/tidemark/service/internal/engine/internal/storage"
	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/files"
)

// Checksums cover the stored bytes. So a check that lacks a key goes on with them alone.

// metaOf returns the meta of the write-ahead log that plan describes.
func (d *directory) metaOf(plan *recovery.Plan) ([]byte, error) {
	if plan.Meta == nil {
		return nil, nil
	}
	return d.Codec.DecodePiece(recovery.Piece{Kind: recovery.PieceMeta, Path: plan.Report.Dir, Codec: plan.MetaCodec, Data: plan.Meta})
}

// checkKeys opens a write-ahead log, since that may need a key that no record has.
func (d *directory) checkKeys(dir string) error {
	if d.Codec == nil {
		return nil
	}
	log, err := d.ReadLog(dir)
	if err == nil {
		log.Close()
	}
	return err
}

// noteMissingKey marks a report. A missing key is a finding only if the caller has passed some keys.
func (d *directory) noteMissingKey(r *Report, cause error) {
	if r.Encrypted = true; d.Codec != nil {
		r.add(findingOf(cause, nil))
	}
}

// checkSnapshots verifies the checksums of all snapshot files in r.Dir. Only the meta says which one counts.
func (d *directory) checkSnapshots(r *Report) {
	names, _ := d.List(r.Dir) // examine has listed it
	for _, name := range names {
		index, ok := storage.SnapshotIndex(name)
		if !ok {
			continue
		}
		_, err := etcdraft.ReadSnapshot(files.OS(), r.Dir, index, d.Codec)
		if _, gone := os.Stat(filepath.Join(r.Dir, name)); err != nil && !errors.Is(err, wal.ErrKey) && gone == nil {
			r.add(findingOf(err, nil))
		}
	}
}

// lacksKey reports whether err is about a missing key. It notes the first such error.
func (c *partitionCheck) lacksKey(err error) bool {
	if !errors.Is(err, wal.ErrKey) {
		return false
	} else if c.missingKey == nil {
		c.missingKey = storage.Translate(c.Name, err)
		c.directory.noteMissingKey(&c.report, err)
	}
	return true
}

// decrypt returns the record in a piece. For a missing key, it sets c.missingKey and returns no error.
func (c *partitionCheck) decrypt(piece recovery.Piece) (wal.Record, error) {
	if c.progress(len(piece.Data)); piece.Codec == 0 && c.directory.Codec != nil {
		c.report.Plain++
	}
	data, err := c.directory.Codec.DecodePiece(piece)
	if c.lacksKey(err) {
		err = nil
	}
	return wal.Record{LSN: piece.LSN, Data: data}, err
}

// presumedOwner stands for the owner in a meta that cannot be read.
func (c *partitionCheck) presumedOwner(m compact.Manifest) string {
	if m.End > 0 {
		return c.Owner + storage.WithRuns
	}
	return c.Owner
}

// doubtDamage is for a check without the meta log. Only that could tell a partition that has lost all
// segments from the rest of an interrupted creation or deletion.
func (c *partitionCheck) doubtDamage() {
	const advice = "If this log was being created or deleted, nothing is wrong. To know that, verify with --keys."
	segments, _ := c.store.List(c.WALDir)
	if slices.ContainsFunc(segments, func(name string) bool { return strings.HasSuffix(name, ".seg") }) {
		return
	}
	findings := c.report.Findings
	c.report.Verdict, c.report.Findings = Sound, nil
	for _, f := range findings {
		if f.Verdict == Damaged {
			f.Verdict, f.Advice = Doubtful, advice
		}
		c.report.add(f)
	}
}

// forgetOffsets removes all offsets from the report, unless the check has seen all entries.
func (c *partitionCheck) forgetOffsets() {
	if c.missingKey == nil {
		return
	}
	c.report.Start, c.report.Next, c.report.Uncommitted = 0, 0, nil
	for i := range c.report.Findings {
		c.report.Findings[i].Offsets = nil
	}
}
