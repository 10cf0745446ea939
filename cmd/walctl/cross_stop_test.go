package main

import (
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"path/filepath"
	"regexp"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/cmd/walctl/internal/logdir"
	"github.com/tidemark/tidemark/internal/testkit/scale"
	"github.com/tidemark/tidemark/internal/unfinished"
	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/internal/vfs/memfs"
	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/archive"
)

// This file stops each command that changes a directory, and runs it again. The test in bench/engines/operator does that to
// the remedies for all kinds of log, but cannot cut the power.

// stoppable is a command, and the files on which it runs.
type stoppable struct {
	line  string // it ends with the directory that it changes
	files func(t *testing.T, store string) *memfs.Mem

	inSteps bool // each state on its way is a log as good as the one before
}

func damagedLog(t *testing.T, _ string) *memfs.Mem {
	fsys := withBackup(t)
	appendMany(t, fsys)
	spoil(t, fsys, "three")
	walctl(fsys, "", "recover", dir, "saved")
	return fsys
}

func appendMany(t *testing.T, fsys vfs.FS) {
	require.Zero(t, walctl(fsys, typed, "append", "-segment-size", "8KiB", dir).exit)
}

// archivedLog has a snapshot in its archive, and dropped segments that the archive lacks.
func archivedLog(t *testing.T, store string) *memfs.Mem {
	fsys := threeSegments(t)
	l := open(t, fsys)
	a := must(archive.Start(l, archive.Dir(store), &archive.Options{Logger: slog.New(slog.DiscardHandler)}))
	require.NoError(t, a.Snapshot(t.Context(), 2, strings.NewReader("state")))
	require.NoError(t, a.Close(t.Context()))
	for range 2 {
		appendAll(t, l, "newer")
		require.NoError(t, l.Rotate())
	}
	require.NoError(t, l.TruncateFront(9))
	require.NoError(t, l.Close())
	write(t, fsys, "state", []byte("newer state"))
	return fsys
}

var stoppables = []stoppable{
	{line: "repair -search 0 -accept-loss 3-8 -reuse-lsns log", files: damagedLog},
	{line: "repair -search 0 -accept-loss 3-8 -drop-all log", files: damagedLog},
	{line: "repair -search 0 -accept-loss 1-3 -keep-later log", files: damagedLog},
	{line: "repair -search 0 -accept-loss 3-3 -renumber log", files: damagedLog},
	{line: "repair -search 0 -from copy log", files: damagedLog, inSteps: true},
	{line: "repair -search 0 -stream a -accept-loss 6-8 -reuse-lsns log", files: func(t *testing.T, _ string) *memfs.Mem {
		fsys := twoMachines(t)
		spoil(t, fsys, "fifth")
		return fsys
	}},
	{line: "import -segment-size 8KiB -keep-to-gap saved new", files: damagedLog},
	{line: "backup copy new", files: damagedLog},
	{line: "restore copy new", files: damagedLog},
	{line: "restore -replace copy log", files: damagedLog},
	{line: "restore -snapshot file STORE new", files: archivedLog},
	{line: "restore -replace -snapshot state STORE log", files: archivedLog},
	{line: "archive -end log", files: archivedLog, inSteps: true},
	{line: "accept copy", files: damagedLog, inSteps: true},
	{line: "rotate log", files: func(t *testing.T, _ string) *memfs.Mem { return crashed(t, "one", "two") }, inSteps: true},
	{line: "truncate -before 5 copy", files: damagedLog, inSteps: true},
	{line: "truncate -after 3 copy", files: damagedLog, inSteps: true},
	{line: "drop -consumer audit log", inSteps: true, files: func(t *testing.T, _ string) *memfs.Mem {
		fsys := memfs.NewMem()
		require.NoError(t, outbox(t, fsys, nil).Close())
		return fsys
	}},
}

// stop is a stoppable with its results.
type stop struct {
	stoppable
	t    *testing.T
	args []string
	dir  string

	before, after string // see found
	exit          int
}

var variable = regexp.MustCompile(`(?m)^."meta".*\n|"why":".*"|"bytes":\d+`) // each new segment repeats the meta

// found describes all that a program can find in the directory.
func (s *stop) found(fsys vfs.FS) string {
	log := logdir.Dir{FS: fsys, Path: s.dir}
	text := walctl(fsys, "", "recover", "-json", s.dir, "-").out + walctl(fsys, "", "consumers", "-json", s.dir).out
	text = fmt.Sprint(variable.ReplaceAllString(text, ""), "marked: ", log.IsMarked())
	if s.args[0] == "archive" {
		text += fmt.Sprint(" keeps the first segment: ", vfs.HasFile(fsys, path(1)))
	}
	for _, name := range []string{"file", "state"} {
		if vfs.HasFile(fsys, name) {
			text += string(read(s.t, fsys, name))
		}
	}
	return text
}

func (s *stop) run(fsys vfs.FS) result { return walctl(fsys, "", s.args...) }

