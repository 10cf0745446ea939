// Package hang tests that a call of an adapter returns when its context ends, although its disk hangs.
package hang

import (
	"context"
	"errors"
	"testing"

	"github.com/tidemark/tidemark/wal/waltest"
)

// Ends lets each change of d hang, and runs call. Once a change hangs, it ends the context.
// call must then return that error, and otherwise the test times out. Ends heals d before it returns.
func Ends(t *testing.T, d *waltest.Disk, call func(context.Context) error) {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	healed := make(chan struct{})
	defer close(healed)
	d.OnChange(func(waltest.Call) {
		cancel()
		<-healed
	})
	if err := call(ctx); !errors.Is(err, context.Canceled) {
		t.Errorf("the call has returned %v, want the error of its context", err)
	}
}
