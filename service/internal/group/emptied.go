package group

import (
	"maps"
	"time"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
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
	modern       bool
	protocolType string
	generation   int32 // or epoch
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
		e.groups[g.name] = remainsOf(g)
	}
}

func remainsOf(g *group) remains {
	if g.modern != nil {
		return remains{modern: true, generation: g.modern.Epoch(), since: time.Now()}
	}
	return remains{protocolType: g.protocolType, generation: g.generation, since: time.Now()}
}

// newest returns what is known of a group that is not in use. saved is its stored membership, or nil.
func (e *emptied) newest(name string, saved *pb.Membership) remains {
	if left, ok := e.get(name); ok && (saved == nil || saved.Modern != left.modern) {
		return left
	}
	return remains{modern: saved.GetModern(), protocolType: saved.GetProtocolType(), generation: saved.GetGeneration()}
}

func (e *emptied) get(name string) (r remains, ok bool) {
	r, ok = e.groups[name]
	return r, ok && time.Since(r.since) <= emptiedLife
}
