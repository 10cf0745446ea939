package engine

import (
	"encoding/json"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/testkit/sample"
	"github.com/tidemark/tidemark/internal/testkit/scale"
	"github.com/tidemark/tidemark/service/internal/entry"
	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/waltest"
)

const (
	migratingName = "server-migrating.json"
	oldRecords    = 40 // in several segments
)

// downgrade stops the engine, and gives its directory an older format.
func (r *rig) downgrade(format int) {
	id := r.Identity()
	id.Format = format
	require.NoError(r.t, r.Close())
	if !id.HasJournal() {
		require.NoError(r.t, r.disk.RemoveAll("data/"+journalName))
	}
	data, err := json.Marshal(id)
	require.NoError(r.t, err)
	replaceFile(r.t, r.disk, "data/"+identityName, data)
}

// oldServer is a stopped server whose directory has an older format. With an even format it is the only member of a cluster.
type oldServer struct {
	*node
	format int
	stored waltest.Image
}

// withOldServers runs a test for each older format, without and with keys.
func withOldServers(t *testing.T, test func(*testing.T, oldServer)) {
	for format := 1; format <= 4; format++ {
		for _, hasKeys := range []bool{false, true} {
			t.Run(fmt.Sprint("format ", format, ", keys ", hasKeys), func(t *testing.T) {
				t.Parallel()
				synctest.Test(t, func(t *testing.T) { test(t, newOldServer(t, format, hasKeys)) })
			})
		}
	}
}

func newOldServer(t *testing.T, format int, hasKeys bool) oldServer {
	s := oldServer{format: format, node: &node{fleet: newFleet(t), name: "a", rig: &rig{t: t}}}
	s.options = Options{Dir: "data", Name: s.name, MaintainEvery: 1000 * time.Hour}
	if hasKeys {
		s.options.Codec = codecOf(t, wal.Key{1})
	}
	if format%2 == 0 {
		s.options.Cluster = &Cluster{Network: link{s.fleet, s.name}, PeerAddress: s.name, Bootstrap: true}
	}
	s.startOn(waltest.New(512))
	require.Equal(t, s.newFormat(), s.Identity().Format, "of a new directory")
	s.awaitLead(func() bool { return s.Coordinator().Here })
	_, err := s.CreateLog("a", small())
	require.NoError(t, err)
	s.fill(oldRecords/4, 4)
	s.downgrade(format)
	s.stored = s.disk.Kill().State().Newest()
	return s
}

func (s oldServer) newFormat() int { return 6 - s.format%2 }

func (s oldServer) startOn(d *waltest.Disk) {
	s.t.Helper()
	s.disk = d
	s.start()
}

func (s oldServer) awaitLead(leads func() bool) { s.fleet.await("the election", leads) }

// label returns the format that another release finds in server.json, or 0 if there is no such file.
func (s oldServer) label(d *waltest.Disk) int {
	s.t.Helper()
	data, err := d.ReadFile("data/" + identityName)
	_, otherErr := d.Stat("data/" + migratingName)
	require.NotEqual(s.t, err == nil, otherErr == nil, "the directory must have exactly one of the two names")
	var id Identity
	if err == nil {
		require.NoError(s.t, json.Unmarshal(data, &id))
	}
	return id.Format
}

// requireNoOldLabel requires that no power loss lets an older release take the directory for its own.
func (s oldServer) requireNoOldLabel() {
	s.t.Helper()
	for image := range s.disk.State().Images(8, 0) {
		require.Contains(s.t, []int{0, s.newFormat()}, s.label(image.Disk()))
	}
}

// migrates starts the server on a disk with room, and requires the new format and all records from start on.
func (s oldServer) migrates(d *waltest.Disk, start uint64) {
	s.t.Helper()
	s.startOn(d)
	require.Equal(s.t, s.newFormat(), s.label(d.State().Oldest().Disk()))
	require.NotNil(s.t, s.dir.Journal())
	s.awaitLead(func() bool { return s.a().Leader().Here })
	s.holds(start, oldRecords)
	s.fill(1, 1)
	s.crash()
}

