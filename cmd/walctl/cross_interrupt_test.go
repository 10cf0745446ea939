package main

import (
	"bytes"
	"context"
	"io"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/vfs/memfs"
)

// interrupting is an input that ends the context of the command at its third read.
type interrupting struct {
	io.Reader
	reads int
	stop  func()
}

func (i *interrupting) Read(p []byte) (int, error) {
	if i.reads++; i.reads == 3 {
		i.stop()
	}
	return i.Reader.Read(p[:min(len(p), 100)])
}

func TestInterruptedCommandLeavesNothing(t *testing.T) {
	inStillTime(t, func(t *testing.T) {
		fsys := batches(t)
		saved := walctl(fsys, "", "export", dir, "-").out
		before := fsys.Hash()
		ctx, stop := context.WithCancel(t.Context())
		var errs bytes.Buffer
		require.Equal(t, exitInterrupted, runOn(ctx, fsys, []string{"import", "-", "copy"}, &interrupting{strings.NewReader(saved), 0, stop}, io.Discard, &errs))
		require.Equal(t, exitInterrupted, runOn(ctx, fsys, []string{"recover", dir, "saved"}, nil, io.Discard, &errs))
		require.Equal(t, exitInterrupted, runOn(ctx, fsys, []string{"verify", dir}, nil, io.Discard, &errs))
		require.Equal(t, before, fsys.Hash())
	})
}

// TestInterruptedCommandDoesNotWaitForItsInput has a terminal at which nobody types.
func TestInterruptedCommandDoesNotWaitForItsInput(t *testing.T) {
	for _, args := range []string{"append log", "import - log"} {
		inStillTime(t, func(t *testing.T) {
			ctx, stop := context.WithCancel(t.Context())
			in, typed := io.Pipe()
			defer in.Close()
			exit := make(chan int)
			var out bytes.Buffer
			go func() {
				exit <- runOn(ctx, memfs.NewMem(), strings.Fields(args), in, &out, io.Discard)
			}()
			if strings.HasPrefix(args, "append") {
				_, err := typed.Write([]byte("one\ntwo\nthr"))
				require.NoError(t, err)
			}
			synctest.Wait()
			stop()
			require.Equal(t, exitInterrupted, <-exit, args)
			if strings.HasPrefix(args, "append") {
				require.Equal(t, "durable so far: 2 lines, records 1 to 2\n", out.String())
			}
		})
	}
}
