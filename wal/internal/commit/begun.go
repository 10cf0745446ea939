package commit

import "context"

// Begun is an append whose caller already counts as waiting. It may have the lead, or be expected at a gate.
type Begun struct {
	Place
	line *Line
	want want
	step step // zero after the first Wait
}

// Begin is AppendAsync for a caller that needs the LSN, and then waits at once. It saves a lock and a timer. It fills in b,
// since a copy of it in each frame would slow a crowd.
//
// The caller must call b.Wait with that ctx. It must not block before that, nor call the Line: see riders.
func (l *Line) Begin(ctx context.Context, e *Entry, b *Begun) (err error) {
	b.line = l
	b.want = wantDurable(ctx, nothing) // enqueue sets the position
	b.Place, b.step, err = l.enqueue(ctx, e, &b.want)
	return err
}

// Wait is [Line.Wait]. After an error of ctx, the caller must call it again to learn the outcome.
func (b *Begun) Wait(ctx context.Context) error {
	s := b.step
	if s == (step{}) {
		return b.line.Wait(ctx, b.Seq)
	}
	b.step = step{}
	return b.line.await(ctx, b.want, s)
}
