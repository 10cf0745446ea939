package commit

import (
	"github.com/tidemark/tidemark/segment"
	"github.com/tidemark/tidemark/wal/internal/tail"
)

// Image returns the FRONT of a copy with all earlier appends, once they are durable. If the active
// segment has records, Image ends it as Rotate does, and returns the same errors.
func (l *Line) Image() (img segment.Front, err error) {
	needs := false
	err = l.lead(func(t *tail.Tail) error {
		needs = t.NeedsSegment()
		return nil
	})
	if err != nil {
		return img, err
	}
	if needs {
		l.supply.MakeNow() // without the lead, so that appends go on
	}
	err = l.leadAndSync(func(t *tail.Tail, _ *tail.Request) (err error) {
		img, err = t.Image()
		return err
	})
	return img, err
}

// Flush returns once all earlier appends are durable or have failed. Unlike Sync, it leaves their
// errors to their own callers.
func (l *Line) Flush() error {
	return l.leadAndSync(func(*tail.Tail, *tail.Request) error { return nil })
}
