package share

import (
	"errors"
	"fmt"
	"sync"
	"time"
)

const (
	// LongestPeak is how long a busy server may refuse callers, and be healthy. A peak ends by itself.
	LongestPeak = 5 * time.Second

	// Calm is the time without a refusal after which a pool counts as one that refuses nobody.
	Calm = time.Minute
)

// Refusals holds the one rule for the health of all pools. A pool that is [Crowded] gets a notice. The health
// is bad only if the pool has refused a caller, and is still crowded after [LongestPeak].
//
// The zero value is ready. The methods are safe for concurrent use.
type Refusals struct {
	mu          sync.Mutex
	first, last time.Time // zero: none since the pool had room
}

// Note says that the pool has just refused a caller.
func (r *Refusals) Note() {
	r.mu.Lock()
	defer r.mu.Unlock()
	now := time.Now()
	if now.Sub(r.last) > Calm {
		r.first = now
	}
	r.last = now
}

// Judge returns nil unless the pool is crowded. Otherwise the error has the formatted text, and [IsNotice] tells its weight.
// If the pool has room, Judge forgets the refusals. A nil r has refused nobody.
func (r *Refusals) Judge(total, limit int, format string, args ...any) error {
	if r == nil {
		r = new(Refusals)
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	switch {
	case !Crowded(total, limit):
		r.first = time.Time{}
		r.last = time.Time{}
		return nil
	case time.Since(r.last) > Calm || time.Since(r.first) <= LongestPeak:
		return notice(fmt.Sprintf(format, args...))
	}
	return errors.New("clients were refused: " + fmt.Sprintf(format, args...))
}

type notice string

func (n notice) Error() string { return string(n) }

// IsNotice reports whether err is a result of [Refusals.Judge] that leaves the health good.
func IsNotice(err error) bool { return errors.As(err, new(notice)) }
