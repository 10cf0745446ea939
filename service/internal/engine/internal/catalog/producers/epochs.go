package producers

import (
	"sync"

	"github.com/tidemark/tidemark/service/internal/entry"
	"github.com/tidemark/tidemark/service/reason"
)

// Epochs is the part of a [Table] that appends read. It is safe for concurrent use.
type Epochs struct {
	byID sync.Map // uint64 to the newest epoch as a uint32, or to freedName
}

type freedName struct{}

// Check refuses a named producer that is not the newest of its name.
func (e *Epochs) Check(ref entry.Producer) error {
	stored, _ := e.byID.Load(ref.ID)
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

// Fenced returns the error for a producer that a newer epoch has replaced.
func Fenced(ref entry.Producer, epoch uint32) error {
	return reason.New(reason.Fenced, "the producer has epoch %d, but a newer one has taken over with epoch %d",
		ref.Epoch, epoch).WithExpected(uint64(epoch), uint64(ref.Epoch))
}

func (e *Epochs) set(id uint64, epoch uint32) { e.byID.Store(id, epoch) }
func (e *Epochs) markFreed(id uint64)         { e.byID.Store(id, freedName{}) }
func (e *Epochs) forget(id uint64)            { e.byID.Delete(id) }

func (e *Epochs) keepOnly(ids map[uint64]bool) {
	for id := range e.byID.Range {
		if !ids[id.(uint64)] {
			e.byID.Delete(id)
		}
	}
}
