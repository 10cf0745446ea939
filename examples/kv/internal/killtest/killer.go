package killtest

import (
	"os"
	"time"
)

// killer kills the child when in is called, or when the child has sent no report for too long.
type killer struct {
	orders chan time.Duration
	halt   chan struct{}
	ended  chan struct{}

	// Valid after stop.
	killed bool
	hung   bool          // no report came for too long
	idle   time.Duration // from the last report to the kill
}

func newKiller(p *os.Process, c *clock) *killer {
	k := &killer{orders: make(chan time.Duration, 1), halt: make(chan struct{}), ended: make(chan struct{})}
	go k.run(p, c)
	return k
}

// in kills the child after d. It may be called once.
func (k *killer) in(d time.Duration) { k.orders <- d }

// stop ends the killer and reports whether it killed the child.
func (k *killer) stop() bool {
	close(k.halt)
	<-k.ended
	return k.killed
}

func (k *killer) run(p *os.Process, c *clock) {
	defer close(k.ended)
	watch := time.NewTicker(time.Second)
	defer watch.Stop()
	var due <-chan time.Time
	for {
		select {
		case d := <-k.orders:
			due = time.After(d)
			continue
		case <-k.halt:
			return
		case <-watch.C:
			if c.idle() < stuck {
				continue
			}
			k.hung = true
		case <-due:
		}
		k.idle = c.idle()
		k.killed = p.Kill() == nil
		<-k.halt
		return
	}
}
