package operator

import (
	"fmt"
	"hash/crc32"
	"maps"
	"os"
	"os/signal"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/service/internal/sockets"
	"github.com/tidemark/tidemark/service/internal/sockets/memnet"
)

// Options choose the damages.
type Options struct {
	Named *regexp.Regexp // it takes the damages with such a name,
	OneIn int            // and a fixed sample of the others, unless this is 0. Rare sites have fewer
	All   bool

	Transcripts bool // print each course, and not only the first that breaks a rule
}

func (o Options) choose(d damage) bool {
	isInSample := o.OneIn > 0 && crc32.ChecksumIEEE([]byte(d.String()))%uint32(o.OneIn*d.site.rarity) == 0
	return o.All || isInSample || o.Named.MatchString(d.String())
}

// Totals count the work of a sweep.
type Totals struct {
	Damages, Courses, Remedies, Violations int

	stuck  int // courses
	exempt map[exemption]int
	broken map[rule]int
}

// Sweep lets the operators work after each damage, and fails t for each violation.
//
// It needs a process of its own. It changes the working directory, the environment and the network. And the timer
// that closes the idle files of another test must not meet files from a bubble of package synctest.
func Sweep(t *testing.T, programs Programs, o Options) Totals {
	isolate(t)
	totals := Totals{exempt: map[exemption]int{}, broken: map[rule]int{}}
	synctest.Test(t, func(t *testing.T) {
		for _, k := range kinds {
			for _, d := range newSite(t, k, programs).damages() {
				if o.choose(d) {
					totals.add(t, d, coursesAfter(t, d, programs), o)
				}
			}
		}
		t.Log(totals)
	})
	return totals
}

func isolate(t *testing.T) {
	root, err := os.MkdirTemp("/dev/shm", "operator") // its syncs take no time
	if err != nil {
		root = t.TempDir()
	}
	t.Cleanup(func() { os.RemoveAll(root) })
	require.NoError(t, os.Mkdir(root+"/work", 0o750))
	t.Chdir(root + "/work")
	t.Setenv("GOGC", "400") // or each server would tune the collector
	t.Cleanup(sockets.Replace(new(memnet.Network)))

	// The first Notify starts a goroutine that never ends, so it must not be the one of a server in a bubble.
	hangups := make(chan os.Signal, 1)
	signal.Notify(hangups, syscall.SIGHUP)
	signal.Stop(hangups)
}

// coursesAfter leaves out each habit that would only repeat a course.
func coursesAfter(t *testing.T, d damage, programs Programs) (courses []*course) {
	for _, h := range habits {
		isRepeat := func(c *course) bool {
			hasSameAnswers := !c.asked[h.yes] && !c.asked[c.habit.yes]
			hadNoAdvice := c.remedies == 0 && len(c.asked) == 0 // so the order of verify and the start makes no difference
			return hadNoAdvice || hasSameAnswers && c.habit.verifiesFirst == h.verifiesFirst
		}
		if !slices.ContainsFunc(courses, isRepeat) {
			courses = append(courses, courseAfter(t, d, h, programs))
		}
	}
	return courses
}

func courseAfter(t *testing.T, d damage, h habit, programs Programs) *course {
	time.Sleep(time.Second) // the site's records are older than all that follows
	sh := newShell(t, programs, d.site)
	defer sh.close()
	c := newCourse(sh, d, h)
	c.follow()
	return c
}

func (s *Totals) add(t *testing.T, d damage, courses []*course, o Options) {
	s.Damages++
	for _, c := range courses {
		s.Courses++
		s.Remedies += c.remedies
		if c.isStuck {
			s.stuck++
		}
		for _, e := range slices.Compact(slices.Sorted(maps.Values(c.exemptions))) {
			s.exempt[e]++
		}
		isShown := o.Transcripts
		for _, r := range slices.Sorted(maps.Keys(c.violations)) {
			t.Errorf("%v: the operator %v: broken: %s: %s", d, c.habit, r, c.violations[r])
			isShown = isShown || s.broken[r] == 0
			s.broken[r]++
			s.Violations++
		}
		if isShown {
			t.Logf("%v: the operator %v:\n%v", d, c.habit, c.shell)
		}
	}
}

func (s Totals) String() string {
	lines := []string{
		fmt.Sprintf("%d damages, %d courses, %d remedies, %d violations", s.Damages, s.Courses, s.Remedies, s.Violations),
		fmt.Sprintf("%5d courses end because the operator lacks a copy or a backup", s.stuck),
	}
	for _, e := range slices.Sorted(maps.Keys(s.exempt)) {
		lines = append(lines, fmt.Sprintf("%5d courses have an exempt loss: %s", s.exempt[e], e))
	}
	for _, r := range slices.Sorted(maps.Keys(s.broken)) {
		lines = append(lines, fmt.Sprintf("%5d courses break the rule: %s", s.broken[r], r))
	}
	return strings.Join(lines, "\n")
}
