package vfs

// Simulated implements the unexported methods of [FS] for a disk that is not the operating system's, which embeds it.
type Simulated struct {
	Sealed
	spaceOfDisk func(dir string) (Space, error)
	isFile      func(name string) bool
}

var _ private = Simulated{}

// Simulate returns a Simulated that answers [SpaceOf] and [HasFile] with these functions.
func Simulate(space func(dir string) (Space, error), hasFile func(name string) bool) Simulated {
	return Simulated{spaceOfDisk: space, isFile: hasFile}
}

func (s Simulated) space(dir string) (Space, error) { return s.spaceOfDisk(dir) }

func (s Simulated) hasFile(name string) bool { return s.isFile(name) }
