package waltest

import (
	"iter"
	"math/rand/v2"
	"slices"

	"github.com/tidemark/tidemark/internal/vfs/memfs"
)

// State is everything that a power loss at one moment may leave. It never changes. Its methods
// may be called concurrently.
type State struct {
	vfs    *memfs.State
	sector int
}

// Images returns the file systems that the power loss may leave, each once. If there are more
// than limit, it returns limit of them, chosen by seed. The same state, limit and seed give the
// same images.
//
// The choice favours the images in which engines fail: only durable data is left, everything is
// left, everything before or after some change, everything but one change, one change alone,
// and a file that ends within a write. Random mixtures follow, with older content and garbage.
func (s *State) Images(limit int, seed uint64) iter.Seq[Image] {
	return func(yield func(Image) bool) {
		s.vfs.Each(limit, seed, func(picks []int) bool { return yield(s.image(picks)) })
	}
}

// drawn is the number of images from which Draw chooses.
const drawn = 64

// Draw returns one of the images of Images, chosen by seed.
func (s *State) Draw(seed uint64) Image {
	images := slices.Collect(s.Images(drawn, seed))
	return images[rand.New(rand.NewPCG(seed, seed)).IntN(len(images))]
}

// Oldest returns the image with durable data only.
func (s *State) Oldest() Image { return s.image(s.vfs.Oldest()) }

// Newest returns the image that still has everything that was written, as after the end of the
// process without a power loss.
func (s *State) Newest() Image { return s.image(s.vfs.Newest()) }

func (s *State) image(picks []int) Image { return Image{state: s, picks: slices.Clone(picks)} }

// Image is one file system that a power loss may leave. It never changes. Its methods may be
// called concurrently.
type Image struct {
	state *State
	picks []int
}

// Disk returns a new Disk with the files of the image, all of them durable. Each call returns
// another one.
func (img Image) Disk() *Disk {
	m := img.state.vfs.Image(img.picks)
	return newDisk(memfs.NewCrashFrom(m, img.state.sector), img.state.sector)
}

// String describes the image, for the message of a failing test. It has a line for each change
// that the power loss could undo, in the order in which they were made:
//
//	1/2 entry store/snapshot.tmp create
//	0/2 size store/snapshot.tmp 0
//	2/3 block store/snapshot.tmp at 0 garbage
//	1/2 entry store/snapshot rename from snapshot.tmp
//
// "1/2" means that version 1 of 2 is left. Version 0 is the durable one. An entry is a name in
// a directory. A size is followed by the bytes that the file has. A block is a sector, with its
// offset in the file in bytes.
func (img Image) String() string { return img.state.vfs.Describe(img.picks) }
