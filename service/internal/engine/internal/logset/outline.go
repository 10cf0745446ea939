package logset

import (
	"sync"

	"github.com/tidemark/tidemark/service/internal/engine/internal/catalog/logs"
	"github.com/tidemark/tidemark/service/internal/outline"
)

// outlined is the last result of Outline, and the view that it was made from.
type outlined struct {
	sync.Mutex
	view    logs.View
	outline *outline.Logs
}

// Outline returns the logs of the catalog, whether or not they are open yet.
func (s *Set) Outline() *outline.Logs {
	last := &s.outlined
	last.Lock()
	defer last.Unlock()
	view := s.Catalog.View()
	if last.outline != nil && view.Is(last.view) {
		return last.outline
	}
	all := make([]outline.Log, len(view.Logs))
	for i, c := range view.Logs {
		all[i] = outline.Log{Name: c.Log, ID: logs.UUID(s.cluster(), c), Partitions: int32(c.Config.Partitions)}
	}
	last.view = view
	if next := outline.Of(all...); last.outline == nil || !next.Equal(last.outline) { // a move changes only the view
		last.outline = next
	}
	return last.outline
}
