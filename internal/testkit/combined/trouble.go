package combined

import (
	"bytes"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"testing/synctest"
	"time"

	"github.com/tidemark/tidemark/internal/testkit/oracle"
	"github.com/tidemark/tidemark/segment"
	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/archive"
	"github.com/tidemark/tidemark/wal/journal"
)

func (h *history) restart() {
	h.stop()
	h.start()
}

// crash ends the process within an operation or after it. The power may fail too.
func (h *history) crash() {
	h.write()
	h.disk.KillAt(h.random.IntN(12))
	err := h.tryKind(h.anyKind())
	h.require(err == nil || h.disk.Killed(), "%v", err)
	h.killAndStart()
}

func (h *history) killAndStart() {
	isOwned := h.isOwned()
	h.kill()
	if h.oneIn(2) {
		h.say("the power fails")
		h.disk = h.disk.State().Draw(h.random.Uint64()).Disk()
		h.backup.touched = true
	}
	switch {
	case isOwned:
		h.appendPlainly()
	case h.shape == Journaled:
		h.openWrongly()
	}
	h.start()
}

// isOwned reports whether a set, a machine or a queue writes the log.
func (h *history) isOwned() bool {
	return h.program.Set() != nil || h.shape.hasMachines || h.shape.isQueue
}

// appendPlainly takes the set, the machine or the queue for a log. The next start shows whether that has done harm.
func (h *history) appendPlainly() {
	at := h.place(h.disk, logDir, h.codec)
	if p, err := OneLog.Open(at); err == nil {
		_ = errors.Join(p.Do(0, oracle.Op{Kind: oracle.AppendBatch, Data: []string{"no op"}}), p.Close()) // a refusal is right
	}
	h.checks["wrong door"]++
}

// openWrongly opens a journaled log without its journal, on a copy of the disk. That must give all records,
// or be refused.
func (h *history) openWrongly() {
	at, shape := h.place(h.disk.State().Oldest().Disk(), logDir, h.codec), OneLog
	way := pick(h, "plain", "read-only", "no journal", "renamed", "copied away")
	h.say("open: %s", way)
	switch way {
	case "read-only":
		at.Options.ReadOnly = true
	case "no journal":
		shape = Journaled
		dir := filepath.Join(root, journal.Dir)
		h.must(errors.Join(at.Disk.RemoveAll(dir), at.Disk.Mkdir(dir, 0o700)))
	case "renamed":
		shape = Journaled
		at.Dir = filepath.Join(root, "renamed")
		h.must(at.Disk.Rename(logDir, at.Dir))
	case "copied away":
		at.Dir = "elsewhere"
		h.must(at.Disk.Mkdir(at.Dir, 0o700))
		files, err := at.Disk.ReadDir(logDir)
		h.must(err)
		at.Disk.Heal()
		for _, f := range files {
			h.must(at.Disk.Link(filepath.Join(logDir, f.Name()), filepath.Join(at.Dir, f.Name())))
		}
	}
	got, err := read(shape, at)
	h.checks["wrong door"]++
	if !at.Options.ReadOnly && (errors.Is(err, wal.ErrNeedsJournal) || way == "no journal" && errors.Is(err, wal.ErrCorrupt)) {
		return
	}
	h.must(err)
	for log, v := range got {
		h.must(h.logs[log].Bounds().AfterPowerLoss().Check(v))
	}
}

// outage lets the program work while the store is down.
func (h *history) outage() {
	a := h.synced()
	if a == nil {
		return
	}
	a.store.down.Store(true)
	for _, step := range []func(){h.write, h.restart, h.crash, h.writeMuch, h.write, h.rotate, h.freeSpace} {
		if h.oneIn(2) {
			step()
		}
	}
	a.store.down.Store(false)
	h.upload()
}

// fillDisk appends until the disk is full, and drops all records. Then the archive catches up, or the
// program gives it up. Appends must succeed again.
func (h *history) fillDisk() {
	if h.shape.isQueue {
		h.fillQueue()
		return
	}
	if h.shape.hasMachines {
		h.appendToAll() // the first call allocates the reserve
		// A store takes no space on this disk. Its log grows only while its saves fail, up to the race below.
		h.program.(*machines).saves.fail.Store(h.shape == MachineWithStore)
	}
	h.disk.SetLimit(h.disk.Used() + keepFree + 8*segmentSize)
	defer h.disk.SetLimit(0)
	var err error
	for err == nil {
		err = h.tryKind(oracle.AppendBatch)
	}
	h.require(errors.Is(err, wal.ErrNoSpace) || errors.Is(err, errSave), "a full disk: %v", err)
	h.judge()
	if h.shape.hasMachines {
		h.raceOnFullDisk()
	}
	h.despiteArchive(h.tryDropAll)
	time.Sleep(5 * time.Second)
	if h.archive != nil && h.oneIn(2) {
		h.synced()
	} else {
		h.abortArchiver()
		h.must(archive.End(h.program.Logs()[0]))
		h.archive = nil
	}
	if h.program.Set() == nil { // a log drops segments only in a truncation
		h.despiteArchive(h.tryDropAll)
	}
	if h.shape == JournaledMachines { // the second machine cannot free the files that the archive has kept of the first
		h.despiteArchive(func() error { return h.program.(*machines).all[0].Save(h.t.Context()) })
	}
	time.Sleep(5 * time.Second)
	synctest.Wait()
	h.say("archive: %t, segments: %+v", h.archive != nil, h.program.Logs()[0].Segments())
	h.despiteArchive(func() error { return h.tryKind(oracle.AppendBatch) })
	h.checks["full disk"]++
}

