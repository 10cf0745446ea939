package commit

import "context"

// This file lets a context end an append that is not queued yet. No context can end a call of the file
// system. So if such an append gets the lead, another goroutine makes the turn.

// awaitRoom waits for Line.room, or for the end of ctx. Requires mu.
func (l *Line) awaitRoom(ctx context.Context) {
	if ctx.Done() != nil {
		stop := context.AfterFunc(ctx, func() {
			l.mu.Lock() // or the broadcast could come before the wait
			defer l.mu.Unlock()
			l.room.Broadcast()
		})
		defer stop()
	}
	l.room.Wait()
}
