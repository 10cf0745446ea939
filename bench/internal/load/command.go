package load

import (
	"flag"
	"fmt"
	"io"
	"os"
	"regexp"
	"runtime/pprof"
	"strings"
	"time"
)

// Command has the flags that the commands bench and peers share.
type Command struct {
	More []Workload // to run after those of [Standard]

	dir    *string
	run    *string
	only   *string
	rounds *int
	length *time.Duration
	json   *string
	from   *string
	cpu    *string
	list   *bool
}

// Flags adds the flags to set.
func Flags(set *flag.FlagSet) *Command {
	return &Command{
		dir:    set.String("dir", ".", "a directory on the file system to measure"),
		run:    set.String("run", ".", "run the workloads that match this `REGEXP`"),
		only:   set.String("target", ".", "measure the logs that match this `REGEXP`, and the first one"),
		rounds: set.Int("rounds", 0, "how many rounds; 0: 7, but streams have their own numbers"),
		length: set.Duration("for", 0, "how long each log works in a round, after a warm-up of a fifth of that; 0: 5s, but less for streams and callers"),
		json:   set.String("json", "", "write all rounds to this `FILE`"),
		from:   set.String("from", "", "measure nothing; report the rounds in these `FILES` of -json together, separated by commas"),
		cpu:    set.String("cpuprofile", "", "write a CPU profile to this `FILE`"),
		list:   set.Bool("list", false, "list the workloads and the logs, and measure nothing"),
	}
}

// Run measures the targets as the flags say, and writes the report to w. The report compares
// all targets with the first one. If the flags ask for a list, Run returns nil.
func (c *Command) Run(w io.Writer, first Target, others ...Target) (*Report, error) {
	if *c.from != "" {
		rep, err := Read(strings.Split(*c.from, ",")...)
		if err != nil {
			return nil, err
		}
		return rep, rep.Text(w)
	}
	others, err := matching(*c.only, others, func(t Target) string { return t.Name })
	if err != nil {
		return nil, err
	}
	workloads, err := matching(*c.run, append(Standard(), c.More...), func(w Workload) string { return w.Name })
	if err != nil {
		return nil, err
	}
	targets := append([]Target{first}, others...)
	if *c.list {
		for _, wl := range workloads {
			fmt.Fprintln(w, wl.Name)
		}
		for _, t := range targets {
			fmt.Fprintln(w, "target", t.Name, t.Gaps)
		}
		return nil, nil
	}
	if *c.cpu != "" {
		file, err := os.Create(*c.cpu)
		if err != nil {
			return nil, err
		}
		defer file.Close()
		if err := pprof.StartCPUProfile(file); err != nil {
			return nil, err
		}
		defer pprof.StopCPUProfile()
	}
	rep, err := Run(Plan{Dir: *c.dir, Targets: targets, Workloads: workloads, Rounds: *c.rounds, For: *c.length,
		Seed: uint64(time.Now().UnixNano()), Progress: os.Stderr, Pages: freePages})
	if err != nil {
		return nil, err
	}
	if *c.json != "" {
		file, err := os.Create(*c.json)
		if err != nil {
			return nil, err
		}
		err = rep.JSON(file)
		if cerr := file.Close(); err == nil {
			err = cerr
		}
		if err != nil {
			return nil, err
		}
	}
	return rep, rep.Text(w)
}

// freePages is [Plan].Pages for the command. Most logs write less than that in a few seconds.
const freePages = 1 << 30

// matching returns the elements of list whose names match the pattern.
func matching[T any](pattern string, list []T, name func(T) string) (found []T, err error) {
	re, err := regexp.Compile(pattern)
	if err != nil {
		return nil, err
	}
	for _, x := range list {
		if re.MatchString(name(x)) {
			found = append(found, x)
		}
	}
	return found, nil
}
