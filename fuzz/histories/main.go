// The command histories tests readers beside a busy writer:
//
//	go run ./fuzz/histories -for 10m -dir DIR
//
// After a truncation or a restored backup, an LSN can get a new record. A reader must never mix
// records from before and after that, and must never report damage in a healthy log. Each record
// names its LSN, and the operation that wrote the record before it. So a reader sees at once if two
// consecutive records do not belong together. The operations, the records and the judge are those of
// package kill.
//
// The writer appends batches from several goroutines, truncates at both ends and resets. It often
// closes the log and opens it with another policy. At times it puts a backup in the place of the
// log. Segments are small, so their files are soon recycled. A scrub runs too.
//
// Readers in the same process and in others read at random places, iterate, follow, and examine the
// log as walctl verify does.
package main

import (
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"sync"
	"time"
)

func main() {
	dir := flag.String("dir", "", "make the log in a new directory below this one; the default is the one for temporary files")
	d := flag.Duration("for", 10*time.Minute, "how long to run")
	readers := flag.Int("readers", 2, "how many other processes read the log")
	seed := flag.Uint64("seed", uint64(time.Now().UnixNano()), "seed of the random choices; the default is the time")
	flag.Parse()
	if log := os.Getenv(readerOf); log != "" {
		os.Exit(readUntilEOF(log))
	}
	base, err := os.MkdirTemp(*dir, "histories")
	if err == nil {
		var did string
		did, err = run(filepath.Join(base, "log"), *d, *readers, *seed)
		fmt.Println(did)
	}
	if err != nil {
		fmt.Printf("seed %d: %v\nthe log is kept in %s\n", *seed, err, base)
		os.Exit(1)
	}
	_ = os.RemoveAll(base)
}

// readerOf is an environment variable. If it names a log, this process is a reader of that log.
const readerOf = "TIDEMARK_HISTORIES_READER"

// run starts the other processes and the writer. did is a summary for the user.
func run(log string, d time.Duration, readers int, seed uint64) (did string, err error) {
	w, err := newWriter(log, seed)
	if err != nil {
		return "", err
	}
	var wg sync.WaitGroup
	results := make(chan error, readers+1)
	stops := []func(){}
	for n := range readers {
		cmd := exec.Command(os.Args[0])
		cmd.Env = append(os.Environ(), readerOf+"="+log, "TIDEMARK_HISTORIES_SEED="+strconv.FormatUint(seed+uint64(n), 10))
		cmd.Stderr, cmd.Stdout = os.Stderr, os.Stdout
		in, err := cmd.StdinPipe()
		if err == nil {
			err = cmd.Start()
		}
		if err != nil {
			return "", err
		}
		stops = append(stops, func() { _ = in.Close() })
		wg.Go(func() {
			if err := cmd.Wait(); err != nil {
				results <- fmt.Errorf("a reader process failed: %w", err)
				w.stop(nil)
			}
		})
	}
	err = w.work(d)
	for _, stop := range stops {
		stop()
	}
	wg.Wait()
	select {
	case rerr := <-results:
		err = errors.Join(err, rerr)
	default:
	}
	return w.did(), err
}
