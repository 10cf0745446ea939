package main

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/segment"
	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/archive"
	"github.com/tidemark/tidemark/wal/files"
	"github.com/tidemark/tidemark/wal/journal"
	"github.com/tidemark/tidemark/wal/machine"
	"github.com/tidemark/tidemark/wal/queue"
	"github.com/tidemark/tidemark/wal/streams"
	"github.com/tidemark/tidemark/wal/waltest"
)

// This file follows the recipes of docs/library for a backup and a restore, beside a running program, and then cuts
// the power. The disk is simulated, so the methods of site stand for the shell's commands.

const siteLog = "root/log"

// resident is a running program. Its state is a list of words.
type resident struct {
	log        *wal.Log
	add        func(word string)
	words      func() []string
	checkpoint func(dir string) (wal.LSN, error)
	close      func() error
}

func wordsOf(records func(func(wal.Record, error) bool)) (list []string) {
	for r, err := range records {
		list = append(list, string(must(r, err).Data))
	}
	return list
}

func plainResident(o wal.Options) resident {
	l := must(wal.Open(siteLog, &o))
	return resident{l, func(w string) { must(l.Append([]byte(w))) }, func() []string { return wordsOf(l.Records(1)) }, l.Checkpoint, l.Close}
}

var residents = map[string]func(*testing.T, wal.Options) resident{
	"log": func(_ *testing.T, o wal.Options) resident { return plainResident(o) },
	"encrypted": func(_ *testing.T, o wal.Options) resident {
		o.Codec = withKeys(1)
		return plainResident(o)
	},
	"journal": func(_ *testing.T, o wal.Options) resident {
		j := must(journal.Open("root", &journal.Options{FS: o.FS}))
		o.FS = j.FS()
		r := plainResident(o)
		r.close = func() error { return errors.Join(r.log.Close(), j.Close()) }
		return r
	},
	"set": func(_ *testing.T, o wal.Options) resident {
		set := must(streams.Open(siteLog, &streams.Options{Log: o}))
		st, err := set.Stream("words")
		if err != nil {
			st = must(set.Create("words", 1))
		}
		words := func() []string { return wordsOf(st.Records(1)) }
		checkpoint := func(dir string) (wal.LSN, error) { return 0, set.Checkpoint(dir) }
		return resident{set.Log(), func(w string) { must(st.Append([]byte(w))) }, words, checkpoint, set.Close}
	},
	"queue": func(t *testing.T, o wal.Options) resident {
		q := must(queue.Open(siteLog, &queue.Options{Log: o}))
		c := must(q.Consumer("reader"))
		words := func() (list []string) {
			for range c.Lag() {
				list = append(list, string(must(c.Next(t.Context())).Data))
			}
			return list
		}
		return resident{q.Log(), func(w string) { must(q.Put(t.Context(), []byte(w))) }, words, q.Checkpoint, q.Close}
	},
	"machine": func(t *testing.T, o wal.Options) resident {
		var state *shout
		m := must(machine.Open(siteLog, func() *shout { state = newShout(); return state }, &machine.Options{Log: o}))
		words := func() []string { return strings.Fields(strings.ToLower(state.text)) }
		return resident{m.Log(), func(w string) { must(m.Do(t.Context(), []byte(w))) }, words, m.Log().Checkpoint, m.Close}
	},
}

// site is a disk with a program on it.
type site struct {
	t     *testing.T
	disk  *waltest.Disk
	kind  string
	store string // of the archive; it is on another disk

	running *resident // nil: the program is stopped
	covered wal.LSN   // for its next start
	has     []string  // the words that the program must have
	added   int
}

func (s *site) options() wal.Options {
	return wal.Options{FS: s.disk.FS(), SegmentSize: 64 << 10, CoveredLSN: s.covered}
}

func (s *site) start() {
	r := residents[s.kind](s.t, s.options())
	s.running = &r
}

func (s *site) stop() {
	require.NoError(s.t, s.running.close())
	s.running = nil
}

// work adds enough words for a new segment, and returns all that the program has now.
func (s *site) work() []string {
	for range 5 {
		s.added++
		word := fmt.Sprintf("word-%d-%s", s.added, strings.Repeat("x", 15<<10))
		s.running.add(word)
		s.has = append(slices.Clip(s.has), word)
	}
	pass() // the files now prove them durable
	return s.has
}

// become ends the program, and goes on with another disk.
func (s *site) become(disk *waltest.Disk) {
	if s.running != nil {
		s.disk.Kill()
		_ = s.running.close() // it is dead
	}
	s.running = nil
	s.disk = disk
}

func (s *site) powerLoss() { s.become(s.disk.State().Oldest().Disk()) }
func (s *site) sync()      { s.become(s.disk.State().Newest().Disk()) }

