package vfs

import (
	"runtime"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// A burst has at least so many concurrent syncs. Fewer do not justify a sync of the whole file system.
	leastBurst = 8

	// A round of so many begins at once. The processors then work for the next one while the disk writes.
	fullBurst = 64

	// That sync also writes the data of other programs, so it may take very long. Callers wait for it for
	// burstPatience. If it takes longer, none follows for burstRest times as long as it took.
	burstPatience = 250 * time.Millisecond
	burstRest     = 10
)

// bursts replaces many concurrent syncs of files by one sync of their file system.
//
// A caller that is not alone joins the next round. A round takes no more callers once its sync begins, so that
// sync covers all their writes. If the round is small, fails or is late, each caller syncs its own file.
type bursts struct {
	syncAll func() error

	mu        sync.Mutex
	callers   int       // in sync
	next      *round    // nil: no caller waits for one
	running   bool      // a goroutine runs the rounds
	began     time.Time // of the call of syncAll that runs; zero: none does
	restUntil time.Time
	failed    bool // syncAll reports a lost block only once, maybe not to its owner. So no later success counts
}

type round struct {
	size    int // callers that have joined; under bursts.mu
	done    chan struct{}
	release func()      // closes done once
	late    *time.Timer // calls release
	covered atomic.Bool // syncAll has succeeded
}

// sync calls own, or it calls check after a round has covered the caller.
func (b *bursts) sync(own, check func() error) error {
	r := b.enter()
	defer b.leave()
	if r == nil {
		return own()
	}
	<-r.done
	if r.covered.Load() {
		return check()
	}
	return own()
}

// enter returns the round to wait for, or nil.
func (b *bursts) enter() *round {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.callers++
	if b.callers == 1 || b.isOff() {
		return nil
	}
	if b.next == nil {
		b.next = newRound()
	}
	b.next.size++
	if !b.running {
		b.running = true
		go b.run()
	}
	return b.next
}

func (b *bursts) leave() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.callers--
}

// isOff reports whether callers must sync for themselves. Requires mu.
func (b *bursts) isOff() bool {
	isLate := !b.began.IsZero() && time.Since(b.began) >= burstPatience
	return b.failed || isLate || time.Now().Before(b.restUntil)
}

func newRound() *round {
	r := &round{done: make(chan struct{})}
	r.release = sync.OnceFunc(func() { close(r.done) })
	r.late = time.AfterFunc(burstPatience, r.release)
	return r
}

func (b *bursts) run() {
	b.mu.Lock()
	defer b.mu.Unlock()
	for b.next != nil {
		b.gather()
		r := b.next
		b.next = nil
		if b.callers >= leastBurst && !b.isOff() {
			b.cover(r)
		}
		r.late.Stop()
		r.release()
	}
	b.running = false
}

// gather lets the goroutines that are ready to run join the round. A system call keeps its processor for a while,
// so their syncs would hardly overlap otherwise. Requires mu, and releases it meanwhile.
func (b *bursts) gather() {
	for before := 0; before < b.next.size && b.next.size < fullBurst; {
		before = b.next.size
		b.mu.Unlock()
		runtime.Gosched()
		b.mu.Lock()
	}
}

// cover syncs the file system for r. Requires mu, and releases it meanwhile.
func (b *bursts) cover(r *round) {
	b.began = time.Now()
	b.mu.Unlock()
	err := b.syncAll()
	b.mu.Lock()
	r.covered.Store(err == nil) // the error may concern any file
	b.failed = err != nil && !isTooMany(err)
	if took := time.Since(b.began); took >= burstPatience {
		b.restUntil = time.Now().Add(burstRest * took)
	}
	b.began = time.Time{}
}
