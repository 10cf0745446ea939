package main

import (
	"context"
	"strings"
	"time"

	"github.com/stretchr/testify/require"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/backup"
)

// backupModel is the backup of the present server.
type backupModel struct {
	dir  string
	runs []backupRun // only those that have stored something

	restarted time.Time // the last restart of the server
}

type backupRun struct {
	began, ended time.Time
	series       int
	restarted    time.Time // the last restart before the run

	catalog logModel // when the run began, and took the outcomes and the group
	copied  logModel // when it ended. Each partition has only the offsets that the run has copied
}

func (h *history) backUp() {
	run := backupRun{began: time.Now(), series: 1, restarted: h.backups.restarted, catalog: h.model.clone()}
	isFull := false
	if n := len(h.backups.runs); n > 0 {
		run.series = h.backups.runs[n-1].series
		isFull = h.oneIn(8)
	}
	if isFull {
		run.series++
	}
	take := h.backUpAtOnce
	if h.pieceSize > 0 {
		take = h.backUpSlowly
	}
	// If a run stores nothing, a restore must find all of its records in the run before.
	if stored := take(&run, isFull); stored {
		h.backups.runs = append(h.backups.runs, run)
		return
	}
	last := h.backups.runs[len(h.backups.runs)-1]
	for n, p := range run.catalog.partitions {
		require.Equal(h.t, p.slots, last.copied.partitions[n].slots, "the run has stored nothing")
	}
}

func (h *history) backUpAtOnce(run *backupRun, isFull bool) (stored bool) {
	args := []string{"backup", h.backups.dir}
	if isFull {
		args = append(args, "--full")
	}
	said := h.call(args...).ok(h.t)
	stored = !strings.HasPrefix(said, "Nothing is new")
	require.Contains(h.t, said, "The backup has all records")
	require.Contains(h.t, said, formatTime(h.backups.asOf(run, stored).UnixMilli()))
	run.ended = time.Now()
	run.copied = run.catalog
	return stored
}

// asOf returns the time that a run must report.
func (b backupModel) asOf(run *backupRun, stored bool) time.Time {
	if stored {
		return run.began
	}
	return b.runs[len(b.runs)-1].began
}

// backUpSlowly lets the clients go on between the pieces of a run. It uses the command's writer, since the command has no place for that.
func (h *history) backUpSlowly(run *backupRun, isFull bool) (stored bool) {
	h.note("a slow run of the backup begins; full: %v", isFull)
	store, err := openStore(h.t.Context(), h.backups.dir)
	require.NoError(h.t, err)
	var last *pb.BackupCursor
	stepsLeft := 8 // so compaction cannot outrun the copy
	read := func(ctx context.Context, req *pb.ReadBackupRequest) (*pb.BackupPiece, error) {
		if last != nil && !backup.IsPoint(last) {
			h.pause()
			for ; stepsLeft > 0 && !h.oneIn(3); stepsLeft-- {
				h.clientSteps.take(h.random)
				h.pause()
			}
		}
		piece, err := h.server.Engine.ReadBackup(ctx, req)
		if len(piece.GetCursor()) > 0 {
			last, err = backup.DecodeCursor(piece.Cursor)
			h.note("the backup is at %v", last.GetPositions())
		}
		return piece, err
	}
	w := backup.Writer{Store: store, Read: read, Full: isFull, Warn: func(text string) { h.t.Error(text) }}
	result, err := w.Run(h.t.Context())
	require.NoError(h.t, err)
	require.WithinDuration(h.t, h.backups.asOf(run, last != nil), result.AsOf, 0)
	if last == nil {
		return false
	}

	run.ended = time.Now()
	run.copied = h.model.clone()
	for n, at := range last.Positions {
		p := &run.copied.partitions[n]
		require.GreaterOrEqual(h.t, at.Next, run.catalog.partitions[n].end(), "the run lacks offsets from before its begin")
		require.LessOrEqual(h.t, at.Start, p.start, "the run has trimmed more than the server")
		require.GreaterOrEqual(h.t, at.Start, run.catalog.partitions[n].start, "the run has undone a trim")
		p.slots = p.slots[:at.Next]
		p.start = at.Start
	}
	return true
}