// A passage is a way through the migration. It returns the disk on which the start takes that way.
type passage func(oldServer) *waltest.Disk

var passages = map[string]passage{
	"with room":      func(s oldServer) *waltest.Disk { return s.stored.Disk() },
	"on a full disk": oldServer.fullDisk,
	"after a start on a full disk": func(s oldServer) *waltest.Disk {
		s.startOn(s.fullDisk())
		s.crash()
		return s.disk
	},
}

func (s oldServer) fullDisk() *waltest.Disk {
	d := s.stored.Disk()
	d.SetLimit(d.Used())
	return d
}

// isOfMigration leaves out the later calls of a start, with which the logs open.
func isOfMigration(c waltest.Call) bool {
	isOfLog := strings.Contains(c.Name, metaDirName) || strings.Contains(c.Name, logsDirName)
	return c.Changes() && !isOfLog
}

func TestMigrationSurvivesAPowerLossAtEachCall(t *testing.T) {
	t.Parallel()
	limit := scale.Pick(t, 2, 8, 64, 256)
	withOldServers(t, func(t *testing.T, s oldServer) {
		for name, pass := range passages {
			var states []*waltest.State
			d := pass(s)
			d.OnChange(func(c waltest.Call) {
				if isOfMigration(c) {
					states = append(states, d.State())
				}
			})
			s.startOn(d)
			d.OnChange(nil)
			s.requireNoOldLabel()
			states = append(states, d.State())
			s.crash()
			for i, state := range states {
				t.Logf("%s, before call %d", name, i)
				for image := range state.Images(limit, uint64(i)) {
					s.migrates(image.Disk(), 0)
				}
			}
		}
	})
}

func TestMigrationSurvivesAFailureOfEachCall(t *testing.T) {
	t.Parallel()
	faults := []waltest.Fault{{Err: syscall.EIO}, {Err: syscall.ENOSPC}, {Err: syscall.ENOSPC, After: true}}
	withOldServers(t, func(t *testing.T, s oldServer) {
		for name, pass := range passages {
			for _, fault := range faults {
				fault.Match = isOfMigration
				for isMet := true; isMet; fault.At++ {
					t.Logf("%s, %+v", name, fault)
					s.disk = pass(s)
					s.disk.Fail(fault)
					err := s.tryStart()
					isMet = s.disk.Matched() > fault.At
					if err == nil {
						s.requireNoOldLabel()
					}
					next := s.disk.Kill()
					s.stop()
					next.SetLimit(0)
					s.migrates(next, 0)
				}
			}
		}
	})
}

func TestAnOldDirectoryStartsAndTrimsOnAFullDisk(t *testing.T) {
	t.Parallel()
	withOldServers(t, func(t *testing.T, s oldServer) {
		if s.options.Cluster != nil {
			s.stored = s.withBallast()
		}
		s.disk = s.fullDisk()
		var size atomic.Int64
		size.Store(s.disk.Used())
		s.options.Disk = diskOf(s.disk)
		s.options.Disk.Space = func(string) (int64, int64, error) { return size.Load() - s.disk.Used(), size.Load(), nil }
		s.open()
		s.requireNoOldLabel()
		s.awaitLead(func() bool { return s.a().Leader().Here })
		s.holds(0, oldRecords)
		s.trim(oldRecords - 1)
		require.NoError(t, s.Maintain(ctx))
		require.Less(t, s.disk.Used(), size.Load())

		size.Store(1 << 30)
		s.disk.SetLimit(0)
		time.Sleep(time.Second) // for the next look at the disk
		s.change("ann")         // no older format may have that
		s.requireNoOldLabel()
		s.crash()
		s.migrates(s.disk, oldRecords-1)
		s.start()
		s.awaitLead(func() bool { return s.Coordinator().Here })
		require.NoError(t, s.Barrier(ctx)) // a member applies its meta log after the start
		require.Equal(t, "g: ann", groupsText(s.Engine))
	})
}

// withBallast returns the stored directory with the file that a member frees on a full disk.
func (s oldServer) withBallast() waltest.Image {
	d := s.stored.Disk()
	replaceFile(s.t, d, "data/ballast", make([]byte, 1<<20))
	return d.State().Newest()
}

