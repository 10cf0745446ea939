package operator

import (
	"flag"
	"fmt"
	"hash/crc32"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/format/kind"
	"github.com/tidemark/tidemark/internal/testkit/scale"
)

var (
	seed  = flag.Uint64("seed", 1, "chooses the sample of the damages")
	only  = flag.String("damage", "", "try all damages whose names match this `regexp`, and no others")
	trace = flag.Bool("transcript", false, "print the output of each command, and that of each violation")
)

// minRemedies is the least number of remedies in a whole run. With fewer, the operator no longer understands walctl.
const minRemedies = 1500

// minPlaces is the least number of bad sectors in a whole run.
const minPlaces = 1000

var walctlPath, keyFile string

func TestTheObedientOperator(t *testing.T) {
	dir := t.TempDir()
	walctlPath = filepath.Join(dir, "walctl")
	built, err := exec.Command("go", "build", "-C", "../../..", "-buildvcs=false", "-o", walctlPath, "./cmd/walctl").CombinedOutput()
	require.NoError(t, err, "%s", built)
	keyFile = filepath.Join(dir, "keys")
	require.NoError(t, os.WriteFile(keyFile, []byte(key), 0o600))

	var rows, remedies, places atomic.Int64
	t.Cleanup(func() {
		t.Logf("%d remedies, %d places of a bad sector", remedies.Load(), places.Load())
		if scale.Of(t) >= scale.CI && *only == "" && int(rows.Load()) == len(kind.All()) {
			assert.GreaterOrEqual(t, int(remedies.Load()), minRemedies, "remedies")
			assert.GreaterOrEqual(t, int(places.Load()), minPlaces, "places of a bad sector")
		}
	})
	for _, row := range kind.All() {
		t.Run(row.ID, func(t *testing.T) {
			t.Parallel()
			rows.Add(1)
			n := tryRow(t, row.ID)
			remedies.Add(int64(n.remedies))
			places.Add(int64(n.places))
		})
	}
}

// A tally counts the work for one kind.
type tally struct {
	incidents, remedies, succeeded int

	// The incidents with a bad sector. At a start, the owner has refused some, has lacked records after some, and has only reported some.
	places, refused, costly, reported int
}

func (n *tally) add(op operator) {
	n.incidents++
	n.remedies += op.remedies
	n.succeeded += op.succeeded
	if op.sector == nil {
		return
	}
	n.places++
	if op.plain.refusal != nil {
		n.refused++
	} else if op.plain.lacks(op.truth, op.truth) != nil {
		n.costly++
	} else if op.plain.damage != nil {
		n.reported++
	}
}

// tryRow tries the owners of one kind.
func tryRow(t *testing.T, row string) (n tally) {
	require.True(t, slices.ContainsFunc(owners, func(o owner) bool { return o.row == row }), "add an owner of this kind to owners")
	var violations []violation
	for _, o := range owners {
		if o.row != row {
			continue
		}
		for _, f := range fixturesOf(t, o) {
			r := newRig(t, f.owner)
			violations = append(violations, undamaged(r, f)...)
			incidents := sample(t, f.sectors(r), 1)
			if !o.onlySectors {
				incidents = append(incidents, sample(t, f.incidents(), 2)...)
			}
			for _, i := range incidents {
				op := operator{rig: r, judge: &judge{incident: i, reader: r}, tried: map[string]bool{}}
				op.obey(i.damaged)
				if *trace {
					t.Logf("%v: a plain start %v\n%v", i, op.plain, course{outputs: op.heard})
				}
				n.add(op)
				violations = append(violations, op.violations...)
			}
		}
	}
	if n.incidents == 0 {
		return n
	}
	t.Logf("%s: %d damages, %d remedies, %d of them with exit code 0, %d violations", row, n.incidents, n.remedies, n.succeeded, len(violations))
	t.Logf("%s: %d bad sectors, %d stop a start, %d more cost records, %d more are only reported", row, n.places, n.refused, n.costly, n.reported)
	if scale.Of(t) >= scale.CI && *only == "" {
		assert.NotZero(t, n.refused+n.costly+n.reported, "the owner has met no bad sector: see detours")
	}
	report(t, violations)
	return n
}

func undamaged(r *rig, f *fixture) (violations []violation) {
	for _, args := range [][]string{r.typed("verify", f.log), r.typed("repair", f.log), r.typed("verify", copyDir)} {
		if out := r.walctl(f.files, args...); out.exit != 0 {
			violations = append(violations, violation{wholeIsSound, f.String(), "nothing is damaged", course{}.then(out)})
		}
	}
	return violations
}

// sample returns the incidents that the flags choose. At the default scale, those are the classic ones and a few others.
func sample(t *testing.T, all []incident, few int) []incident {
	if *only != "" {
		chosen, err := regexp.Compile(*only)
		require.NoError(t, err)
		return slices.DeleteFunc(all, func(i incident) bool { return !chosen.MatchString(i.String()) })
	}
	n := scale.Pick(t, few, 7*few+1, len(all), len(all))
	if n >= len(all) {
		return all
	}
	r := rand.New(rand.NewPCG(*seed, uint64(crc32.ChecksumIEEE([]byte(all[0].fixture.String())))))
	r.Shuffle(len(all), func(i, j int) { all[i], all[j] = all[j], all[i] })
	return append(all[:n:n], slices.DeleteFunc(all[n:], func(i incident) bool { return !i.isClassic() })...)
}

// isClassic reports whether each sample has the incident. The loss of the oldest segment takes the first metas, and a
// damaged record there tempts walctl to give up all later ones. The unsaved shard is the set with the same files in each
// run, and the loss of each segment costs it something else.
func (i incident) isClassic() bool {
	segments := i.files.segments(i.log)
	switch {
	case i.ending != closed:
		return false
	case i.damage.name == "emptied" && i.name == "unsaved":
		return slices.Contains(segments, i.path)
	}
	return i.path == segments[0] && (i.damage.name == "emptied" || i.damage.name == "last-record")
}

// report fails the test once for each broken rule, with the names of the damages and the shortest transcript.
func report(t *testing.T, violations []violation) {
	byRule := map[rule][]violation{}
	for _, v := range violations {
		byRule[v.rule] = append(byRule[v.rule], v)
	}
	for _, r := range sortedKeys(byRule) {
		group := byRule[r]
		var names []string
		for _, v := range group[:min(len(group), 12)] {
			names = append(names, v.incident)
		}
		shown := []violation{slices.MinFunc(group, func(a, b violation) int { return len(a.course.outputs) - len(b.course.outputs) })}
		if *trace {
			shown = group
		}
		text := fmt.Sprintf("rule %s\n%d damages break it, such as %s\n", r, len(group), strings.Join(names, " "))
		for _, v := range shown {
			text += fmt.Sprintf("\n%s: %s\n%v", v.incident, v.what, v.course)
		}
		t.Error(text)
	}
}