// check judges the files after a stop, and runs the command again.
func (s *stop) check(fsys *memfs.Mem, where string) {
	t := s.t
	verdict := walctl(fsys, "", "verify", s.dir).out
	isDone := false
	if strings.HasPrefix(verdict, "unfinished: ") {
		_, err := wal.Open(s.dir, &wal.Options{FS: fsys})
		require.ErrorAs(t, err, new(*unfinished.Error), where)
		require.True(t, s.args[0] == "backup" || strings.Contains(verdict, "walctl "+s.args[0]), verdict)
		hash := fsys.Hash()
		endsAsVerify(t, fsys, s.dir, walctl(fsys, "", "repair", s.dir))
		require.Equal(t, hash, fsys.Hash(), where)
	} else if now := s.found(fsys); !s.inSteps {
		require.Contains(t, []string{s.before, s.after}, now, where)
		isDone = now == s.after
	}
	r := s.run(fsys)
	if !isDone || !strings.HasSuffix(s.line, " new") { // a finished log is not replaced
		require.Equal(t, s.exit, r.exit, where+r.out+r.errors)
	}
	require.Equal(t, s.after, s.found(fsys), where)
}

// eachStoppable calls f with each command, and its files.
func eachStoppable(t *testing.T, f func(s *stop, files *memfs.Mem)) {
	for _, c := range stoppables {
		t.Run(c.line, func(t *testing.T) {
			store := t.TempDir()
			inStillTime(t, func(t *testing.T) {
				s := &stop{stoppable: c, t: t, args: strings.Fields(c.line)}
				for i := range s.args {
					s.args[i] = strings.ReplaceAll(s.args[i], "STORE", store)
				}
				s.dir = s.args[len(s.args)-1]
				files := c.files(t, store)
				s.before = s.found(files)
				whole := files.Clone()
				r := s.run(whole)
				require.NotEqual(t, exitError, r.exit, r.errors)
				s.exit = r.exit
				s.after = s.found(whole)
				f(s, files)
			})
		})
	}
}

func TestEachCommandCanRunAgainAfterAPowerLoss(t *testing.T) {
	eachStoppable(t, func(s *stop, files *memfs.Mem) {
		every := scale.Pick(s.t, 5, 1, 1, 1)
		states := statesOf(memfs.NewCrashFrom(files, 512), func(fsys vfs.FS) { s.run(fsys) })
		require.NotEmpty(s.t, states)
		for call := (len(states) - 1) % every; call < len(states); call += every {
			state := states[call]
			state.Each(scale.Pick(s.t, 1, 2, 6, 50), uint64(call), func(picks []int) bool {
				image := state.Image(picks)
				if call == len(states)-1 {
					require.Equal(s.t, s.after, s.found(image), "the result is not durable")
				}
				s.check(image, fmt.Sprintf("call %d:\n%s", call, state.Describe(picks)))
				return true
			})
		}
	})
}

// The first run is killed just before its commit, so the second one has the most to undo.
func TestUndoCanBeStoppedToo(t *testing.T) {
	eachStoppable(t, func(s *stop, files *memfs.Mem) {
		if s.inSteps || scale.Of(s.t) == scale.Quick && s.line != "restore -replace copy log" {
			return
		}
		disk := memfs.NewCrashFrom(files, 512)
		var killed atomic.Bool
		s.run(vfs.Wrap(disk, func(c vfs.Call, do func(int) (int, error)) (int, error) {
			if strings.HasSuffix(c.Name, s.dir+string(filepath.Separator)+unfinished.Name) && (c.Op == vfs.Rename || c.Op == vfs.Remove) {
				killed.Store(true)
			}
			if killed.Load() && c.Op.Mutates() {
				return 0, fs.ErrClosed
			}
			return do(int(c.Size))
		}))
		require.True(s.t, killed.Load())
		states := statesOf(disk, func(fsys vfs.FS) { s.run(fsys) })
		for call, state := range states[:min(len(states), 30)] {
			state.Each(scale.Pick(s.t, 2, 2, 6, 50), uint64(call), func(picks []int) bool {
				s.check(state.Image(picks), fmt.Sprintf("call %d:\n%s", call, state.Describe(picks)))
				return true
			})
		}
	})
}

func TestEachCommandCanRunAgainAfterAFullDisk(t *testing.T) {
	eachStoppable(t, func(s *stop, files *memfs.Mem) {
		for at, isFull := int64(0), true; isFull; at += int64(scale.Pick(s.t, 5, 1, 1, 1)) {
			fsys := files.Clone()
			var calls atomic.Int64
			s.run(vfs.Wrap(fsys, func(c vfs.Call, do func(int) (int, error)) (int, error) {
				needsSpace := c.Op == vfs.Mkdir || c.Op == vfs.Create || c.Op == vfs.Link || c.Op == vfs.WriteAt || c.Op == vfs.Allocate
				if needsSpace && calls.Add(1) > at {
					return 0, syscall.ENOSPC
				}
				return do(int(c.Size))
			}))
			isFull = calls.Load() > at
			s.check(fsys, fmt.Sprintf("full from call %d on\n", at))
		}
	})
}

func TestEachCommandDoesWithoutHardLinks(t *testing.T) {
	eachStoppable(t, func(s *stop, files *memfs.Mem) {
		r := s.run(vfs.Wrap(files, func(c vfs.Call, do func(int) (int, error)) (int, error) {
			if c.Op == vfs.Link {
				return 0, errors.ErrUnsupported
			}
			return do(int(c.Size))
		}))
		require.Equal(s.t, s.exit, r.exit, r.errors)
		require.Equal(s.t, s.after, s.found(files))
	})
}
