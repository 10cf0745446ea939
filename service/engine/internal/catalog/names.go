package catalog

import (
	"cmp"
	"errors"
	"maps"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/tidemark/tidemark/service/entry"
	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/share"
	"github.com/tidemark/tidemark/service/reason"
)

const (
	MaxNamedProducers = 10_000
	MaxProducerName   = 1024 // bytes

	// A freed name gets a new id, so its epoch cannot fence the old producer. The old id is refused
	// instead, until maxFreedIDs later names are freed.
	maxFreedIDs = 50_000

	// freedAtOnce is the number of names that make room at the limit. The search for them visits all
	// producers of all partitions.
	freedAtOnce = 100

	// A takeover may lose epochs that producers still use. The next ones are far above those.
	epochsPerIncarnation = 10_000_000
)

// freedName is the value in State.epochs for the id of a freed name.
type freedName struct{}

// ErrNoRoomForName says that a new name must first free others: see LeastUsed.
var ErrNoRoomForName = errors.New("no room for a name")

// ProducerName describes the name of a producer.
type ProducerName struct {
	Name  string
	Epoch uint32

	// Used is the time of the last InitProducer, or of a later append. A partition may forget an append after seven days.
	Used time.Time

	id       uint64
	appended time.Time
}

// principalOf returns the text before the first line break of a name, or "" if it has none.
func principalOf(name string) string { return name[:max(0, strings.IndexByte(name, '\n'))] }

// NextEpoch plans the next epoch of a named producer.
func NextEpoch(name string) Plan {
	return func(c *Catalog) (*pb.Command, error) {
		p := &pb.NamedProducer{Name: name, Id: RandomID(), BeganMs: time.Now().UnixMilli()}
		principal := principalOf(name)
		switch old := c.named[name]; {
		case old == nil && !share.Fits(principal, c.held.names[principal]+1, len(c.named)+1, MaxNamedProducers):
			return nil, ErrNoRoomForName
		case old.GetEpoch() == math.MaxUint32:
			return nil, reason.New(reason.TooLarge, "the producer has used all its epochs: choose another name")
		case old != nil:
			p.Id, p.Epoch = old.Id, max(old.Epoch+1, c.Roster.GetIncarnation()*epochsPerIncarnation)
		}
		return &pb.Command{Command: &pb.Command_NamedProducer{NamedProducer: p}}, nil
	}
}

// ProducerNames returns all names. noteAppends sets the time of the last append for each id in its map.
func (m *State) ProducerNames(noteAppends func(map[uint64]int64)) (names []ProducerName) {
	m.mu.Lock()
	named := slices.Collect(maps.Values(m.named))
	m.mu.Unlock()
	last := make(map[uint64]int64, len(named))
	for _, p := range named {
		last[p.Id] = 0
	}
	noteAppends(last)
	for _, p := range named {
		names = append(names, ProducerName{p.Name, p.Epoch, time.UnixMilli(max(p.BeganMs, last[p.Id])), p.Id, time.UnixMilli(last[p.Id])})
	}
	return names
}

// LeastUsed chooses the names that make room for a new one. They are names of the principals that have most, and
// another principal keeps at least as many as that of the newcomer. A name that has appended within life stays.
func LeastUsed(names []ProducerName, newcomer string, life time.Duration) ([]ProducerName, error) {
	ownerOf := func(n ProducerName) string { return principalOf(n.Name) }
	principal, held := principalOf(newcomer), map[string]int{}
	for _, n := range names {
		held[ownerOf(n)]++
	}
	if share.Fits(principal, held[principal]+1, len(names)+1, MaxNamedProducers) { // another caller has made room
		return nil, nil
	}
	slices.SortFunc(names, func(a, b ProducerName) int { return cmp.Or(a.Used.Compare(b.Used), cmp.Compare(a.Name, b.Name)) })
	var unused []ProducerName
	left := maps.Clone(held)
	for _, n := range names {
		if owner := ownerOf(n); time.Since(n.appended) >= life && (owner == principal || left[owner] > held[principal]) {
			unused = append(unused, n)
			left[owner]--
		}
	}
	if len(unused) == 0 {
		return nil, reason.New(reason.TooLarge, "the server has %d named producers, which is its limit, and all have appended within seven days, or belong to principals with fewer names; %s",
			MaxNamedProducers, namesAdvice)
	}
	return share.Evict(unused, ownerOf, held, freedAtOnce), nil
}

// FreeNames plans to free the names that have not begun another epoch meanwhile. It stores those in freed.
func FreeNames(names []ProducerName, freed *[]ProducerName) Plan {
	return func(c *Catalog) (*pb.Command, error) {
		list := new(pb.ProducerNames)
		*freed = nil
		for _, n := range names {
			if p := c.named[n.Name]; p.GetId() == n.id && p.GetEpoch() == n.Epoch {
				*freed, list.Names = append(*freed, n), append(list.Names, n.Name)
			}
		}
		if len(list.Names) == 0 {
			return nil, nil
		}
		return &pb.Command{Command: &pb.Command_FreeNames{FreeNames: list}}, nil
	}
}

// CheckEpoch refuses a named producer that is not the newest of its name.
func (m *State) CheckEpoch(ref entry.Producer) error {
	stored, _ := m.epochs.Load(ref.ID)
	switch epoch := stored.(type) {
	case freedName:
		return reason.New(reason.Fenced, "the server has freed the name of the producer: start the producer again")
	case uint32:
		if ref.Epoch < epoch {
			return Fenced(ref, epoch)
		} else if ref.Epoch > epoch {
			return reason.New(reason.Invalid, "the producer has epoch %d, but the server has only given out %d", ref.Epoch, epoch)
		}
	}
	return nil
}

func (m *State) setProducer(p *pb.NamedProducer) {
	p.BeganMs = orNow(p.BeganMs)
	if m.named[p.Name] == nil {
		m.held.names.Add(principalOf(p.Name), 1)
	}
	m.named[p.Name] = p
	m.epochs.Store(p.Id, p.Epoch)
}

func (m *State) freeNames(names []string) {
	for _, name := range names {
		if p := m.named[name]; p != nil {
			delete(m.named, name)
			m.held.names.Add(principalOf(name), -1)
			m.freed = append(m.freed, p.Id)
			m.epochs.Store(p.Id, freedName{})
		}
	}
	for ; len(m.freed) > maxFreedIDs; m.freed = m.freed[1:] {
		m.epochs.Delete(m.freed[0])
	}
}

// restoreProducers replaces the epochs by those of a snapshot. It deletes last, so that no append
// meets a fenced id without its epoch.
func (m *State) restoreProducers(s *pb.MetaState) {
	known := map[uint64]bool{}
	for _, p := range s.Producers {
		m.setProducer(p)
		known[p.Id] = true
	}
	for _, id := range s.FreedIds {
		m.epochs.Store(id, freedName{})
		known[id] = true
	}
	for id := range m.epochs.Range {
		if !known[id.(uint64)] {
			m.epochs.Delete(id)
		}
	}
}

// Fenced returns the error for a producer that a newer epoch has replaced.
func Fenced(ref entry.Producer, epoch uint32) error {
	return reason.New(reason.Fenced, "the producer has epoch %d, but a newer one has taken over with epoch %d",
		ref.Epoch, epoch).WithExpected(uint64(epoch), uint64(ref.Epoch))
}
