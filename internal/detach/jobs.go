package detach

import (
	"context"
	"sync"
	"time"
)

// Grace is how long a job may clean up after its context has ended. No Close waits for a job, and its program may exit next.
const Grace = 250 * time.Millisecond

// Jobs has the abandoned jobs of a process. The key names the place that a job writes, such as a directory. The zero value is
// ready for use.
type Jobs[K comparable] struct {
	mu        sync.Mutex
	abandoned map[K]chan struct{} // each is closed when its job has ended
}

// Do is [Group.Call] for the jobs with that key. So a repeated call does not find the lock of an abandoned one. Do abandons
// work only if that still runs Grace after the end of ctx.
func (j *Jobs[K]) Do(ctx context.Context, key K, work func(*Caller) error) error {
	j.mu.Lock()
	earlier := j.abandoned[key]
	j.mu.Unlock()
	if earlier != nil {
		select {
		case <-earlier:
		case <-ctx.Done():
		}
	}
	if err := ctx.Err(); err != nil {
		return err
	}
	ended := make(chan struct{})
	defer j.abandon(key, ended)
	return run(ctx, Grace, func(c *Caller) error {
		defer j.end(key, ended)
		return work(c)
	})
}

// abandon does nothing if the job has ended.
func (j *Jobs[K]) abandon(key K, ended chan struct{}) {
	j.mu.Lock()
	defer j.mu.Unlock()
	select {
	case <-ended:
		return
	default:
	}
	if j.abandoned == nil {
		j.abandoned = map[K]chan struct{}{}
	}
	j.abandoned[key] = ended
}

func (j *Jobs[K]) end(key K, ended chan struct{}) {
	j.mu.Lock()
	defer j.mu.Unlock()
	close(ended)
	if j.abandoned[key] == ended {
		delete(j.abandoned, key)
	}
}
