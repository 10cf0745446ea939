package producers

import (
	"cmp"
	"maps"
	"slices"
	"time"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/share"
	"github.com/tidemark/tidemark/service/reason"
)

// Name describes the name of a producer.
type Name struct {
	Name  string
	Epoch uint32

	// Used is the time of the last InitProducer, or of a later append. A partition may forget an append after seven days.
	Used time.Time

	id       uint64
	appended time.Time
}

// Describe returns the names of some producers. noteAppends sets the time of the last append for each id in its map.
func Describe(all []*pb.NamedProducer, noteAppends func(map[uint64]int64)) (names []Name) {
	appendedMs := make(map[uint64]int64, len(all))
	for _, p := range all {
		appendedMs[p.Id] = 0
	}
	noteAppends(appendedMs)
	for _, p := range all {
		names = append(names, Name{
			Name:     p.Name,
			Epoch:    p.Epoch,
			Used:     time.UnixMilli(max(p.BeganMs, appendedMs[p.Id])),
			id:       p.Id,
			appended: time.UnixMilli(appendedMs[p.Id]),
		})
	}
	return names
}

// LeastUsed chooses the names that make room for a new one. They are names of the principals that have most, and
// another principal keeps at least as many as that of the newcomer. A name that has appended within life stays.
func LeastUsed(names []Name, newcomer string, life time.Duration) ([]Name, error) {
	ownerOf := func(n Name) string { return principalOf(n.Name) }
	principal := principalOf(newcomer)
	held := map[string]int{}
	for _, n := range names {
		held[ownerOf(n)]++
	}
	if share.Fits(principal, held[principal]+1, len(names)+1, MaxNames) { // another caller has made room
		return nil, nil
	}
	slices.SortFunc(names, func(a, b Name) int { return cmp.Or(a.Used.Compare(b.Used), cmp.Compare(a.Name, b.Name)) })
	var unused []Name
	left := maps.Clone(held)
	for _, n := range names {
		if owner := ownerOf(n); time.Since(n.appended) >= life && (owner == principal || left[owner] > held[principal]) {
			unused = append(unused, n)
			left[owner]--
		}
	}
	if len(unused) == 0 {
		return nil, reason.New(reason.TooLarge, "the server has %d named producers, which is its limit, "+
			"and all have appended within seven days, or belong to principals with fewer names; %s", MaxNames, Advice)
	}
	return share.Evict(unused, ownerOf, held, freedAtOnce), nil
}
