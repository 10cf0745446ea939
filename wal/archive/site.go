package archive

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"

	"github.com/tidemark/tidemark/internal/format/holdmark"
	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/segment"
	"github.com/tidemark/tidemark/wal/internal/inner"
)

// This file tells the directory of a log from its copies. A host name and a path do not: two containers may share both, and
// one container may get a new name at each start.

// host names the machine of a writer.
type host struct {
	name string // for people
	boot string // the same for all containers of a running kernel, and for no other machine
	pids string // a hash of boot and of the namespace in which process ids count; "": not known
}

// thisHost takes the name for boot if the system has no better id.
func thisHost() (h host) {
	h.name, _ = os.Hostname() // without one, the directory alone names the writer
	h.boot = h.name
	boot, err := os.ReadFile("/proc/sys/kernel/random/boot_id")
	if err != nil {
		return h
	}
	h.boot = string(boot)
	namespace, err := os.Readlink("/proc/self/ns/pid")
	if err == nil {
		h.pids = hashOf(h.boot + namespace)
	}
	return h
}

// hasEnded reports whether this host is known to have no process with that id.
func hasEnded(pid int) bool {
	p, err := os.FindProcess(pid)
	if err != nil {
		return false
	}
	defer p.Release() // it frees only the handle
	return errors.Is(p.Signal(syscall.Signal(0)), os.ErrProcessDone)
}

// site is what the directory of a log says about itself. dir and lock are hashes of the id of its file LOCK, or "" if
// the file system has no ids.
type site struct {
	mark holdmark.Mark
	dir  string // stays after a reboot, and in a snapshot of the disk
	lock string // also covers the device and the boot, so two running programs never share it
}

func readSite(log *inner.Source, on host) (s site, err error) {
	s.mark, err = log.Mark()
	if err != nil {
		return s, err
	}
	file, err := log.FS.Open(filepath.Join(log.Dir, segment.LockName), vfs.ReadOnly)
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, fs.ErrPermission) { // as in a backup that no program has opened
		s.dir = "none"
		return s, nil
	}
	if err != nil {
		return s, err
	}
	defer file.Close() // it was not even read
	info, err := file.Stat()
	if err != nil || info.ID == (vfs.FileID{}) {
		return s, err
	}
	s.dir = hashOf(fmt.Sprint(info.ID[1:]))
	s.lock = hashOf(fmt.Sprint(info.ID, on.boot))
	if info.Links > 1 { // a copy by hard links has the same file
		s.lock = hashOf(s.lock + log.Dir)
	}
	return s, nil
}

func hashOf(text string) string { return fmt.Sprintf("%016x", segment.Hash([]byte(text))) }

// isBoundTo reports whether the mark names the archive of h.
func (s site) isBoundTo(h head) bool { return s.mark.ID != "" && s.mark.ID == h.ID }

// isCurrent reports whether this is the directory that has written h, or a copy from after its writer has closed. Only such
// a log may explain a lack of archived records by its own truncations.
func (s site) isCurrent(h head) bool {
	isSame := h.Dir == "" || h.Dir == s.dir
	if s.isBoundTo(h) {
		return s.mark.Version >= h.Hold && (isSame || h.Busy.IsZero())
	}
	return isSame
}
