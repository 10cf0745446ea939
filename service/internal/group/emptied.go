package group

import (
	"maps"
	"time"
)

// emptiedLife is the time between two passes in which Kafka drops groups without members and offsets.
const emptiedLife = 10 * time.Minute

// emptied has the groups that have lately been in use without members. The engine stores no group without
// members and offsets, but Kafka's clients expect to describe and delete one. The zero value is empty.
type emptied struct {
	groups map[string]remains
	swept  time.Time
}

type remains struct {
	protocolType string
	generation   int32
	since        time.Time
}

// add remembers g, unless there are limit groups already.
func (e *emptied) add(g *group, limit int) {
	if e.groups == nil {
		e.groups = map[string]remains{}
	}
	if time.Since(e.swept) > emptiedLife {
		e.swept = time.Now()
		maps.DeleteFunc(e.groups, func(_ string, r remains) bool { return time.Since(r.since) > emptiedLife })
	}
	if _, known := e.groups[g.name]; known || len(e.groups) < limit {
		e.groups[g.name] = remains{g.protocolType, g.generation, time.Now()}
	}
}

func (e *emptied) get(name string) (r remains, ok bool) {
	r, ok = e.groups[name]
	return r, ok && time.Since(r.since) <= emptiedLife
}
