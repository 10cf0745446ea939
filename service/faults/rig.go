//go:build linux

package main

import (
	"bytes"
	"context"
	"fmt"
	"math"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/tidemark/tidemark/service/client"
	"github.com/tidemark/tidemark/service/internal/check"
)

const (
	logName  = "faults"
	wideName = "spread"         // the log of -partitions
	patience = 45 * time.Second // for anything that must happen, if no bar says how fast
)

// rig is the vocabulary of the rows. Only the goroutine of the row calls the methods that can fail.
type rig struct {
	// Set by newRig, then read-only.
	dir     string
	program string // tidemark
	old     string // tidemark of the last release
	size    float64
	began   time.Time

	// Owned by the goroutine of the row.
	random  *rand.Rand
	members []*member // also those that are not in the cluster now
	flags   []string  // of each "tidemark serve"
	load    *load     // nil while there is none
	crowd   int       // the writers of each protocol in the next load
	writers uint32    // that were started
	failed  bool

	mu struct {
		sync.Mutex
		history  check.History
		wide     []*check.History  // by partition of the log of -partitions; the slice is fixed before the load
		lanes    map[uint32]string // by writer: the protocol, or the member of a pinned writer
		errors   map[failure]int
		problems []string // that the clients have met
	}
}

func newRig(p plan, dir string) *rig {
	r := &rig{dir: dir, program: filepath.Join(dir, "..", "tidemark"), old: p.old, size: p.size, began: time.Now(), crowd: writersPerProtocol}
	r.random = rand.New(rand.NewPCG(p.seed, 0))
	r.mu.lanes, r.mu.errors = map[uint32]string{}, map[failure]int{}
	r.widen(p.partitions)
	return r
}

// abort is the panic that ends a row early.
type abort string

func (r *rig) run(row func(*rig)) {
	r.attempt(func() { row(r) })
	for _, m := range r.members {
		if m.running() && r.failed {
			r.signal(m, dumpStacks)
			m.process.Wait()
		}
	}
	if r.failed {
		r.attempt(r.saveHistory)
	}
}

func (r *rig) attempt(f func()) {
	defer func() {
		p := recover()
		if why, ok := p.(abort); ok {
			r.bar(false, "%s", why)
		} else if p != nil {
			panic(p)
		}
	}()
	f()
}

func (r *rig) fatal(format string, args ...any) {
	panic(abort(fmt.Sprintf("at %.1f s: ", r.now().Seconds()) + fmt.Sprintf(format, args...)))
}

func (r *rig) must(err error) {
	if err != nil {
		r.fatal("%v", err)
	}
}

// bar prints a figure with a pass mark. If it misses the mark, the row goes on, and fails at its
// end.
func (r *rig) bar(holds bool, format string, args ...any) {
	mark := "ok"
	if !holds {
		mark, r.failed = "FAIL", true
	}
	fmt.Printf("  %-4s  %s\n", mark, fmt.Sprintf(format, args...))
}

// figure prints a figure that is not judged.
func (r *rig) figure(format string, args ...any) {
	fmt.Printf("        %s\n", fmt.Sprintf(format, args...))
}

// note adds a line to events.log, with the time of the history and the time of the servers' logs.
func (r *rig) note(format string, args ...any) {
	file := r.output("events.log")
	defer file.Close()
	fmt.Fprintf(file, "%8.3f %s %s\n", r.now().Seconds(), time.Now().Format("15:04:05.000"), fmt.Sprintf(format, args...))
}

func (r *rig) output(name string) *os.File {
	file, err := os.OpenFile(filepath.Join(r.dir, name), os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o644)
	r.must(err)
	return file
}

// now reads the monotonic clock of the history.
func (r *rig) now() time.Duration { return time.Since(r.began) }

// during returns when f ran.
func (r *rig) during(f func()) check.Span {
	start := r.now()
	f()
	return check.Span{Start: start, End: r.now()}
}

// hold lets the load run for a time.
func (r *rig) hold(d time.Duration) check.Span { return r.during(func() { time.Sleep(d) }) }

// scaled shrinks a count by -size.
func (r *rig) scaled(n int) int { return int(math.Ceil(float64(n) * r.size)) }

// between returns a time in seconds, chosen by the seed.
func (r *rig) between(least, most float64) time.Duration {
	return time.Duration((least + r.random.Float64()*(most-least)) * float64(time.Second))
}

func (r *rig) pick(members []*member) *member { return members[r.random.IntN(len(members))] }

// within reports whether a condition comes true in time. It ends the row if a server or a reader
// fails.
func (r *rig) within(d time.Duration, done func() bool) bool {
	for deadline := r.now() + d; !done(); time.Sleep(20 * time.Millisecond) {
		for _, m := range r.members {
			r.checkAlive(m)
		}
		r.checkReaders()
		if r.now() > deadline {
			return false
		}
	}
	return true
}

