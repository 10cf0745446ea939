//go:build linux

package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/tidemark/tidemark/service/internal/servertest/daemon"
)

const (
	// insideVariable tells the rig that it runs in its own namespaces. It has the directory of the
	// row.
	insideVariable = "TIDEMARK_FAULTS_INSIDE"

	rowLimit = time.Hour
)

// plan is the command line.
type plan struct {
	rows string
	seed uint64
	size float64
	dir  string

	partitions int    // of the second log of the load; 0: none
	old        string // the program that the row "upgrade" starts with
}

func main() {
	var p plan
	flag.StringVar(&p.rows, "row", "", "the `rows` to run, such as 3 or 7,8 or all")
	flag.BoolFunc("smoke", "run many kinds of fault in about a minute", func(string) error { p.rows = "smoke"; return nil })
	flag.Uint64Var(&p.seed, "seed", rand.Uint64N(1e6), "chooses the faults and their times; the default is random")
	flag.Float64Var(&p.size, "size", 1, "shrinks the counts and times of a row to this `share`, such as 0.1")
	flag.StringVar(&p.dir, "dir", os.TempDir(), "a `directory` on the disk to use")
	flag.IntVar(&p.partitions, "partitions", 0, "adds a log with this `number` of partitions to each row, and writers that spread over them")
	flag.StringVar(&p.old, "old", "", "the tidemark `program` of the last release, for the row upgrade")
	flag.Parse()

	run := p.outside
	if os.Getenv(insideVariable) != "" {
		run = p.inside
	}
	if passed, err := run(); err != nil {
		fmt.Fprintln(os.Stderr, "faults:", err)
		os.Exit(2)
	} else if !passed {
		os.Exit(1)
	}
}

func (p plan) chosen() (names []string, err error) {
	if p.size <= 0 || p.size > 1 {
		return nil, fmt.Errorf("-size is %v, want above 0 and at most 1", p.size)
	}
	if p.partitions < 0 {
		return nil, fmt.Errorf("-partitions is %d, want 0 or more", p.partitions)
	}
	if p.rows == "all" {
		names = strings.Fields("1 2 3 4 5 6 7 8 9 10 11 12 13 14 15 16 17 18 19 20 21 22 23 24 control")
		if p.old != "" {
			names = append(names, "upgrade")
		}
		return names, nil
	}
	names = strings.Split(p.rows, ",")
	if _, err := exec.LookPath(p.old); err != nil && slices.Contains(names, "upgrade") {
		return nil, fmt.Errorf("the row upgrade needs -old, the program of the last release: %w", err)
	}
	if slices.ContainsFunc(names, func(name string) bool { return rows[name].run == nil }) {
		return nil, fmt.Errorf("-row is %q, want numbers from 1 to 24, upgrade, control, or all; or use -smoke", p.rows)
	}
	return names, nil
}

func checkMachine() error {
	if os.Geteuid() != 0 {
		return errors.New("the rig needs root, to create namespaces and to mount disk images")
	}
	for _, program := range strings.Fields("ip tc nft strace nsenter prlimit mount umount mkfs.ext4") {
		if _, err := exec.LookPath(program); err != nil {
			return fmt.Errorf("%w; on Debian: apt-get install iproute2 nftables strace util-linux e2fsprogs", err)
		}
	}
	return nil
}

// outside builds the server, and runs each row in a process of its own.
func (p plan) outside() (passed bool, err error) {
	names, err := p.chosen()
	if err = errors.Join(err, checkMachine()); err != nil {
		return false, err
	}
	if p.dir, err = filepath.Abs(p.dir); err != nil {
		return false, err
	}
	root, err := os.MkdirTemp(p.dir, "tidemark-faults-")
	if err != nil {
		return false, err
	}
	defer tidy(root)
	if err := daemon.Build(context.Background(), ".", root, daemon.Tidemark); err != nil {
		return false, err
	}
	var failed []string
	for _, name := range names {
		if err := p.enter(name, filepath.Join(root, "row-"+name)); errors.As(err, new(*exec.ExitError)) {
			failed = append(failed, name)
		} else if err != nil {
			return false, fmt.Errorf("create the namespaces of row %s: %w", name, err)
		}
	}
	if len(failed) > 0 {
		fmt.Printf("FAIL: go run ./faults %s\n", strings.Join(p.arguments(strings.Join(failed, ",")), " "))
	}
	return len(failed) == 0, nil
}

