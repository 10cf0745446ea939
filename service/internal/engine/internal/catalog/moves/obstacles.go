package moves

import (
	"cmp"
	"errors"
	"fmt"
	"iter"
	"slices"

	"github.com/dustin/go-humanize"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/engine/internal/catalog/logs"
	"github.com/tidemark/tidemark/service/internal/engine/internal/catalog/rosters"
)

// An obstacle is an error that says why a move cannot begin or go on. Its text follows "waits for".

// ErrRoom matches the obstacles that only free space removes.
var ErrRoom = errors.New("room")

// NeedsRoom returns the obstacle of a member that lacks so many bytes.
func NeedsRoom(name string, lacks int64) error {
	return fmt.Errorf("%w on %s, which needs %s more", ErrRoom, name, humanize.IBytes(uint64(lacks)))
}

// Moves yields the partitions that move or wait to move, each with its obstacle or nil.
func (c Census) Moves(v logs.View, r *pb.Roster) iter.Seq2[logs.Slot, error] {
	return func(yield func(logs.Slot, error) bool) {
		room := c.Room(v)
		for s := range v.Slots {
			if !s.Moves() {
				continue
			}
			var obstacle error
			if len(s.Placement().Next) > 0 {
				obstacle = c.admit(s, r, room)
			}
			if !yield(s, cmp.Or(obstacle, c.obstacleOnceRunning(s, r, room))) {
				return
			}
		}
	}
}

// admit books the room for the waiting move of a partition, or returns its obstacle.
func (c Census) admit(s logs.Slot, r *pb.Roster, room Room) error {
	if c.Spare == nil {
		return nil
	}
	newcomers := s.Newcomers()
	if len(newcomers) > 0 && len(c.Partitions[s.Group()].Held) == 0 {
		return errors.New("a member that has the partition")
	}
	for _, member := range newcomers {
		if err := c.checkAnswers(r, member); err != nil {
			return err
		} else if lacks := room.Lacks(member, c.CopySize(s, member)); lacks > 0 {
			return NeedsRoom(rosters.PeerByID(r, member).GetName(), lacks)
		}
	}
	if err := c.checkAppends(r, s.Voters(r), s.Placement().Next); err != nil {
		return err
	}
	for _, member := range newcomers {
		room.Take(member, c.CopySize(s, member))
	}
	return nil
}

// obstacleOnceRunning returns what the move of a partition waits for once it has begun, or nil.
func (c Census) obstacleOnceRunning(s logs.Slot, r *pb.Roster, room Room) error {
	replicas := s.Replicas(r)
	m := c.Partitions[s.Group()]
	lagging := among(among(replicas.Members, m.Whole), m.Lagging)
	// If a move runs without a copy, its laggard may be a learner. Then a majority is not enough.
	if !rosters.BlocksMajority(len(lagging), len(replicas.Members)) && (len(replicas.Adding) > 0 || !s.Placement().Moving) {
		lagging = nil
	}
	for _, member := range slices.Concat(replicas.Adding, lagging) {
		if err := c.checkAnswers(r, member); err != nil {
			return err
		} else if c.Spare[member] < 0 {
			return NeedsRoom(rosters.PeerByID(r, member).GetName(), room.Lacks(member, 0))
		}
	}
	if len(lagging) > 0 {
		return fmt.Errorf("%s to catch up", rosters.Names(r, lagging))
	}
	return nil
}

func (c Census) checkAnswers(r *pb.Roster, member uint64) error {
	if _, answers := c.Spare[member]; !answers {
		return fmt.Errorf("%s, which does not answer", rosters.PeerByID(r, member).GetName())
	}
	return nil
}

// checkAppends returns an obstacle if the present voters take appends, and the next ones would lack the space.
func (c Census) checkAppends(r *pb.Roster, present, next []uint64) error {
	refuse := func(voters []uint64) bool {
		unable := 0
		for _, member := range voters {
			if _, answers := c.Spare[member]; !answers || slices.Contains(c.Short, member) {
				unable++
			}
		}
		return rosters.BlocksMajority(unable, len(voters))
	}
	if short := among(next, c.Short); len(short) > 0 && refuse(next) && !refuse(present) {
		return fmt.Errorf("%w on %s, since no majority could take appends without it", ErrRoom, rosters.Names(r, short))
	}
	return nil
}
