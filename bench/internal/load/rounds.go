package load

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"math"
	"math/rand/v2"
	"os"
	"path/filepath"
	"time"

	"github.com/tidemark/tidemark/internal/testkit/rounds"
)

type Plan struct {
	Dir       string // on the file system to measure; Run removes what it creates there
	Targets   []Target
	Workloads []Workload
	Rounds    int           // 0: see Workload
	For       time.Duration // how long each target works in a round; 0: see Workload
	Seed      uint64

	// Pages is how many bytes of memory are taken and freed again before each target works. A
	// virtual machine may have returned free memory to its host. Then the first write to a page
	// takes 6 µs instead of 0.8. Short turns take less, since the disk stalls while the machine returns the rest.
	Pages int64

	Progress io.Writer // gets a line for each result; nil: none
}

// Round has the results of all targets with one workload, measured right after each other.
type Round struct {
	Limit   [2]float64        // the disk before and after, in records a second; 0: not measured
	Results map[string]Result // by name of the target
}

// drift is how much the disk may change within a round that counts.
const drift = 0.10

// Steady reports whether the disk was about as fast after the round as before.
func (r Round) Steady() bool {
	return r.Limit[0] == 0 || math.Abs(r.Limit[1]-r.Limit[0]) <= drift*max(r.Limit[0], r.Limit[1])
}

// limit returns the speed of the disk in this round, in records a second.
func (r Round) limit() float64 { return (r.Limit[0] + r.Limit[1]) / 2 }

// Measured has the rounds of a workload.
type Measured struct {
	Workload string
	Targets  []string      `json:",omitempty"` // nil: those of the report
	For      time.Duration // that each target worked in a round
	Rounds   []Round
	Left     map[string]string // the targets that were left out, and why
}

// Run measures all targets with all workloads. In each round the targets take turns in a new
// random order, each in an empty directory. The disk is measured before and after them.
func Run(p Plan) (*Report, error) {
	rep := &Report{Machine: rounds.Machine(p.Dir), When: time.Now(), Gaps: map[string][]string{}}
	for _, t := range p.Targets {
		rep.Targets = append(rep.Targets, t.Name)
		rep.Gaps[t.Name] = t.Gaps
	}
	rng := rand.New(rand.NewPCG(p.Seed, 3))
	for _, w := range p.Workloads {
		m, err := p.measure(w, rng)
		if err != nil {
			return rep, fmt.Errorf("%s: %w", w.Name, err)
		}
		rep.Measured = append(rep.Measured, m)
	}
	return rep, nil
}

// measure runs the rounds of a workload.
func (p Plan) measure(w Workload, rng *rand.Rand) (m Measured, err error) {
	const usual = 5 * time.Second
	p.Rounds = cmp.Or(p.Rounds, w.Rounds, 7)
	p.For = cmp.Or(p.For, w.For, usual)
	m = Measured{Workload: w.Name, For: p.For, Left: map[string]string{}}
	if w.Targets != nil {
		p.Targets = w.Targets
		p.Pages = int64(float64(p.Pages) * min(1, p.For.Seconds()/usual.Seconds()))
	} else if w.Goroutines > 0 {
		p.Pages = int64(float64(p.Pages) * min(1, max(0.25, p.For.Seconds())))
	}
	for _, t := range w.Targets {
		m.Targets = append(m.Targets, t.Name)
	}
	runs := make([]Running, len(p.Targets))
	defer func() {
		for i := range runs {
			_, failed := runs[i].end()
			err = errors.Join(err, failed)
		}
	}()
	var round Round
	plan := rounds.Plan{Contestants: len(p.Targets), Rounds: p.Rounds, Rand: rng}
	plan.Before = func(int) (err error) {
		round = Round{Results: map[string]Result{}}
		round.Limit[0], err = p.limit(w)
		return err
	}
	plan.After = func(n int) (err error) {
		round.Limit[1], err = p.limit(w)
		if err != nil {
			return err
		}
		m.Rounds = append(m.Rounds, round)
		p.say("%s, round %d of %d, the disk %.0f/s before and %.0f/s after\n",
			w.Name, n+1, p.Rounds, round.Limit[0], round.Limit[1])
		return nil
	}
	err = plan.Run(func(i int) error {
		t := p.Targets[i]
		if m.Left[t.Name] != "" {
			return nil
		}
		res, left, err := p.turn(w, t, &runs[i], rng.Uint64())
		if err != nil {
			return fmt.Errorf("%s: %w", t.Name, err)
		}
		if left != "" {
			m.Left[t.Name] = left
			return nil
		}
		round.Results[t.Name] = res
		p.say("  %-24s %12.0f/s  p50 %v  p99 %v  p99.9 %v\n",
			t.Name, res.Rate(), res.Latency.P50, res.Latency.P99, res.Latency.P999)
		return nil
	})
	return m, err
}

