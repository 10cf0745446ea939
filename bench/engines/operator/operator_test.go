package operator

import (
	"cmp"
	"flag"
	"fmt"
	"hash/crc32"
	"log/slog"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/format/kind"
	"github.com/tidemark/tidemark/internal/testkit/scale"
)

var (
	seed  = flag.Uint64("seed", 1, "chooses the sample of the damages")
	only  = flag.String("damage", "", "try all damages whose names match this `regexp`, and no others")
	every = flag.Int("stop-every", 0, "stop a remedy at every so many of its `calls`; 0: the scale decides")
	trace = flag.Bool("transcript", false, "print the output of each command, and that of each violation")
)

// least is the work of a whole run. With less, the operator no longer understands walctl.
var least = tally{remedies: 1500, places: 1000, pairs: 1000, stops: 1000}

var walctlPath, keyFile string

func TestTheObedientOperator(t *testing.T) {
	slog.SetDefault(quiet) // for the owners that take no logger
	dir := t.TempDir()
	walctlPath = filepath.Join(dir, "walctl")
	built, err := exec.Command("go", "build", "-C", "../../../cmd/walctl", "-tags=nos3", "-buildvcs=false", "-o", walctlPath).CombinedOutput()
	require.NoError(t, err, "%s", built)
	keyFile = filepath.Join(dir, "keys")
	require.NoError(t, os.WriteFile(keyFile, []byte(key), 0o600))

	var mu sync.Mutex
	var rows int
	var all tally
	t.Cleanup(func() {
		t.Logf("%d remedies, %d places of a bad sector, %d pairs of damages, %d stops", all.remedies, all.places, all.pairs, all.stops)
		if scale.Of(t) >= scale.CI && *only == "" && rows == len(kind.All()) {
			assert.GreaterOrEqual(t, all.remedies, least.remedies, "remedies")
			assert.GreaterOrEqual(t, all.places, least.places, "places of a bad sector")
			assert.GreaterOrEqual(t, all.pairs, least.pairs, "pairs")
			assert.GreaterOrEqual(t, all.stops, least.stops, "stops")
		}
	})
	for _, row := range kind.All() {
		t.Run(row.ID, func(t *testing.T) {
			t.Parallel()
			n := tryRow(t, row.ID)
			mu.Lock()
			defer mu.Unlock()
			rows++
			all.remedies += n.remedies
			all.places += n.places
			all.pairs += n.pairs
			all.stops += n.stops
		})
	}
}

// A tally counts the work for one kind.
type tally struct {
	incidents, pairs, remedies, stops int

	// The incidents with a bad sector. At a start, the owner has refused some, has lacked records after some, and has only reported some.
	places, refused, costly, reported int
}

func (n *tally) add(op *operator) {
	n.incidents++
	n.remedies += len(op.remedies)
	if op.parts != nil {
		n.pairs++
	}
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
		violations = append(violations, tryOwner(t, o, &n)...)
	}
	if n.incidents == 0 {
		return n
	}
	t.Logf("%s: %d incidents, %d of them with two damages, %d remedies, %d stops, %d violations",
		row, n.incidents, n.pairs, n.remedies, n.stops, len(violations))
	t.Logf("%s: %d bad sectors, %d stop a start, %d more cost records, %d more are only reported", row, n.places, n.refused, n.costly, n.reported)
	if scale.Of(t) >= scale.CI && *only == "" {
		assert.NotZero(t, n.refused+n.costly+n.reported, "the owner has met no bad sector: see detours")
	}
	fail(t, violations)
	return n
}

// tryOwner deals with a sample of the incidents. It then stops one remedy of each step that the operator has taken.
func tryOwner(t *testing.T, o owner, n *tally) (violations []violation) {
	random := randomFor(o.row + o.name)
	stoppable := map[string][]func() []violation{}
	for _, f := range fixturesOf(t, o) {
		r := newRig(t, f.owner)
		violations = append(violations, undamaged(r, f)...)
		for at, i := range incidentsOf(t, r, f) {
			r.lacksKeys = i.parts != nil && (at+int(*seed))%2 == 0
			op := &operator{rig: r, judge: &judge{incident: i, reader: r}, tried: map[string]bool{}}
			op.obey(i.damaged)
			if *trace {
				t.Logf("%v: a plain start %v\n%v", i, op.plain, course{outputs: op.heard})
			}
			n.add(op)
			violations = append(violations, op.violations...)
			for _, s := range op.remedies {
				stoppable[s.Step] = append(stoppable[s.Step], func() []violation {
					op.violations = nil
					n.stops += op.stopAtCalls(s, random.IntN(1000), stopEvery(t))
					return op.violations
				})
			}
		}
	}
	for _, step := range sortedKeys(stoppable) {
		if scale.Of(t) > scale.Quick || *every > 0 || random.IntN(4) == 0 {
			violations = append(violations, stoppable[step][random.IntN(len(stoppable[step]))]()...)
		}
	}
	return violations
}

func stopEvery(t *testing.T) int { return cmp.Or(*every, scale.Pick(t, 1000, 50, 8, 1)) }

func randomFor(name string) *rand.Rand {
	return rand.New(rand.NewPCG(*seed, uint64(crc32.ChecksumIEEE([]byte(name)))))
}

func incidentsOf(t *testing.T, r *rig, f *fixture) (all []incident) {
	singles, sectors := f.incidents(), f.sectors(r)
	const mostPairs = 60
	pairs := pairsOf(singles, sectors, mostPairs, randomFor("pairs of "+f.String()))
	if *only == "" {
		pairs = pairs[:scale.Pick(t, 1, 3, 14, mostPairs)]
	}
	all = sample(t, pairs, len(pairs))
	if !f.onlyPairs {
		all = append(all, sample(t, sectors, 1)...)
	}
	if !f.onlyPairs && !f.onlySectors {
		all = append(all, sample(t, singles, 1)...)
	}
	return all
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
	r := randomFor(all[0].fixture.String())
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

// fail fails the test once for each broken rule, with the names of the damages and the shortest transcript.
func fail(t *testing.T, violations []violation) {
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
