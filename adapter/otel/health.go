package otel

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"

	"go.opentelemetry.io/collector/component"
	"go.opentelemetry.io/collector/component/componentstatus"
)

// health makes one component status of the problems of all clients.
type health struct {
	mu       sync.Mutex
	host     component.Host // nil unless the extension runs
	problems map[owner]error
}

func (h *health) setHost(host component.Host) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.host = host
}

// set notes the problem of a client. nil ends it.
func (h *health) set(o owner, problem error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	switch {
	case problem != nil:
		h.problems[o] = fmt.Errorf("storage of %s: %w", o, problem)
	case h.problems[o] != nil:
		delete(h.problems, o)
	default:
		return
	}
	event := componentstatus.NewEvent(componentstatus.StatusOK)
	if len(h.problems) > 0 {
		event = componentstatus.NewRecoverableErrorEvent(errors.Join(slices.Collect(maps.Values(h.problems))...))
	}
	componentstatus.ReportStatus(h.host, event)
}