// despiteArchive requires that try succeeds on a full disk. The saves of a machine take space, and free none until the
// archive has the old segments. So a machine may need uploads first.
func (h *history) despiteArchive(try func() error) {
	err := try()
	for uploads := 0; uploads < 3 && h.shape.hasMachines && h.archive != nil && errors.Is(err, wal.ErrNoSpace); uploads++ {
		h.judge()
		h.synced()
		time.Sleep(time.Minute) // failed saves back off
		err = try()
	}
	h.must(err)
}

// damage changes a record after a backup. A set may give it up. The backup must stay whole in any case.
func (h *history) damage() {
	h.restart() // so that a journal has no second copy
	h.rotate()
	h.backUp()
	synctest.Wait()
	records := h.oldRecords()
	if len(records) == 0 {
		return
	}
	victim, set := pick(h, records...), h.program.Set()
	h.say("damage %+v", victim)
	h.invert(victim)
	rewrites := set != nil && h.oneIn(2)
	if rewrites {
		h.must(set.Rewrite(h.t.Context()))
	}
	_ = h.tryBackup() // a refusal is right
	h.checkBackup()
	synctest.Wait()
	h.checks["damage"]++

	if h.tool != nil && h.program.Logs()[0].FirstLSN() <= victim.lsn {
		h.abortArchiver()
		h.must(h.program.Close())
		_, err := h.tool.Run(h.disk.FS(), "", "repair", "-from", backupDir, logDir)
		h.must(err)
		h.checks["repair"]++
		h.start()
		return
	}
	if slices.ContainsFunc(h.program.Logs()[0].Segments(), func(s wal.SegmentInfo) bool { return s.Path == victim.path }) {
		h.invert(victim) // or the archive would end there
	}
	if set != nil && set.Stats().DamagedRecords > 0 {
		h.checks["given-up record"]++
		h.checkGivenUp()
	}
}

// checkGivenUp restores the set, which must be whole or be refused. Then the streams drop what they have lost.
func (h *history) checkGivenUp() {
	if h.archive != nil {
		h.synced()
		if disk, _, err := h.restore(archive.RestoreOptions{}); !errors.Is(err, wal.ErrCorrupt) {
			h.must(err)
			h.checkCopy("point with a given-up record", disk, logDir, h.codecFrom(0), h.views())
		}
	}
	h.appendToAll() // raft reads the last entry that it drops
	h.dropAll()
	h.save()
	h.backUp()
}

// frame is the place of a record.
type frame struct {
	path string
	off  int64
	lsn  wal.LSN
}

// oldRecords returns the records that the backup has too, except for the heads and the newest segment.
// Damage there costs more than a record.
func (h *history) oldRecords() []frame {
	segments := h.program.Logs()[0].Segments()
	return h.recordsIn(backupDir, segments[:max(0, len(segments)-1)])
}

// recordsIn returns the records that dir has of these segments, except for the heads.
func (h *history) recordsIn(dir string, segments []wal.SegmentInfo) (list []frame) {
	log := h.program.Logs()[0]
	for _, s := range segments {
		if s.First > log.LastLSN() { // it is empty, and a journal may not have written its opening yet
			continue
		}
		data, err := h.disk.ReadFile(filepath.Join(dir, filepath.Base(s.Path)))
		if errors.Is(err, fs.ErrNotExist) {
			continue
		}
		h.must(err)
		f := segment.File{ReaderAt: bytes.NewReader(data), Path: s.Path}
		f.Header, err = segment.ReadHeader(f, s.Path, s.ID)
		h.must(errors.Join(err, f.ReadFirst(int64(len(data)))))
		var scan segment.Scanner
		scan.Start(&f, s.Size)
		for step := scan.Next(); step != segment.StepEnd; step = scan.Next() {
			if r := scan.Frame(); step == segment.StepFrame && r.Off >= f.First.Step && r.LSN >= log.FirstLSN() {
				list = append(list, frame{s.Path, r.Off, r.LSN})
			}
		}
	}
	return list
}

// invert inverts the first bytes of a record's data, durably.
func (h *history) invert(at frame) {
	file, err := h.disk.OpenFile(at.path, os.O_RDWR, 0)
	h.must(err)
	data := make([]byte, 2)
	_, err = file.ReadAt(data, at.off+segment.FrameHeaderSize)
	h.must(err)
	_, err = file.WriteAt([]byte{^data[0], ^data[1]}, at.off+segment.FrameHeaderSize)
	h.must(errors.Join(err, file.Sync(), file.Close()))
}
