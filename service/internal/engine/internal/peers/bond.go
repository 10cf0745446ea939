package peers

import (
	"crypto/rand"
	"encoding/binary"
	"sync/atomic"
)

// Bonds lets the pings of two members stand for the heartbeats of all their raft groups: see
// raft.Policy.Bonds. A bond is the sum of two halves, and each member names its half in its hellos.
// So either can end the bond by raising its half, and the other learns that from any later packet.
type Bonds struct {
	base   atomic.Uint64 // of all halves
	banned atomic.Bool   // this member wants no bonds
}

// draw makes the halves differ from those of earlier processes. No sum is 0.
func (b *Bonds) draw() {
	var random [8]byte
	rand.Read(random[:])
	b.base.Store(binary.LittleEndian.Uint64(random[:])>>2 + 1)
}

// End makes the members confirm all groups with new heartbeats. Call it if a group stops only here.
func (b *Bonds) End() { b.base.Add(1) }

// half returns this member's half of the bond with c, or 0 if it wants none.
func (b *Bonds) half(c *contact) uint64 {
	if b.banned.Load() {
		return 0
	}
	return b.base.Load() + c.silences
}

// tick returns raft.Policy.Bonds. It ends the bond with a member that has just fallen silent, since
// that member may still hear this one.
func (b *Bonds) tick(now int, contacts map[uint64]*contact) map[uint64]uint64 {
	bonds := map[uint64]uint64{}
	for id, c := range contacts {
		switch silence, half := now-c.heardAt, b.half(c); {
		case c.heard == nil || silence > bondTicks:
		case silence == bondTicks:
			c.silences++
		case c.heard.Bond == 0 || half == 0:
			bonds[id] = 0
		default:
			bonds[id] = c.heard.Bond + half
		}
	}
	return bonds
}
