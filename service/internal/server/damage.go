package server

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"regexp"
	"slices"
	"sync"

	"github.com/tidemark/tidemark/service/reason"
)

// metDamage has the damage that requests have met, for the status. A warning ends with its cause: when its
// log is deleted, or when a trim, a compaction or a repair has removed its file.
type metDamage struct {
	config *Config // gets its Engine later

	mu      sync.Mutex
	byPlace map[string]damage // the last one of each partition; "" for all other places
}

type damage struct {
	err        error
	log, logID string // "" if the error names no log
	file       string // "" if it names none that exists
}

// partitionPrefix matches the beginning of an error about a partition.
var partitionPrefix = regexp.MustCompile(`^log ([^ ,:]+)(?:, partition \d+)?:`)

func (m *metDamage) note(e *reason.Error) {
	d, place := damage{err: e}, ""
	if match := partitionPrefix.FindStringSubmatch(e.Info.Message); match != nil {
		if log, err := m.config.Engine.Log(match[1]); err == nil {
			place = match[0]
			d.log, d.logID = log.Name, log.ID
		}
	}
	if _, err := os.Stat(e.Info.Path); err == nil {
		d.file = e.Info.Path
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.byPlace == nil {
		m.byPlace = map[string]damage{}
	}
	m.byPlace[place] = d
}

// forget is for a log that has given up its damaged records.
func (m *metDamage) forget(log string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	maps.DeleteFunc(m.byPlace, func(_ string, d damage) bool { return d.log == log })
}

// warning returns nil if all that damage is gone.
func (m *metDamage) warning() error {
	m.mu.Lock()
	defer m.mu.Unlock()
	maps.DeleteFunc(m.byPlace, func(_ string, d damage) bool { return m.isGone(d) })
	if len(m.byPlace) == 0 {
		return nil
	}
	first := slices.Min(slices.Collect(maps.Keys(m.byPlace)))
	return fmt.Errorf("a request has met damage: %w", m.byPlace[first].err)
}

func (m *metDamage) isGone(d damage) bool {
	if log, err := m.config.Engine.Log(d.log); d.log != "" && (err != nil || log.ID != d.logID) {
		return true
	}
	_, err := os.Stat(d.file)
	return d.file != "" && errors.Is(err, fs.ErrNotExist)
}
