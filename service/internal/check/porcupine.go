package check

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/anishathalye/porcupine"
)

const (
	windowSize    = 2000 // operations
	windowTimeout = time.Minute
)

// step is an operation of the model. The state of the model is the number of records in the log.
type step struct {
	before, after uint64
	value         Value // of an append
}

// CrossCheck asks porcupine whether the appends and probes are linearizable. It cuts the history by
// offset into overlapping windows of 2,000 operations, and returns how many have passed. If a
// window fails, CrossCheck returns an error and writes porcupine's picture of it, an HTML page.
func (h *History) CrossCheck(picture io.Writer) (windows int, err error) {
	const overlap = windowSize / 10
	for ops := h.operations(); len(ops) > 0; ops = ops[windowSize-overlap:] {
		window := ops[:min(len(ops), windowSize)]
		first := window[0].Input.(step).before
		if result := porcupine.CheckOperationsTimeout(model(first), window, windowTimeout); result != porcupine.Ok {
			_, info := porcupine.CheckOperationsVerbose(model(first), window, windowTimeout)
			err = fmt.Errorf("porcupine: the window from offset %d on is %s", first, result)
			return windows, errors.Join(err, porcupine.Visualize(model(first), info, picture))
		}
		if windows++; len(ops) <= windowSize {
			break
		}
	}
	return windows, nil
}

func model(first uint64) porcupine.Model {
	return porcupine.Model{
		Init: func() any { return first },
		Step: func(state, input, _ any) (bool, any) {
			s := input.(step)
			return state.(uint64) == s.before, s.after
		},
		DescribeOperation: func(input, _ any) string {
			s := input.(step)
			if s.after == s.before {
				return fmt.Sprintf("%d records", s.before)
			}
			return fmt.Sprintf("%v at %d", s.value, s.before)
		},
	}
}

// operations returns the operations by offset. An append with an unknown outcome counts only if its
// record was seen. It then lasts until the end of the history.
func (h *History) operations() (ops []porcupine.Operation) {
	var end time.Duration
	for _, a := range h.Appends {
		end = max(end, a.End)
	}
	for _, p := range h.Probes {
		end = max(end, p.End)
		ops = append(ops, porcupine.Operation{Input: step{before: p.Next, after: p.Next}, Call: int64(p.Start), Return: int64(p.End)})
	}
	offsets := h.assemble().offsets
	for _, a := range h.Appends {
		if a.Outcome != Acked {
			a.End = end
		}
		if offset, ok := offsets[a.Value]; ok {
			ops = append(ops, porcupine.Operation{ClientId: int(a.Value.Writer) + 1,
				Input: step{offset, offset + 1, a.Value}, Call: int64(a.Start), Return: int64(a.End)})
		}
	}
	slices.SortFunc(ops, func(a, b porcupine.Operation) int {
		x, y := a.Input.(step), b.Input.(step)
		return cmp.Or(cmp.Compare(x.before, y.before), cmp.Compare(x.after, y.after))
	})
	return ops
}