func (p Plan) say(format string, args ...any) {
	if p.Progress != nil {
		fmt.Fprintf(p.Progress, format, args...)
	}
}

// turn measures t once. If the workload keeps its log open, run holds that log until the next turn of t.
func (p Plan) turn(w Workload, t Target, run *Running, seed uint64) (res Result, left string, err error) {
	run.Target = t
	run.Options = w.Options
	run.For = p.For
	run.Seed = seed
	res, left, err = p.one(w, run)
	if err == nil && !w.StaysOpen {
		res.OnDisk, err = run.end()
	}
	return res, left, err
}

func (p Plan) limit(w Workload) (float64, error) {
	if w.Limit == nil {
		return 0, nil
	}
	return w.Limit(p.Dir, p.For/3)
}

// unfit returns why t does not do the workload, or "".
func (t Target) unfit(w Workload) string {
	switch {
	case t.NotDurable && !w.Options.Relaxed:
		return "is not durable"
	case t.AlwaysSyncs && w.Buffered:
		return "syncs every append"
	case t.Durable != nil && w.Goroutines == 0:
		return "is a program of its own that cannot do this"
	case t.OnlyAppends && (w.Limit == nil || w.Options.Relaxed):
		return "is measured in durable appends only"
	}
	return ""
}

// one measures the target of r with one workload. left says why it was left out, or is "".
func (p Plan) one(w Workload, r *Running) (res Result, left string, err error) {
	t := r.Target
	left = t.unfit(w)
	if left != "" {
		return res, left, nil
	}
	if r.Dir == "" {
		dir, err := os.MkdirTemp(p.Dir, "bench-")
		if err != nil {
			return res, "", err
		}
		r.Dir = filepath.Join(dir, "log")
	}
	if err := errors.Join(takePages(filepath.Dir(r.Dir), p.Pages), settle(filepath.Dir(r.Dir)), os.MkdirAll(r.Dir, 0o755)); err != nil {
		return res, "", err
	}
	if t.Durable != nil {
		before := diskOf(r.Dir)
		res, err = t.Durable(r.Dir, w.Goroutines, w.Size, p.For)
		res.Disk = diskOf(r.Dir).less(before)
		return res, "", err
	}
	if r.Log == nil {
		r.Log, err = t.Open(r.Dir, w.Options)
	}
	switch {
	case errors.Is(err, errDescriptors):
		return res, err.Error(), nil
	case err != nil:
		r.Log = nil
	case w.Lacks != nil && w.Lacks(r.Log) != "":
		left = w.Lacks(r.Log)
	default:
		res, err = w.Run(r)
	}
	return res, left, err
}

// end closes the log, if it is open, and removes its files. It returns their size in bytes.
func (r *Running) end() (size int64, err error) {
	if r.Log != nil {
		err = r.Log.Close()
	}
	if r.Dir != "" {
		size = sizeOf(r.Dir)
		err = errors.Join(err, os.RemoveAll(filepath.Dir(r.Dir)))
	}
	*r = Running{}
	return size, err
}

// takePages makes the system take so many bytes of memory for a file, and frees them.
func takePages(dir string, bytes int64) error {
	file, err := os.Create(filepath.Join(dir, "pages"))
	if err != nil {
		return err
	}
	b := make([]byte, 1<<20)
	for off := int64(0); err == nil && off < bytes; off += int64(len(b)) {
		_, err = file.WriteAt(b, off)
	}
	remove(file)
	return err
}

// settle waits until the file system has finished the removal of earlier files. Their blocks go
// back to the device after the next commit of the journal, and the commit after that one waits
// for this. Without settle, the log could be the one that waits.
func settle(dir string) error {
	file, err := os.Create(filepath.Join(dir, "settle"))
	if err != nil {
		return err
	}
	for range 2 {
		if err == nil {
			_, err = file.Write(make([]byte, 4096))
		}
		if err == nil {
			err = file.Sync()
		}
	}
	remove(file)
	return err
}