// arguments returns the flags that repeat this run for some rows.
func (p plan) arguments(rows string) []string {
	args := []string{"-row", rows, "-seed", fmt.Sprint(p.seed), "-size", fmt.Sprint(p.size), "-partitions", fmt.Sprint(p.partitions)}
	if p.old != "" {
		args = append(args, "-old", p.old)
	}
	return args
}

// tidy removes the server's program, and its directory unless a row has left files there.
func tidy(root string) {
	os.Remove(filepath.Join(root, "tidemark"))
	os.Remove(root)
}

// enter runs this program again, as the first process of new namespaces. However that process ends,
// the kernel then kills its children and drops its links, rules, mounts and loop devices.
func (p plan) enter(name, dir string) error {
	runtime.LockOSThread() // Pdeathsig comes when this thread ends.
	defer runtime.UnlockOSThread()
	ctx, cancel := context.WithTimeout(context.Background(), rowLimit)
	defer cancel()
	cmd := exec.CommandContext(ctx, "/proc/self/exe", p.arguments(name)...)
	cmd.Env, cmd.Stdout, cmd.Stderr = append(os.Environ(), insideVariable+"="+dir), os.Stdout, os.Stderr
	cmd.SysProcAttr = &syscall.SysProcAttr{
		Cloneflags: syscall.CLONE_NEWNET | syscall.CLONE_NEWNS | syscall.CLONE_NEWPID,
		Pdeathsig:  syscall.SIGTERM,
		Setpgid:    true, // A signal to our process group must leave it time to remove its files.
	}
	err := cmd.Run()
	if cmd.ProcessState != nil && !cmd.ProcessState.Exited() {
		fmt.Printf("  FAIL  row %s was killed, or took more than %v; its files are in %s\n", name, rowLimit, dir)
	}
	return err
}

// inside runs one row. It keeps the files only if the row fails.
func (p plan) inside() (passed bool, err error) {
	if os.Getpid() != 1 {
		return false, fmt.Errorf("%s is set outside the rig's namespaces: unset it", insideVariable)
	}
	dir := os.Getenv(insideVariable)
	if err := errors.Join(ownMounts(), os.Mkdir(dir, 0o755)); err != nil {
		return false, err
	}
	orphaned := make(chan os.Signal, 1)
	signal.Notify(orphaned, syscall.SIGTERM, syscall.SIGPIPE)
	go func() {
		for <-orphaned != syscall.SIGTERM { // A closed connection raises SIGPIPE too.
		}
		for range 10 { // The servers may still create files.
			os.RemoveAll(dir)
		}
		tidy(filepath.Dir(dir))
		os.Exit(2)
	}()

	fmt.Printf("Row %s: %s (seed %d, size %v)\n", p.rows, rows[p.rows].title, p.seed, p.size)
	r := newRig(p, dir)
	r.run(rows[p.rows].run)
	if r.failed {
		fmt.Printf("FAIL after %.0f s. The history, the servers' output and their data are in %s\n\n", r.now().Seconds(), dir)
		return false, nil
	}
	fmt.Printf("PASS in %.0f s\n\n", r.now().Seconds())
	return true, os.RemoveAll(dir)
}

// ownMounts hides later mounts from the host. Then it mounts a /proc with our process ids, for
// strace, and an empty /run, for the names of network namespaces.
func ownMounts() error {
	err := syscall.Mount("", "/", "", syscall.MS_REC|syscall.MS_PRIVATE, "")
	if err == nil {
		err = errors.Join(syscall.Mount("proc", "/proc", "proc", 0, ""), syscall.Mount("tmpfs", "/run", "tmpfs", 0, ""))
	}
	return os.NewSyscallError("mount", err)
}
