// Package outline lists the logs of a server with the facts that an assignment of partitions needs.
package outline

import (
	"bytes"
	"slices"
)

// ID is Kafka's topic id. A log that is deleted and created again gets another.
type ID [16]byte

func (id ID) Compare(other ID) int { return bytes.Compare(id[:], other[:]) }

// Log is one log. The zero value stands for a log that does not exist.
type Log struct {
	Name       string
	ID         ID
	Partitions int32
}

// Logs has all logs at one moment. It never changes.
type Logs struct {
	all    []Log
	byName map[string]Log
	byID   map[ID]Log
}

// Of returns the outline of some logs. It keeps the slice.
func Of(all ...Log) *Logs {
	l := &Logs{all: all, byName: make(map[string]Log, len(all)), byID: make(map[ID]Log, len(all))}
	for _, log := range all {
		l.byName[log.Name] = log
		l.byID[log.ID] = log
	}
	return l
}

// All returns all logs. Do not change the slice.
func (l *Logs) All() []Log { return l.all }

func (l *Logs) ByName(name string) Log { return l.byName[name] }
func (l *Logs) ByID(id ID) Log         { return l.byID[id] }

func (l *Logs) Equal(other *Logs) bool { return slices.Equal(l.all, other.all) }