func (s *site) walctl(line string) string {
	s.t.Helper()
	return succeeds(s.t, s.disk.FS(), strings.Fields(strings.ReplaceAll(line, "STORE", s.store))...)
}

func (s *site) mv(from, to string) { require.NoError(s.t, s.disk.Rename(from, to)) }

// cp stands for cp -a and tar. If to exists, it stands for rsync --checksum --delete. It syncs nothing.
func (s *site) cp(from, to string) {
	fsys := s.disk.FS()
	_ = fsys.Mkdir(to) // it may exist
	names := must(fsys.List(from))
	for _, name := range must(fsys.List(to)) {
		if !slices.Contains(names, name) {
			require.NoError(s.t, fsys.Remove(filepath.Join(to, name)))
		}
	}
	for _, name := range names {
		from, to := filepath.Join(from, name), filepath.Join(to, name)
		if !vfs.HasFile(fsys, from) {
			s.cp(from, to)
			continue
		}
		data := read(s.t, fsys, from)
		if old, err := s.disk.ReadFile(to); err != nil || !bytes.Equal(old, data) {
			_ = fsys.Remove(to) // it may be missing
			write(s.t, fsys, to, data)
		}
	}
}

// backUp makes a backup and brings it up to date, while the program works. Then the power fails, and the program
// runs once more.
func (s *site) backUp(run func()) (saved []string) {
	for range 2 {
		saved = s.work()
		run()
	}
	s.powerLoss()
	s.start()
	s.work()
	s.stop()
	return saved
}

// putBack is the section Restore of backup.md.
func (s *site) putBack(saved []string) {
	s.walctl("restore -replace backup " + siteLog)
	s.has = saved
}

// damage overwrites a part of the first record.
func (s *site) damage() { zero(s.t, s.disk.FS(), segment.Path(siteLog, 1), 10_000, 10_100) }

func (s *site) archiver() *archive.Archiver {
	return must(archive.Start(s.running.log, archive.Dir(s.store), &archive.Options{Keep: time.Hour, Logger: slog.New(slog.DiscardHandler)}))
}

// A recipe begins with a running program. It ends with a log in siteLog, which must have s.has.
var recipes = []struct {
	name   string
	only   string // the residents; "": all
	follow func(s *site)
}{
	{"walctl backup", "", func(s *site) {
		s.putBack(s.backUp(func() { s.walctl("backup root/log backup") }))
	}},
	{"Checkpoint", "", func(s *site) {
		s.putBack(s.backUp(func() { must(s.running.checkpoint("backup")) }))
	}},
	{"a backup that is put back by cp, without a sync", "", func(s *site) {
		s.has = s.backUp(func() { must(s.running.checkpoint("backup")) })
		s.mv(siteLog, "root/log.old")
		s.cp("backup", siteLog)
		s.start()
	}},
	{"rsync of a backup", "", func(s *site) {
		s.putBack(s.backUp(func() {
			s.walctl("backup root/log near")
			s.cp("near", "backup")
			s.sync()
			s.start()
		}))
		s.sync()
	}},
	{"Start and Restore", "", func(s *site) {
		a := s.archiver()
		saved := s.work()
		require.NoError(s.t, a.Sync(s.t.Context()))
		before := time.Now()
		pass()
		s.work()
		require.NoError(s.t, a.Close(s.t.Context()))
		s.stop()
		s.mv(siteLog, "root/log.old")
		must(archive.Restore(s.t.Context(), archive.Dir(s.store), siteLog, &archive.RestoreOptions{Time: before, FS: s.disk.FS()}))
		s.has = saved
	}},
	{"walctl archive and restore after a crash", "", func(s *site) {
		saved := s.work()
		s.walctl("archive root/log STORE")
		before := time.Now().UTC().Format(time.RFC3339Nano)
		pass()
		s.work()
		s.walctl("archive root/log STORE")
		s.powerLoss()
		s.walctl("restore -rehearse STORE scratch")
		s.walctl("restore -replace -time " + before + " STORE root/log")
		s.has = saved
		s.powerLoss()
		s.start()
		s.work()
		require.Contains(s.t, s.walctl("archive root/log STORE"), "timeline 2")
	}},
	{"export and import", "", func(s *site) {
		s.work()
		stream := s.walctl("export root/log -")
		s.become(waltest.New(512))
		require.NoError(s.t, s.disk.Mkdir("root", 0o700))
		r := walctl(s.disk.FS(), stream, "import", "-", siteLog)
		require.Zero(s.t, r.exit, r.errors)
	}},
	{"a snapshot of the file system", "", func(s *site) {
		saved, snapshot := s.work(), s.disk.State().Newest().Disk()
		s.work()
		s.become(snapshot)
		s.has = saved
	}},
	{"cp, tar or rsync of the closed root", "", func(s *site) {
		for range 2 {
			s.work()
			s.stop()
			s.cp("root", "copy")
			s.start()
		}
		s.stop()
		s.mv("root", "root.old")
		s.mv("copy", "root")
		s.sync()
	}},
	{"cp of a root in use", "", func(s *site) {
		saved := s.work()
		s.cp("root", "copy")
		s.walctl(fmt.Sprintf("verify -expect %d copy/log", s.running.log.LastLSN()))
		s.work()
		s.stop()
		s.mv("root", "root.old")
		s.mv("copy", "root")
		s.sync()
		s.has = saved
	}},
	{"cp -al of a log in use", "log encrypted set queue machine", func(s *site) {
		s.work()
		require.NoError(s.t, s.disk.Mkdir("backup", 0o700))
		for _, name := range must(s.disk.FS().List(siteLog)) {
			require.NoError(s.t, s.disk.Link(filepath.Join(siteLog, name), filepath.Join("backup", name)))
		}
		saved := s.has
		s.stop()
		s.start()
		s.work()
		s.stop()
		s.putBack(saved)
		s.sync()
	}},
	{"repair from a backup", "", func(s *site) {
		s.backUp(func() {
			s.walctl("backup root/log near")
			s.cp("near", "backup")
			s.sync()
			s.start()
		})
		s.damage()
		s.sync()
		s.walctl("repair -from backup root/log")
	}},
	{"recover and import", "", func(s *site) {
		s.work()
		s.stop()
		require.NoError(s.t, s.disk.Remove(filepath.Join(siteLog, segment.FrontName)))
		s.sync()
		walctl(s.disk.FS(), "", "recover", siteLog, "saved.wal")
		s.walctl("import saved.wal root/new")
		s.mv(siteLog, "root/old")
		s.mv("root/new", siteLog)
		s.sync()
	}},
}

