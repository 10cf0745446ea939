// Package combined tests the features of the library together, in seeded histories.
//
// A history draws a [Shape] and a codec, and then steps from the table below. Package oracle judges the
// logs. Each copy that was reported as good must open and equal the model: at once, and again after each
// step that has touched its files or deleted an object. A new feature adds its steps to the table.
//
// The tests are TestCombinations in cmd/walctl, which has the commands, and in adapter/etcdraft, which has
// raft groups. TestMachineCombinations and TestQueueCombinations in cmd/walctl have the shapes of packages machine and queue.
// A seed fixes the steps, but not the order of the goroutines within one.
package combined

import (
	"cmp"
	"flag"
	"testing"
	"testing/synctest"

	"github.com/tidemark/tidemark/wal"
)

var (
	seedFlag      = flag.Uint64("combined.seed", 1, "the seed of the first history")
	historiesFlag = flag.Uint64("combined.histories", 0, "the number of histories; 0: by the scale")
)

type step struct {
	name   string
	weight int
	do     func(*history)
}

// steps has all that a history can do, and how often. A step that does not fit the history does nothing.
var steps = []step{
	{"write", 8, (*history).write},
	{"write much", 3, (*history).writeMuch},
	{"free space", 3, (*history).freeSpace},
	{"rotate the key", 2, (*history).rotateKey},
	{"retire the old keys", 1, (*history).retireKeys},

	{"back up", 2, (*history).backUp},
	{"export", 1, (*history).export},
	{"upload", 4, (*history).upload},
	{"snapshot", 2, (*history).snapshot},
	{"rehearse", 1, (*history).rehearse},
	{"restore to an LSN", 2, (*history).restoreToLSN},
	{"archive beside the program", 1, (*history).archiveBeside},
	{"rest", 1, (*history).rest},

	{"restart", 1, (*history).restart},
	{"crash", 2, (*history).crash},
	{"fill the disk", 1, (*history).fillDisk},
	{"damage", 1, (*history).damage},
	{"outage", 2, (*history).outage},
	{"lose an object", 1, (*history).loseObject},
}

// machineSteps has all that a history with machines can do.
var machineSteps = append([]step{
	{"save", 2, (*history).save},
	{"race", 2, (*history).raceCalls},
	{"race and crash", 4, (*history).raceCrash},
	{"race and back up", 1, (*history).raceBackup},
	{"race and upload", 1, (*history).raceUpload},
	{"follow", 2, (*history).follow},
}, steps...)

// queueSteps has all that a history with a queue can do.
var queueSteps = append([]step{
	{"work", 10, (*history).workWell},
	{"idle", 1, (*history).idle},
	{"race", 3, (*history).raceQueueCalls},
	{"race and copy", 2, (*history).raceQueueCopy},
	{"crash in any call", 6, (*history).crashQueue},
	{"fail calls", 3, (*history).failCalls},
	{"fill the disk", 1, (*history).fillQueue},
	{"pass damage", 2, (*history).passDamage},
}, steps...)

// A history has so many runs of the program, each with its own clock, and so many steps in each. The steps of machines
// and queues do more, so their runs have fewer.
const runs, stepsOfRun, largeStepsOfRun = 2, 12, 6

// Tool is walctl.
type Tool struct {
	// Run runs it on a file system. The error has the messages if the exit code is not 0.
	Run func(fsys wal.FS, stdin string, args ...string) (stdout string, err error)

	Compressor wal.Compressor // of a format that it reads
}

// Run runs so many histories, unless a flag says otherwise. tool may be nil. It returns how often each
// check was made.
func Run(t *testing.T, histories uint64, tool *Tool, shapes ...*Shape) map[string]int {
	histories = cmp.Or(*historiesFlag, histories)
	checks, scratch := map[string]int{}, t.TempDir()
	for seed := *seedFlag; seed < *seedFlag+histories && !t.Failed(); seed++ {
		h := newHistory(seed, shapes[seed%uint64(len(shapes))], tool, scratch, checks)
		for i := 0; i < runs && !t.Failed(); i++ {
			synctest.Test(t, h.run)
		}
	}
	t.Logf("%d histories: %v", histories, checks)
	return checks
}

func (h *history) step(steps []step) {
	total := 0
	for _, s := range steps {
		total += s.weight
	}
	n := h.random.IntN(total)
	for _, s := range steps {
		n -= s.weight
		if n < 0 {
			h.say("== %s", s.name)
			s.do(h)
			break
		}
	}
	synctest.Wait()
	if h.shape.isQueue {
		h.observe() // items may have expired
	}
	h.checkBackup()
	h.checkPoints()
}
