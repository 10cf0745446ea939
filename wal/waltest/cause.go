package waltest

import (
	"fmt"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/tidemark/tidemark/internal/vfs"
)

// cause is the result of the experiments on a failure. Its methods put it into words.
type cause struct {
	*timeline
	cut   int        // the moment of the power cut
	picks []int      // the smallest image that fails
	lost  []vfs.Part // by that image
	harm  int        // the first moment at which the loss fails
	write int        // the write whose acknowledgement did the harm; -1: the call before harm did
}

func (c cause) allPending(moment int) bool {
	return !slices.ContainsFunc(c.lost, func(p vfs.Part) bool { return !c.moments[moment].state.Pending(p) })
}

// kind is equal for causes that differ only in numbers.
func (c cause) kind() string {
	if c.write >= 0 || c.harm == 0 {
		return shapes(c.lost)
	}
	return shapes(c.lost) + shape(c.moments[c.harm-1].call.String())
}

func (c cause) String() string {
	lines := []string{c.mistake()}
	for _, p := range c.lost {
		lines = append(lines, c.loss(p))
		if !c.ownWrite(p) {
			lines = append(lines, c.missingSync(p))
		}
	}
	return strings.Join(lines, "\n")
}

// mistake says what the engine did too early.
func (c cause) mistake() string {
	const noLoss = "\nNo sync is missing: the failure remains if the disk loses nothing."
	switch {
	case c.write >= 0 && len(c.lost) == 0:
		return fmt.Sprintf("Write %d was acknowledged before it was written, or recovery does not find it.", c.write) + noLoss
	case c.write >= 0:
		return fmt.Sprintf("Write %d was acknowledged before it was durable.", c.write)
	case c.harm == 0 || c.moments[c.harm-1].call.Op == "":
		return "The failure is there before the first change by the process."
	}
	m := c.moments[c.harm-1]
	switch {
	case len(c.lost) == 0:
		return fmt.Sprintf("The engine does not recover from the files as they are after %v.", m) + noLoss
	case slices.ContainsFunc(c.lost, c.ownWrite):
		return fmt.Sprintf("The engine does not recover if %v reaches the disk only in part.", m)
	}
	name := filepath.ToSlash(c.lost[0].Name)
	if m.call.Op == Rename && c.lost[0].Op == vfs.WriteAt && filepath.Clean(m.call.To) == c.lost[0].Name {
		return fmt.Sprintf("The file was renamed before it was synced: %v.", m)
	}
	return fmt.Sprintf("The call %v came before %s was durable.", m, name)
}

// ownWrite reports whether the harmful call changed the content of p itself. No sync can prevent that loss.
func (c cause) ownWrite(p vfs.Part) bool {
	if c.write >= 0 || c.harm == 0 || p.Op != vfs.WriteAt {
		return false
	}
	call := c.moments[c.harm-1].call
	return filepath.Clean(call.Name) == p.Name && slices.Contains([]Op{Write, Allocate, Clear, Truncate}, call.Op)
}

// loss says what the power loss took, and which call had made it.
func (c cause) loss(p vfs.Part) string {
	first := slices.IndexFunc(c.moments, func(m moment) bool { return m.state.Pending(p) })
	origin, name := c.moments[max(first-1, 0)], filepath.ToSlash(p.Name)
	switch {
	case p.Op == vfs.WriteAt && p.Differs(c.picks, c.moments[c.cut].state.Oldest()):
		return fmt.Sprintf("Torn: the content of %s, from %v on.", name, origin)
	case p.Op == vfs.WriteAt:
		return fmt.Sprintf("Lost: the content of %s, from %v on.", name, origin)
	case p.Op == vfs.Remove:
		return fmt.Sprintf("Lost: the removal of %s%s.", name, origin.source())
	case string(origin.call.Op) != p.Op.String(): // Lock creates its file without a moment
		return fmt.Sprintf("Lost: the name %s.", name)
	}
	return fmt.Sprintf("Lost: the name %s, from %v.", name, origin)
}

// missingSync names the sync that p lacks, and says whether it failed, came late or never came.
func (c cause) missingSync(p vfs.Part) string {
	op, what, name := Sync, "file", filepath.ToSlash(p.Name)
	if p.Op != vfs.WriteAt {
		op, what, name = SyncDir, "directory", path.Dir(name)
	}
	missing := fmt.Sprintf("Missing: a sync of the %s %q.", what, name)
	if t := c.trouble; t != nil && t.Mishap == failedCall && t.hit() && t.call.Op == op && t.moment <= c.cut {
		if c.moments[t.moment].state.Pending(p) && (op == Sync || filepath.ToSlash(filepath.Clean(t.call.Name)) == name) {
			return fmt.Sprintf("%s The engine went on after %v had failed.", missing, c.moments[t.moment-1])
		}
	}
	for i := c.cut; i < c.last(); i++ {
		if m := c.moments[i]; m.call.Op == op && m.state.Pending(p) && !c.moments[i+1].state.Pending(p) {
			return fmt.Sprintf("%s It comes too late: %v.", missing, m)
		}
	}
	return missing + " None follows."
}