// The sample has a directory with server-migrating.json for each older format. Its server has started on a full disk.
// It has then got room, stored one more record and a modern group, and was killed.
func TestStoredPostponedMigrationsEnd(t *testing.T) {
	t.Parallel()
	stored := sample.Unpack(t, "0f9b647a-migrating", "576a123f30a994773edcda745aa0f57e0d55d0162fdf16aa47fcd1e677363685")
	for format, want := range map[int]int{1: 5, 2: 6, 3: 5, 4: 6} {
		synctest.Test(t, func(t *testing.T) {
			dir := filepath.Join(stored, fmt.Sprint(format))
			r := &rig{t: t, options: Options{Dir: dir, Name: "a", Reserve: -1}}
			if format%2 == 0 {
				r.options.Cluster = &Cluster{Network: link{newFleet(t), "a"}, PeerAddress: "a"}
			}
			require.NoError(t, CheckDirectory(r.options))
			reports, err := Verify(ctx, dir, nil, func(_, _ int64) {})
			require.NoError(t, err)
			require.EqualValues(t, oldRecords+1, reports[1].Next)
			for _, report := range reports {
				require.Equal(t, Sound, report.Verdict, "%+v", report)
			}
			require.FileExists(t, filepath.Join(dir, migratingName))

			r.open()
			require.Equal(t, want, r.Identity().Format)
			require.FileExists(t, filepath.Join(dir, identityName))
			require.NoFileExists(t, filepath.Join(dir, migratingName))
			time.Sleep(5 * time.Second) // for the elections
			r.holds(0, oldRecords+1)
			require.Equal(t, "g: ann", groupsText(r.Engine))
			r.fill(1, 1)
		})
	}
}

func TestOfflineCommandsMigrateNothing(t *testing.T) {
	t.Parallel()
	withOldServers(t, func(t *testing.T, s oldServer) {
		for name, pass := range passages {
			options := s.options
			options.Dir = t.TempDir()
			copyOut(t, pass(s), "data", options.Dir)
			before := contentOf(t, options.Dir)
			require.NoError(t, CheckDirectory(options), name)
			reports, err := Verify(ctx, options.Dir, options.Codec, func(_, _ int64) {})
			require.NoError(t, err, name)
			require.EqualValues(t, oldRecords, reports[1].Next, name)
			_, err = Dump(ctx, DumpOptions{Dir: options.Dir, Codec: options.Codec, Log: "a"}, func(uint64, wal.LSN, entry.Entry) error { return nil })
			require.NoError(t, err, name)
			require.Equal(t, before, contentOf(t, options.Dir), name)
		}
	})
}

// contentOf returns the files and the directories below dir, by their paths.
func contentOf(t *testing.T, dir string) map[string][]byte {
	content := map[string][]byte{}
	require.NoError(t, filepath.WalkDir(dir, func(path string, e fs.DirEntry, err error) error {
		content[path] = nil
		if err == nil && !e.IsDir() {
			content[path], err = os.ReadFile(path)
		}
		return err
	}))
	return content
}

func TestMigrationWaitsForAServerWithoutAJournal(t *testing.T) {
	r := simulated(t, nil)
	r.downgrade(1)
	older, err := wal.Open("data/meta", &wal.Options{FS: r.disk.FS()})
	require.NoError(t, err)
	_, err = Open(r.options)
	require.ErrorContains(t, err, "another server is using")
	require.NotContains(t, r.names("data"), journalName, "the directory has changed under the other server")
	require.NoError(t, older.Close())
	r.open()
	require.Equal(t, 5, r.Identity().Format)
}

func TestARestoreHasTheNewestFormat(t *testing.T) {
	withVault(t, small(), func(r *rig, v *vault) {
		v.run()
		d := waltest.New(512)
		_, err := v.restoreOn(d, RestoreOptions{})
		require.NoError(t, err)
		data, err := d.ReadFile("data/" + identityName)
		require.NoError(t, err)
		require.Contains(t, string(data), `"format":5`)
	})
}
