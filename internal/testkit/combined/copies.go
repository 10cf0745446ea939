package combined

import (
	"cmp"
	"errors"
	"io/fs"
	"slices"
	"strings"

	"github.com/tidemark/tidemark/internal/testkit/oracle"
	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/waltest"
)

// This file makes and reads the copies on the program's own disk.

const backupDir, scratchDir = "backup", "scratch"

// backup is the last one that was reported as good.
type backup struct {
	views   []oracle.View // nil: there is none
	touched bool          // since its last check
}

func (h *history) copyShape() *Shape { return cmp.Or(h.shape.Copy, h.shape) }

// views returns what a copy must have now.
func (h *history) views() (list []oracle.View) {
	for _, model := range h.logs[:h.copyShape().Logs] {
		list = append(list, model.Now())
	}
	return list
}

// read starts a program, and returns the contents of its logs.
func read(shape *Shape, at Place) (list []oracle.View, _ error) {
	at.Options.MustExist = true
	p, err := shape.Open(at)
	if err != nil {
		return nil, err
	}
	for log := range shape.Logs {
		v, err := p.Read(log)
		if err != nil {
			return nil, errors.Join(err, p.Close())
		}
		list = append(list, v)
	}
	return list, p.Close()
}

// readCopy reads the copy in dir, as a power loss would leave it.
func (h *history) readCopy(what string, disk *waltest.Disk, dir string, codec *wal.Codec) []oracle.View {
	got, err := read(h.copyShape(), h.place(disk.State().Oldest().Disk(), dir, codec))
	h.require(err == nil, "%s was reported as good: %v", what, err)
	h.checks[what]++
	return got
}

func (h *history) checkCopy(what string, disk *waltest.Disk, dir string, codec *wal.Codec, want []oracle.View) {
	got := h.readCopy(what, disk, dir, codec)
	h.require(slices.EqualFunc(got, want, oracle.View.Equal), "%s has\n%v, want\n%v", what, got, want)
}

func (h *history) checkBackup() {
	if h.backup.touched && h.backup.views != nil {
		h.checkCopy("backup", h.disk, backupDir, h.codecFrom(0), h.backup.views)
	}
	h.backup.touched = false
}

func (h *history) tryBackup() (err error) {
	if h.tool != nil && h.oneIn(2) {
		h.syncQueue()
		_, err = h.tool.Run(h.disk.FS(), "", "backup", "-log-only", logDir, backupDir)
	} else {
		err = h.program.Checkpoint(backupDir)
	}
	h.say("backup: %v", err)
	h.backup.touched = true
	if err == nil {
		h.backup.views = h.views()
	}
	return err
}

// backUp begins a new backup if the old one is refused, as it may be after a truncation at the back.
func (h *history) backUp() {
	err := h.tryBackup()
	if err != nil && strings.Contains(err.Error(), fs.ErrExist.Error()) {
		h.checkBackup()
		h.must(h.disk.RemoveAll(backupDir))
		err = h.tryBackup()
	}
	h.must(err)
}

// export copies the log through a pipe: as it is stored, or as plain records.
func (h *history) export() {
	if h.tool == nil {
		return
	}
	h.syncQueue()
	what, args, codec := "export", []string{"export", "-log-only", logDir, "-"}, h.codecFrom(0)
	if !h.compresses && h.oneIn(2) { // the ops of a set would stay compressed
		what = "plain copy"
		args = append([]string{"dump", "-json", logDir}, h.keysFlag()...)
		codec = nil
	}
	text, err := h.tool.Run(h.disk.FS(), "", args...)
	h.must(err)
	disk := waltest.New(512)
	_, err = h.tool.Run(disk.FS(), text, "import", "-segment-size", "64KiB", "-", "copy")
	h.must(err)
	h.checkCopy(what, disk, "copy", codec, h.views())
}
