package transactors

import pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"

// A Point says which transactions a snapshot of the catalog knows to be over. A restore keeps only those.
type Point struct {
	counter    uint64
	unfinished map[uint64]*pb.Transactor
}

// PointOf returns the point of a snapshot.
func PointOf(snapshot *pb.MetaState) Point {
	t := NewTable()
	t.Restore(snapshot)
	return Point{counter: t.counter(), unfinished: t.mu.unfinished}
}

// HasDecided reports whether a transaction had its outcome. All its records were then durable.
func (p Point) HasDecided(number uint64) bool {
	return number <= p.counter && !IsOngoing(p.unfinished[number])
}

// Outcome returns the decision for a transaction that may have lacked markers. It reports false for any other one.
func (p Point) Outcome(number uint64) (commit, known bool) {
	t := p.unfinished[number]
	return IsCommitted(t), IsEnding(t)
}
