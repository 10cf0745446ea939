package raft

import (
	"slices"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
)

// Policy tells the groups what the server wants, and what it knows of the other members. It holds from one tick to the next.
//
// Two things can choose a leader. With manual failover, Favorite is the member that the operator has promoted, and
// leads all groups. Otherwise each group may have its own preferred leader: see prefer.go.
type Policy struct {
	Roster   *pb.Roster // the members that the operator wants; nil: the configurations stay as they are
	Live     []uint64   // the members that answer, with this one
	Campaign bool       // this member may ask for votes
	Eager    bool       // it need not wait for the election timeout
	Favorite uint64     // leaders hand over to this member; 0: to none
	Resign   bool       // leaders hand over to any member
	Full     []uint64   // the members with a full disk, if a majority has room without them
	Short    []uint64   // the members that would refuse appends as leaders, for lack of space

	// Bonds has the sessions. Its keys are the other members that were heard within an election timeout. The value is the
	// id of the session with that member, or 0 if there is none. Both members know the id. It must change if one of them
	// has missed the other, has restarted, or has stopped a group that the other still runs. With nil, no group sleeps.
	Bonds map[uint64]uint64

	// The bytes that followers may take in this tick; 0: any; negative: none. CommandRoom is for group 0.
	Room, CommandRoom int64

	Spare int64 // the bytes that copies may still take on this disk; 0: any; negative: none

	MetaRoster *pb.Roster // replaces Roster for group 0; may be nil
	Rotation   []uint64   // the members that take turns as preferred leaders; nil: no group has one
	Willing    bool       // this member asks for the groups that prefer it
	CopyRoom   int64      // the bytes that joining replicas may take in each tick; 0: any
}

// The policy is about members. Its methods take the id of a replica, and answer for its member.

func (p *Policy) isLive(id uint64) bool  { return slices.Contains(p.Live, MemberOf(id)) }
func (p *Policy) isFull(id uint64) bool  { return slices.Contains(p.Full, MemberOf(id)) }
func (p *Policy) isShort(id uint64) bool { return slices.Contains(p.Short, MemberOf(id)) }

// hears reports whether another member was heard recently, with or without a session. It is false for this member.
// It turns false after one election timeout of silence, which is sooner than isLive does.
func (p *Policy) hears(id uint64) bool {
	_, heard := p.Bonds[MemberOf(id)]
	return heard
}

// sessionWith returns the id of the present session with a member, or 0.
func (p *Policy) sessionWith(id uint64) uint64 { return p.Bonds[MemberOf(id)] }

// isInSession reports whether session is the present session with a member.
func (p *Policy) isInSession(id, session uint64) bool {
	return session != 0 && session == p.sessionWith(id)
}

// majorityHasRoom reports whether a majority of some voters is live, and has room for appends.
func (p *Policy) majorityHasRoom(voters []uint64) bool {
	n := 0
	for _, id := range voters {
		if p.isLive(id) && !p.isShort(id) {
			n++
		}
	}
	return 2*n > len(voters)
}
