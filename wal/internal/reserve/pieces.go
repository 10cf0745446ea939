package reserve

import "math/bits"

// btrfs keeps all blocks of an allocation as long as a file has one of them. A cut inside it would free nothing, and a size
// would no longer show the space. So unless the file system writes in place, the file consists of pieces with fixed bounds.
// No allocation crosses a bound, and the file is cut only at one.

const (
	leastPiece     = 64 << 10 // bytes
	piecesInDouble = 32       // from one power of two to the next
)

// pieceSize returns the size of the piece that has the byte at off.
func pieceSize(off int64) int64 {
	double := int64(1) << bits.Len64(uint64(off/2))
	return max(leastPiece, double/piecesInDouble)
}

// cutBelow returns the largest bound that is at most size.
func cutBelow(size int64) int64 { return size - size%pieceSize(size) }

// cutAbove returns the smallest bound that is at least size.
func cutAbove(size int64) int64 {
	below := cutBelow(size)
	if below == size {
		return size
	}
	return below + pieceSize(size)
}
