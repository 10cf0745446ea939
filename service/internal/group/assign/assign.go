// Package assign divides partitions among the members of a group. It has Kafka's assignors "uniform"
// and "range". They do no I/O, and the same input gives the same result.
package assign

import (
	"cmp"
	"encoding/binary"
	"maps"
	"slices"

	"github.com/tidemark/tidemark/service/internal/outline"
)

// An Assignor gives each partition of the teams' logs to exactly one member that subscribes to it.
// It replaces the Partitions of all members.
type Assignor func([]Team)

// Default is the assignor of a group whose members name none.
const Default = "uniform"

// ByName returns the assignor with that name, or nil.
func ByName(name string) Assignor {
	switch name {
	case "uniform":
		return Uniform
	case "range":
		return Range
	}
	return nil
}

// A Team is some members that subscribe to the same logs. Most groups are one team, and then
// the work does not grow with members times logs.
type Team struct {
	Logs    []outline.Log // each at most once
	Members []*Member     // at least one
}

// A Member is in exactly one team.
type Member struct {
	ID         string
	InstanceID string // of a static member

	// Partitions is the last assignment. An assignor sets another slice, and does not change this one.
	Partitions Partitions
}

// compareMembers orders static members first. Their order then survives a restart, which changes their ids.
func compareMembers(a, b *Member) int {
	switch {
	case a.InstanceID != "" && b.InstanceID == "":
		return -1
	case a.InstanceID == "" && b.InstanceID != "":
		return 1
	}
	return cmp.Or(cmp.Compare(a.InstanceID, b.InstanceID), cmp.Compare(a.ID, b.ID))
}

// allMembers returns the members of all teams, in order.
func allMembers(teams []Team) (all []*Member) {
	for _, team := range teams {
		all = append(all, team.Members...)
	}
	slices.SortFunc(all, compareMembers)
	return all
}

// A pool is the logs that have the same subscribers.
type pool struct {
	logs  []outline.Log // by name
	teams []Team
}

// poolsOf returns the pools by the name of their first log.
func poolsOf(teams []Team) (pools []*pool) {
	subscribers := map[outline.Log][]byte{} // the indexes of the teams, encoded
	for i, team := range teams {
		for _, log := range team.Logs {
			subscribers[log] = binary.AppendUvarint(subscribers[log], uint64(i))
		}
	}
	byName := func(a, b outline.Log) int { return cmp.Compare(a.Name, b.Name) }
	bySubscribers := map[string]*pool{}
	for _, log := range slices.SortedFunc(maps.Keys(subscribers), byName) {
		key := subscribers[log]
		p := bySubscribers[string(key)]
		if p == nil {
			p = &pool{teams: pick(teams, key)}
			bySubscribers[string(key)] = p
			pools = append(pools, p)
		}
		p.logs = append(p.logs, log)
	}
	return pools
}

// pick returns the teams with the encoded indexes.
func pick(teams []Team, indexes []byte) (picked []Team) {
	for len(indexes) > 0 {
		i, size := binary.Uvarint(indexes)
		picked = append(picked, teams[i])
		indexes = indexes[size:]
	}
	return picked
}
