package commit

import "context"

// Begun is an append whose caller already counts as waiting, and may have the lead.
type Begun struct {
	Place
	line *Line
	want want
	step step // zero after the first Wait
}

// Begin is AppendAsync for a caller that needs the LSN, and then waits at once. It saves a lock and a timer. The caller must
// then call Wait with that ctx, since other appends may depend on it.
func (l *Line) Begin(ctx context.Context, e Entry) (b Begun, err error) {
	b.line = l
	b.want = want{durable: true, deferred: true, passive: ctx.Done() != nil}
	b.Place, b.step, err = l.enqueue(ctx, e, &b.want)
	return b, err
}

// Wait is [Line.Wait]. After an error of ctx, the caller must call it again to learn the outcome.
func (b *Begun) Wait(ctx context.Context) error {
	s := b.step
	if s.lead == nil && s.waiter == nil {
		return b.line.Wait(ctx, b.Seq)
	}
	b.step = step{}
	return b.line.await(ctx, b.want, s)
}
