package model

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/tidemark/tidemark/internal/testkit/oracle"
	"github.com/tidemark/tidemark/wal"
)

// visible is what readers see, where no truncation is under way that nobody waits for.
func (r *run) visible() (View, error) {
	if r.driver.IsRewinding() {
		if err := r.driver.WaitAll(); err != nil {
			return View{}, err
		}
		if err := r.see(); err != nil {
			return View{}, err
		}
	}
	return r.history.Promised(), nil
}

// read reads some records. Some of them are not there.
func (r *run) read(o op) error {
	v, err := r.visible()
	if err != nil || r.process.broken() {
		return err
	}
	for i := range 4 + o.a%4 {
		if err := r.driver.CheckRead(between(max(v.First, 3)-2, v.Last()+3, o.b+i*o.a)); err != nil {
			return err
		}
	}
	return nil
}

// reader makes a reader, or moves one, and reads on with all.
func (r *run) reader(o op) error {
	v, err := r.visible()
	if err != nil || r.process.broken() { // what of a truncation without a known outcome they see is open
		return err
	}
	if len(r.readers) < 3 && o.a%2 == 0 {
		reader, err := r.driver.NewReader(near(v, o.b))
		if reader != nil {
			r.readers = append(r.readers, reader)
		}
		return err
	}
	if len(r.readers) > 0 && o.b%5 == 0 {
		return r.readers[int(o.a)%len(r.readers)].MoveTo(near(v, o.b/5))
	}
	for i, c := range r.readers {
		if err := r.advance(c, int(o.b>>i)%50); err != nil {
			return err
		}
		if err := r.see(); err != nil || r.process.broken() { // time has passed
			return err
		}
	}
	return nil
}

// advance steps a reader n records on, or to its end.
func (r *run) advance(c *oracle.Reader, n int) error {
	stop, err := c.Advance(n)
	if err != nil || stop == oracle.Enough {
		return err
	}
	if stop == oracle.AtEnd {
		return r.waitAtEnd(c)
	}
	r.hits["readers overtaken"]++
	return c.MoveTo(r.history.Promised().First)
}

// waitAtEnd waits a moment for a record at the end of the log.
func (r *run) waitAtEnd(c *oracle.Reader) error {
	moment, cancel := context.WithTimeout(ctx, 300*time.Microsecond)
	defer cancel()
	err := c.Wait(moment)
	switch {
	case err == nil && c.Place.Next > r.log.LastLSN():
		return fmt.Errorf("there is news of %d, and LastLSN is %d", c.Place.Next, r.log.LastLSN())
	case err == nil, errors.Is(err, context.DeadlineExceeded), errors.Is(err, wal.ErrFailed) && r.process.broken():
		return nil
	}
	return fmt.Errorf("wait: %w", err)
}

// follower follows the log on a goroutine of its own.
type follower struct {
	cancel context.CancelFunc

	mu sync.Mutex
	*oracle.Place
	asked wal.LSN  // Next when its place was last checked
	got   []string // from Next-len(got) on, not looked at yet
	err   error    // why it ended
}

func (r *run) startFollowing(o op) error {
	v, err := r.visible()
	if err != nil || len(r.followers) == 2 {
		return err
	}
	c, cancel := context.WithCancel(ctx)
	from := between(v.First, v.Last()+1, o.a)
	f := &follower{cancel: cancel, Place: r.driver.NewPlace(from), asked: from}
	r.followers = append(r.followers, f)
	l := r.log
	go f.run(c, l)
	return nil
}

func (f *follower) run(ctx context.Context, l *wal.Log) {
	for rec, err := range l.Follow(ctx, f.Next) {
		f.mu.Lock()
		if err == nil && rec.LSN != f.Next {
			err = fmt.Errorf("%d instead of %d", rec.LSN, f.Next)
		}
		f.err = err
		if err == nil {
			f.got = append(f.got, string(rec.Data))
			f.Next++
		}
		f.mu.Unlock()
		if err != nil {
			return
		}
	}
}

// follow checks what followers have got by now, which is everything. Nothing runs.
func (r *run) follow() error {
	for i, f := range r.followers {
		f.mu.Lock()
		from := f.Next - wal.LSN(len(f.got))
		got := f.got
		err := f.err
		f.got = nil
		f.mu.Unlock()
		for j, data := range got {
			if !r.history.Had(r.floor, from+wal.LSN(j), data) {
				return fmt.Errorf("follower %d has %.20q as %d", i, data, from+wal.LSN(j))
			}
		}
		if r.driver.IsRewinding() || r.process.broken() {
			continue
		}
		before := *f.Place // it may have read records that came after the truncation
		before.Next = f.asked
		switch want := f.Ending(r.log.FirstLSN()); {
		case (want == nil || before.Ending(r.log.FirstLSN()) == nil) && err == nil && f.Next == r.log.LastLSN()+1:
			f.WentOn() // it took nothing that was passed
			f.asked = f.Next
		case want != nil && errors.Is(err, want):
			r.hits["followers overtaken"]++
			r.followers = append(r.followers[:i:i], r.followers[i+1:]...)
			return r.follow()
		default:
			return fmt.Errorf("follower %d is at %d of %d, with %v, want %v", i, f.Next, r.log.LastLSN(), err, want)
		}
	}
	return nil
}

// view looks at the log as another process does that only reads.
func (r *run) view() error {
	if err := r.driver.WaitAll(); err != nil || r.process.broken() {
		return err
	}
	if r.viewer == nil {
		v, err := wal.Open(dir, &wal.Options{FS: r.disk, ReadOnly: true})
		if err != nil {
			return fmt.Errorf("open read-only: %w", err)
		}
		r.viewer = v
	}
	r.hits["looks read-only"]++
	time.Sleep(2 * time.Millisecond) // the bubble's clock
	settled()
	if r.process.broken() {
		return nil
	}
	v, err := oracle.Look(r.viewer)
	if err != nil {
		return fmt.Errorf("read-only: %w", err)
	}
	if err := oracle.Only(r.history.Now()).Check(v); err != nil {
		return fmt.Errorf("read-only: %w", err)
	}
	if mine, theirs := r.log.DurableLSN(), r.viewer.DurableLSN(); theirs > max(mine, v.First-1) {
		return fmt.Errorf("read-only: DurableLSN is %d, the writer's %d", theirs, mine)
	}
	if _, err := r.viewer.Hold("", v.First); !errors.Is(err, wal.ErrReadOnly) {
		return fmt.Errorf("read-only: %v, want %w", err, wal.ErrReadOnly)
	}
	return errors.Join(oracle.CheckRefuses(r.viewer, wal.ErrReadOnly), oracle.CheckSegments(r.viewer))
}
