package waltest

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"regexp"
	"testing"
	"time"

	"github.com/tidemark/tidemark/wal/files"
)

// Test is a crash test of an engine of type E. Open, Work and Check are required.
//
// The three functions run many times, one at a time, and not on the goroutine of the test. They
// report by their errors, not by t.Fatal. Keep no state between them: derive the content of each
// write from its number.
type Test[E io.Closer] struct {
	// Open creates the engine on an empty disk, or recovers it. The test closes the engine.
	// The test also owns the disk's OnChange, Fail and Kill.
	Open func(d *Disk) (E, error)

	// Work writes to the engine, from any number of goroutines, and notes each write in w.
	// Its error fails the test only if the disk had no trouble.
	Work func(engine E, w *Writes) error

	// Check gets an engine that has recovered. It returns an error unless the engine has all
	// writes of h.Acked, any of h.Unsure, and no others.
	Check func(engine E, h History) error

	// From has the files with which each run starts, such as an old directory for a migration.
	// The test uses a durable copy of them. nil means an empty disk.
	From *Disk

	// Each trouble repeats the work once for each call of the file system that it can hit.
	FailCalls bool // the call fails with EIO; a write stores half of its bytes
	FillDisk  bool // the disk has no free space from the call on, until the engine is closed
	Kill      bool // the process ends before the call, and the next process runs Work again
	Resume    bool // the power fails before the call, and Work runs again; also after the other troubles

	Rules   Rules         // for the names of files; the default is Strict
	Sector  int           // bytes that a power loss does not tear: 512, the default, or 4096
	Images  int           // random images for each power cut (see the package comment); 0 means 4
	Sample  int           // if not 0, the power cuts and each trouble hit only that many calls
	Seed    uint64        // chooses the random images and the sample
	Timeout time.Duration // from Open until the engine is closed, or it hangs; 0 means a minute

	// Replay is the path of a saved failure. If it is set, the test repeats only that failure.
	// See [Failure.Save].
	Replay string
}

// Rules says which names of files and directories a power loss may leave.
type Rules int

const (
	// Strict makes a name durable only by a sync of its directory. A power loss keeps any subset
	// of the other changes of names.
	Strict Rules = iota

	// Ext4 adds two rules that many engines assume. They hold for ext4 with its default journal,
	// without the feature fast_commit. The paths below are in the source of Linux.
	//
	//   - A power loss keeps a change of a name only with all earlier ones, in any directory.
	//     All metadata goes through one journal, which is replayed up to its last commit record
	//     (Documentation/filesystems/ext4/journal.rst).
	//   - The Sync of a file makes its name durable, and so all earlier changes of names. fsync
	//     waits for the commit of the last transaction that changed the inode (ext4_sync_file in
	//     fs/ext4/fsync.c). fdatasync may wait for an older one, and is not simulated.
	//
	// The rules for content stay strict. An engine gets no help from data=ordered or auto_da_alloc
	// (Documentation/admin-guide/ext4.rst), so a rename before the sync is still a bug.
	Ext4
)

// ErrChecksNothing means that a test could not fail: Work acknowledges no write, the engine does
// not change the disk, or Check accepts an engine that has lost all writes.
var ErrChecksNothing = errors.New("waltest: the test checks nothing")

// maxPrinted is the number of kinds of failure that Run prints and saves.
const maxPrinted = 5

// Run runs the crash test. It fails t with the cause of each kind of failure, up to five, and saves
// them in testdata/waltest for [Test.Replay]. They replace all that the test has saved before.
// A run that passes removes none, since a failure may need a rare order of goroutines.
func Run[E io.Closer](t testing.TB, test Test[E]) {
	t.Helper()
	report, err := Explore(test)
	conclude(t, report, err)
}

// Fuzz runs crash tests under "go test -fuzz". The fuzzer chooses the input, and test derives the
// work from it. The fuzzer also sets Seed, and a Sample of 0 becomes 4. Fuzz skips an input whose
// test checks nothing. The first input must check something, and so proves that the test can fail.
//
// Add the flag -fuzzminimizetime=0. Otherwise the fuzzer spends up to a minute on each new input,
// since goroutines make the coverage differ from run to run.
func Fuzz[E io.Closer](f *testing.F, first []byte, test func(input []byte) Test[E]) {
	f.Helper()
	f.Add(first, uint64(0))
	f.Fuzz(func(t *testing.T, input []byte, seed uint64) {
		one := test(input)
		one.Seed = seed
		one.Sample = cmp.Or(one.Sample, 4)
		report, err := Explore(one)
		if errors.Is(err, ErrChecksNothing) && string(input) != string(first) {
			t.Skip(err) // the fuzzer may choose work without a write
		}
		conclude(t, report, err)
	})
}

// Explore is [Run] for callers that judge the failures themselves. It writes no file. The error
// means that the test is wrong, not the engine.
func Explore[E io.Closer](test Test[E]) (Report, error) {
	test.Sector = cmp.Or(test.Sector, 512)
	test.Images = cmp.Or(test.Images, 4)
	test.Timeout = cmp.Or(test.Timeout, time.Minute)
	switch {
	case test.Open == nil || test.Work == nil || test.Check == nil:
		return Report{}, errors.New("waltest: a Test needs Open, Work and Check")
	case test.Sector != 512 && test.Sector != 4096:
		return Report{}, fmt.Errorf("waltest: Sector is %d bytes, want 512 or 4096", test.Sector)
	case test.Rules != Strict && test.Rules != Ext4:
		return Report{}, fmt.Errorf("waltest: Rules is %d, want Strict or Ext4", test.Rules)
	case test.Images < 0 || test.Sample < 0 || test.Timeout < 0:
		return Report{}, errors.New("waltest: Images, Sample and Timeout must not be negative")
	}
	from := cmp.Or(test.From, New(test.Sector)).core.State()
	x := &explorer[E]{
		Test: test, initial: from.Image(from.Newest()), rand: rand.New(rand.NewPCG(test.Seed, 0)),
		kinds: map[string]int{}, symptoms: map[string]int{},
	}
	search := x.explore
	if test.Replay != "" {
		search = x.replay
	}
	err := search()
	return x.report, err
}

var notInFileName = regexp.MustCompile(`[^\pL\pN]+`)

func savedPath(t testing.TB, kind int) string {
	return fmt.Sprintf("testdata/waltest/%.100s-%d", notInFileName.ReplaceAllString(t.Name(), "_"), kind+1)
}

func conclude(t testing.TB, report Report, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
	t.Log(report.summary())
	for i, f := range report.Failures[:min(len(report.Failures), maxPrinted)] {
		if report.replayed {
			t.Error(f.String() + f.replayNote())
			continue
		}
		file := savedPath(t, i)
		if err := f.Save(file); err != nil {
			t.Errorf("%v\nreplay: not saved: %v", f, err)
			continue
		}
		t.Errorf("%v\nreplay: add to the Test: Replay: %q", f, file)
	}
	if !report.replayed && len(report.Failures) > 0 {
		for i := len(report.Failures); i < maxPrinted; i++ {
			_ = files.OS().Remove(savedPath(t, i)) // most often there is none
		}
	}
	if report.replayed && len(report.Failures) == 0 {
		t.Error("waltest: the saved failure is gone; remove Replay to run the whole test")
	}
}
