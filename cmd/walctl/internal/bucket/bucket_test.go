package bucket

import (
	"context"
	"encoding/gob"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/testkit/storetest"
	"github.com/tidemark/tidemark/wal/archive"
)

// Under the name of the program, the test binary serves a directory. The tests of adapter/s3 run
// walctl with the real program.
func TestMain(m *testing.M) {
	if name := filepath.Base(os.Args[0]); name != Name && name != Name+".exe" {
		os.Exit(m.Run())
	}
	for requests, replies := gob.NewDecoder(os.Stdin), gob.NewEncoder(os.Stdout); ; {
		var q request
		if requests.Decode(&q) != nil || replies.Encode(answer(q)) != nil {
			os.Exit(0)
		}
	}
}

func answer(q request) (r reply) {
	var err error
	switch dir, ctx := archive.Dir(q.URL), context.Background(); {
	case q.Name == "crash":
		panic("no memory")
	case q.Name == "garbage":
		fmt.Print("\x01\x01")
		fallthrough
	case q.Name == "stall":
		time.Sleep(time.Minute) // real time: the test kills this process
	case q.Name == "pid":
		r.Version = strconv.Itoa(os.Getpid())
	case q.Method == "Put":
		r.Version, err = dir.Put(ctx, q.Name, q.Data, q.Replaces)
	case q.Method == "Get":
		r.Data, r.Version, err = dir.Get(ctx, q.Name, q.Limit, nil)
	case q.Method == "List":
		r.Names, err = dir.List(ctx, q.Prefix, q.After)
	case q.Method == "Delete":
		err = dir.Delete(ctx, q.Name)
	}
	if err != nil {
		return reply{Err: err.Error(), Conflict: errors.Is(err, archive.ErrConflict), NotExist: errors.Is(err, fs.ErrNotExist)}
	}
	return r
}

// install puts the test binary into the PATH, as the program.
func install(t *testing.T) {
	self, err := os.Executable()
	require.NoError(t, err)
	binary, err := os.ReadFile(self)
	require.NoError(t, err)
	dir, name := t.TempDir(), Name
	if filepath.Ext(self) == ".exe" {
		name += ".exe"
	}
	require.NoError(t, os.WriteFile(filepath.Join(dir, name), binary, 0o700))
	t.Setenv("PATH", dir)
	t.Setenv("GORACE", "atexit_sleep_ms=0")
}

func open(t *testing.T, dir string) *Store {
	s := Open(dir)
	t.Cleanup(s.Close)
	return s
}

func TestStoreKeepsTheContract(t *testing.T) {
	install(t)
	storetest.Run(t, func(t *testing.T) (first, second archive.Store) {
		dir := t.TempDir()
		return open(t, dir), open(t, dir)
	})
}

func TestAMissingProgramIsNoMissingObject(t *testing.T) {
	t.Setenv("PATH", t.TempDir())
	_, _, err := open(t, "").Get(t.Context(), "HEAD", 0, nil)
	require.ErrorContains(t, err, "go install github.com/tidemark/tidemark/adapter/s3/cmd/walctl-s3@latest")
	require.NotErrorIs(t, err, fs.ErrNotExist)
}

func TestAProcessThatFailsOrStallsIsReplaced(t *testing.T) {
	install(t)
	s := open(t, t.TempDir())
	require.ErrorContains(t, s.Delete(t.Context(), "crash"), "panic: no memory")
	require.ErrorContains(t, s.Delete(t.Context(), "garbage"), "walctl-s3 has failed")
	ctx, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
	defer cancel()
	require.ErrorIs(t, s.Delete(ctx, "stall"), context.DeadlineExceeded)
	require.NoError(t, s.Delete(t.Context(), "HEAD"))
}

func TestConcurrentCallsShareAFewProcesses(t *testing.T) {
	install(t)
	s := open(t, "")
	var calls sync.WaitGroup
	var pids [5 * maxProcesses]string
	var errs [len(pids)]error
	for n := range pids {
		calls.Go(func() { pids[n], errs[n] = s.Put(t.Context(), "pid", nil, "") })
	}
	calls.Wait()
	require.NoError(t, errors.Join(errs[:]...))
	distinct := map[string]bool{}
	for _, pid := range pids {
		distinct[pid] = true
	}
	require.LessOrEqual(t, len(distinct), maxProcesses)
}
