package caller

import (
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/tidemark/tidemark/service/internal/budget"
	"github.com/tidemark/tidemark/service/reason"
)

// The limits of the lines about one reason, in a minute.
const (
	linesOfCaller = 10
	linesOfAll    = 100
)

// refusals has the refusals that the server has logged in the last minute. Clients repeat a failed
// request many times a second, and often on a new connection. The zero value is empty.
type refusals struct {
	mu    sync.Mutex
	lines map[reason.Reason][]refusalLine // oldest first
}

type refusalLine struct {
	caller budget.Caller
	text   string
	at     time.Time
}

// admit reports whether err gets a line, and counts that line.
func (r *refusals) admit(caller budget.Caller, err error, now time.Time) bool {
	why := reason.Of(err)
	text := fmt.Sprintf("%.1000s", err)
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.lines == nil {
		r.lines = map[reason.Reason][]refusalLine{}
	}
	r.lines[why] = slices.DeleteFunc(r.lines[why], func(l refusalLine) bool { return now.Sub(l.at) >= time.Minute })
	own := 0
	for _, l := range r.lines[why] {
		if l.caller == caller && l.text == text {
			return false
		} else if l.caller == caller {
			own++
		}
	}
	if own == linesOfCaller || len(r.lines[why]) == linesOfAll {
		return false
	}
	r.lines[why] = append(r.lines[why], refusalLine{caller, text, now})
	return true
}
