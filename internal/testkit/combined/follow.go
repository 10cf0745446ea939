package combined

import (
	"context"
	"time"

	"github.com/tidemark/tidemark/internal/testkit/oracle"
)

// follow opens read-only machines during a race. They must catch up after each later step.
func (h *history) follow() {
	// A store cannot follow. A reader of a journal sleeps under a mutex, which would stop the clock of package synctest.
	if h.shape == MachineWithStore || h.shape == JournaledMachines {
		return
	}
	at := h.place(h.disk, logDir, h.codec)
	at.Options.ReadOnly = true
	var follower Program
	defer func() {
		if follower != nil {
			h.must(follower.Close())
		}
	}()
	h.raceCopy(func() (err error) {
		follower, err = h.shape.Open(at)
		return err
	}, func() []oracle.View { return h.caughtUp(follower) })

	later := []func(){h.write, h.raceCalls, h.freeSpace, h.save, h.rotateKey, h.restart}
	for range 3 {
		later[h.random.IntN(len(later))]()
		h.caughtUp(follower)
	}
	h.checks["follower"]++
}

// caughtUp waits for the follower, and returns its states. They must equal the model.
func (h *history) caughtUp(follower Program) []oracle.View {
	ctx, cancel := context.WithTimeout(h.t.Context(), 10*time.Second)
	defer cancel()
	want := h.views()
	for log, m := range follower.(*machines).all {
		v, err := m.read()
		h.require(err == nil && h.had[v.Digest()], "the follower has a state that its writer never had: %v: %v", v, err)
		h.must(m.Sync(ctx))
		v, err = m.read()
		h.require(err == nil && v.Equal(want[log]), "the follower has\n%v, want\n%v: %v", v, want[log], err)
	}
	return want
}
