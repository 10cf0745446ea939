package census

import (
	"time"

	"github.com/tidemark/tidemark/cmd/walctl/internal/words"
)

// Period is the time of one segment, or of several in a row.
type Period struct {
	_        struct{} `doc:"a time, from the oldest to the newest"`
	From     string   `json:"from" doc:"when it began"`
	Seconds  float64  `json:"seconds,omitempty" doc:"how long it was; left out if not known"`
	Segments int      `json:"segments" doc:"how many segments were begun"`
	Records  int64    `json:"records" doc:"how many records these have"`
	Bytes    int64    `json:"bytes" doc:"bytes of their data"`

	from, to int64 // nanoseconds since 1970; to 0: not known
}

// mostPeriods limits the rows of the table of rates.
const mostPeriods = 12

// joined returns the periods, several in one if there are too many.
func joined(periods []Period) (list []Period) {
	each := (len(periods) + mostPeriods - 1) / mostPeriods
	for i, p := range periods {
		if i+1 < len(periods) {
			p.to = periods[i+1].from
		}
		if i%each == 0 {
			list = append(list, p)
			continue
		}
		now := &list[len(list)-1]
		now.Segments += p.Segments
		now.Records += p.Records
		now.Bytes += p.Bytes
		now.to = p.to
	}
	for i := range list {
		list[i].finish()
	}
	return list
}

// finish sets the fields that follow from the others.
func (p *Period) finish() {
	p.From = words.Time(p.from)
	if p.to > p.from {
		p.Seconds = float64(p.to-p.from) / float64(time.Second)
	}
}
