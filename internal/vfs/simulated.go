package vfs

// Simulated implements the unexported methods of [FS] for a simulated disk, which embeds it.
type Simulated struct {
	Sealed
	spaceOfDisk func() (Space, error)
	isFile      func(name string) bool
}

var _ private = Simulated{}

// Simulate returns a Simulated that answers [SpaceOf] and [HasFile] with these functions.
func Simulate(space func() (Space, error), hasFile func(name string) bool) Simulated {
	return Simulated{spaceOfDisk: space, isFile: hasFile}
}

func (s Simulated) space(string) (Space, error) { return s.spaceOfDisk() }

func (s Simulated) hasFile(name string) bool { return s.isFile(name) }