func (r *rig) await(what string, done func() bool) {
	if !r.within(patience, done) {
		r.fatal("waited %v for %s", patience, what)
	}
}

// execute runs a program, and returns its standard output. The error has all that it has printed.
func execute(limit time.Duration, program string, args ...string) ([]byte, error) {
	ctx, cancel := context.WithTimeout(context.Background(), limit)
	defer cancel()
	var stderr bytes.Buffer
	cmd := exec.CommandContext(ctx, program, args...)
	cmd.Stderr = &stderr
	output, err := cmd.Output()
	if err != nil {
		err = fmt.Errorf("%s %s: %w\n%s%s", filepath.Base(program), strings.Join(args, " "), err, output, &stderr)
	}
	return output, err
}

// system runs a program that must succeed. No argument may have a space.
func (r *rig) system(format string, args ...any) {
	words := strings.Fields(fmt.Sprintf(format, args...))
	_, err := execute(patience, words[0], words[1:]...)
	r.must(err)
}

// try runs a command of tidemark against the members that run.
func (r *rig) try(limit time.Duration, args ...string) ([]byte, error) {
	return r.tryAt(r.up(), limit, args...)
}

func (r *rig) tryAt(servers []*member, limit time.Duration, args ...string) ([]byte, error) {
	r.note("tidemark %s", strings.Join(args, " "))
	return execute(limit, r.program, append(args, "--server", addresses(servers))...)
}

// health returns the output of "tidemark status" at a member if the health is not good, or "".
func (r *rig) health(m *member) string {
	if _, err := execute(patience, r.program, "status", "--server", m.address()); err != nil {
		return err.Error()
	}
	return ""
}

func (r *rig) awaitHealth() {
	for _, m := range r.up() {
		if !r.within(patience, func() bool { return r.health(m) == "" }) {
			r.fatal("the health at %s is not good after %v: %s", m.name, patience, r.health(m))
		}
	}
}

func (r *rig) tidemark(args ...string) []byte {
	output, err := r.try(patience, args...)
	r.must(err)
	return output
}

// ask makes one call that may fail, and gives it two seconds.
func ask[T any](call func(context.Context) (T, error)) (T, error) {
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Second)
	defer cancel()
	return call(ctx)
}

// cluster returns a client of all members, which retries.
func (r *rig) cluster() *client.Client {
	c, err := client.New(addresses(r.members), &client.Options{RetryFor: 2 * time.Minute})
	r.must(err)
	return c
}

// claimant returns the member that says it leads the log, or nil. Among several, the highest epoch
// wins.
func claimant(members []*member) (leader *member) {
	var epoch uint64
	for _, m := range members {
		logs, _ := ask(func(ctx context.Context) ([]*client.LogInfo, error) { return m.client.ListLogs(ctx, logName) })
		if len(logs) == 1 && logs[0].Partitions[0].Leader == m.name && logs[0].Partitions[0].Epoch > epoch {
			leader, epoch = m, logs[0].Partitions[0].Epoch
		}
	}
	return leader
}

func (r *rig) leader() (leader *member) {
	r.await("a leader", func() bool { leader = claimant(r.up()); return leader != nil })
	return leader
}

// pinLeader hands the leadership to a member, where it stays until the next election or change of the
// members. Otherwise it could return to the preferred leader between a row's question and its fault.
func (r *rig) pinLeader() *member {
	next := r.follower()
	r.tidemark("transfer", next.name)
	r.awaitWrites()
	return next
}

func (r *rig) follower() *member { return r.pick(r.except(r.leader())) }

// up returns the members of the cluster that run.
func (r *rig) up() []*member {
	return slices.DeleteFunc(slices.Clone(r.members), func(m *member) bool { return !m.joined || !m.running() })
}

func (r *rig) except(left ...*member) []*member {
	return slices.DeleteFunc(r.up(), func(m *member) bool { return slices.Contains(left, m) })
}

// settle waits until each member that runs has caught up, and has its role. It also waits until
// both protocols append, if there is load.
func (r *rig) settle() {
	for _, m := range r.up() {
		r.await(m.name+" to catch up", func() bool { _, err := m.end(); return err == nil })
	}
	r.await("the members to settle", func() bool {
		roster := r.roster()
		return len(roster) > 0 && !slices.ContainsFunc(roster, func(m *client.Member) bool { return !m.Settled || m.Leaving })
	})
	if r.load != nil {
		r.awaitWrites()
	}
}

// roster returns the members as the leader sees them, or nothing.
func (r *rig) roster() []*client.Member {
	status, _ := ask(r.leader().client.Status)
	return status.GetMembers()
}