func TestEachRecipeSurvivesAPowerLoss(t *testing.T) {
	for _, recipe := range recipes {
		for kind := range residents {
			if !strings.Contains(cmp.Or(recipe.only, kind), kind) {
				continue
			}
			t.Run(recipe.name+"/"+kind, func(t *testing.T) {
				store := t.TempDir()
				inStillTime(t, func(t *testing.T) {
					s := &site{t: t, disk: waltest.New(512), kind: kind, store: store}
					defer s.become(nil)
					s.start()
					recipe.follow(s)
					for range 2 { // after the last step, and after the program has gone on
						s.powerLoss()
						s.start()
						require.True(t, slices.Equal(s.has, s.running.words()), "words are lost or wrong")
						s.work()
					}
				})
			})
		}
	}
}

// An engine has its own snapshot, which is newer than the backup or comes from the archive.
func TestRecipesForAnEngineSurviveAPowerLoss(t *testing.T) {
	for name, follow := range map[string]func(s *site, save func() wal.LSN){
		"backup": func(s *site, save func() wal.LSN) {
			must(s.running.checkpoint("backup"))
			s.work()
			save()
			s.cp("engine", "engine backup")
			s.work()
			save()
			s.stop()
			s.putBack(s.has[:10])
			s.cp("engine backup", "engine")
			s.sync()
		},
		"archive": func(s *site, save func() wal.LSN) {
			a := s.archiver()
			last := save()
			require.NoError(s.t, a.Snapshot(s.t.Context(), last, bytes.NewReader(must(s.disk.ReadFile("engine/snapshot")))))
			s.work()
			require.NoError(s.t, a.Close(s.t.Context()))
			s.stop()
			s.walctl("restore -replace -snapshot engine/snapshot STORE root/log")
		},
	} {
		t.Run(name, func(t *testing.T) {
			store := t.TempDir()
			inStillTime(t, func(t *testing.T) {
				s := &site{t: t, disk: waltest.New(512), kind: "log", store: store}
				defer s.become(nil)
				require.NoError(t, s.disk.Mkdir("engine", 0o700))
				s.start()
				s.work()
				follow(s, func() wal.LSN {
					require.NoError(t, files.Replace(s.disk, "engine/snapshot", 0o600, func(w io.Writer) error {
						_, err := io.WriteString(w, strings.Join(s.has, " "))
						return err
					}))
					require.NoError(t, s.running.log.TruncateFront(wal.LSN(len(s.has)+1)))
					return wal.LSN(len(s.has))
				})
				for range 2 {
					s.powerLoss()
					words := strings.Fields(string(must(s.disk.ReadFile("engine/snapshot"))))
					s.covered = wal.LSN(len(words))
					s.start()
					words = append(words, wordsOf(s.running.log.Records(s.covered+1))...)
					require.True(t, slices.Equal(s.has, words), "words are lost or wrong")
					s.work()
				}
			})
		})
	}
}
