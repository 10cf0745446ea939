//go:build linux

package oldage

import (
	"bytes"
	"encoding/json"
	"flag"
	"os"
	"os/exec"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/format/kind"
	"github.com/tidemark/tidemark/internal/testkit/scale"
)

var (
	seed  = flag.Uint64("seed", 1, "chooses the runs")
	trace = flag.Bool("trace", false, "print the figures of each run")
)

// bound returns the most that a log may cost before r, as docs/library/space.md says. f has the files that it has.
func (o owner) bound(r run, f finding) (most finding) {
	most.Files = 10 + o.guardFiles + 2*int64(r.liveRuns)
	if o.gathers {
		most.Files += 120
	}
	most.Bytes = 2*r.liveBytes + f.Files*16<<10 + 2<<20
	if o.keepsNewest && r.liveBytes == 0 {
		most.Bytes += burstSize
	}
	most.Reserve = 4 * burstSize
	most.Calls = 100 + 6*f.Files
	most.Read = 2*f.Bytes + 2<<20
	return most
}

func TestOldAge(t *testing.T) {
	for i, o := range owners {
		t.Run(o.name, func(t *testing.T) {
			t.Parallel()
			live(t, order{Owner: i, Dir: t.TempDir(), Seed: *seed, Runs: scale.Pick(t, 60, 400, 2000, 20_000)})
		})
	}
}

func TestEachKindHasAnOwner(t *testing.T) {
	for _, k := range kind.All() {
		require.True(t, slices.ContainsFunc(owners, func(o owner) bool { return o.row == k.ID }), k.ID)
	}
}

// live starts processes until the life has ended, and judges each run.
func live(t *testing.T, o order) {
	runs := plan(o.Seed, o.Runs)
	var most finding
	for o.From < len(runs) {
		for _, f := range start(t, o) {
			if *trace {
				t.Logf("%+v %+v", f, runs[f.Run])
			}
			bound := owners[o.Owner].bound(runs[f.Run], f)
			require.LessOrEqual(t, f.Files, bound.Files, "too many files before run %d", f.Run)
			require.LessOrEqual(t, f.Bytes, bound.Bytes, "too many bytes before run %d", f.Run)
			require.LessOrEqual(t, f.Reserve, bound.Reserve, "RESERVE is too large before run %d", f.Run)
			require.LessOrEqual(t, f.Calls, bound.Calls, "too many calls in the Open of run %d", f.Run)
			require.LessOrEqual(t, f.Read, bound.Read, "the Open of run %d reads too much", f.Run)
			if f.Run < len(runs)-3 { // before the burst
				most = finding{Files: max(most.Files, f.Files), Bytes: max(most.Bytes, f.Bytes), Calls: max(most.Calls, f.Calls), Read: max(most.Read, f.Read)}
			}
			if f.Run == len(runs)-1 {
				t.Logf("%d runs: at most %d files with %d KiB, and an Open with %d calls that read %d KiB; at the end %d files with %d KiB",
					len(runs), most.Files, most.Bytes>>10, most.Calls, most.Read>>10, f.Files, f.Bytes>>10)
			}
		}
		for o.From < len(runs) && runs[o.From].ending == closed {
			o.From++
		}
		o.From++
	}
}

// start runs a process until it is killed, or the life has ended.
func start(t *testing.T, o order) (findings []finding) {
	text, err := json.Marshal(o)
	require.NoError(t, err)
	var complaint bytes.Buffer
	process := exec.CommandContext(t.Context(), os.Args[0])
	process.Env = append(os.Environ(), orderVariable+"="+string(text), "GOMAXPROCS=1") // the background gets little time
	process.Stderr = &complaint
	out, err := process.Output()
	if err != nil {
		require.EqualError(t, err, "signal: killed", "%s", &complaint)
	}
	for line := range bytes.Lines(out) {
		var f finding
		require.NoError(t, json.Unmarshal(line, &f))
		findings = append(findings, f)
	}
	return findings
}
