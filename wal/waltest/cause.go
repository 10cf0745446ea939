package waltest

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/internal/vfs/memfs"
)

// cause is the result of the experiments on a failure. Its methods put it into words.
type cause struct {
	*timeline
	cut   int          // the moment of the power cut
	picks []int        // the smallest image that fails
	lost  []memfs.Part // by that image
	harm  int          // the first moment at which the loss fails
	write int          // the write whose acknowledgement did the harm; -1: the call before harm did
	cure  int          // if nothing is lost: the first later moment that passes, or 0
}

// kind is equal for causes that differ only in numbers.
func (c cause) kind() string {
	if c.write >= 0 || c.harm == 0 {
		return shapes(c.lost)
	}
	return shapes(c.lost) + shape(c.moments[c.harm-1].call.String())
}

const checkLogic = "Check the engine's logic: its recovery, its snapshot, or a change that is not one record or batch."

func (c cause) String() string {
	lines := []string{c.mistake()}
	if len(c.lost) == 0 {
		lines = append(lines, "Lost: nothing. The end of the process is enough.", c.missingCall())
		if c.write < 0 || c.cure == 0 {
			lines = append(lines, checkLogic)
		}
	}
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
	switch {
	case c.write >= 0 && len(c.lost) == 0:
		return fmt.Sprintf("Write %d was acknowledged before recovery could find it in the files.", c.write)
	case c.write >= 0:
		return fmt.Sprintf("Write %d was acknowledged before it was durable.", c.write)
	case c.harm == 0 || c.moments[c.harm-1].call.Op == "":
		return "The failure is there before the first change by the process."
	}
	m := c.moments[c.harm-1]
	switch {
	case len(c.lost) == 0:
		return fmt.Sprintf("The engine does not recover from the files as they are after %v.", m)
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
func (c cause) ownWrite(p memfs.Part) bool {
	if c.write >= 0 || c.harm == 0 || p.Op != vfs.WriteAt {
		return false
	}
	call := c.moments[c.harm-1].call
	then, pending := c.moments[c.harm].state.Part(p.Seq)
	return pending && filepath.Clean(call.Name) == then.Name && slices.Contains([]Op{Write, Allocate, Clear, Truncate}, call.Op)
}

// loss says what the power loss took, and which call had made it.
func (c cause) loss(p memfs.Part) string {
	first := slices.IndexFunc(c.moments, func(m moment) bool { return m.state.Pending(p) })
	origin, name := c.moments[max(first-1, 0)], filepath.ToSlash(p.Name)
	state := c.moments[c.cut].state
	size, short := state.EndsWithin(p, c.picks)
	switch {
	case short:
		return fmt.Sprintf("Torn, and cut off after %d bytes: the content of %s, from %v on.", size, name, origin)
	case p.Op == vfs.WriteAt && p.Differs(c.picks, state.Oldest()):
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

// missingCall names the later call that ends a failure without a loss.
func (c cause) missingCall() string {
	switch {
	case c.cure == 0:
		return "No later call helps."
	case c.write >= 0:
		return fmt.Sprintf("Missing: a wait for %v, and for its sync.", c.moments[c.cure-1])
	}
	return fmt.Sprintf("Missing: %v, which comes later.", c.moments[c.cure-1])
}

// missingSync names the sync that p lacks, and says whether it failed, came late or never came.
func (c cause) missingSync(p memfs.Part) string {
	sync, what := syncOf(p), "file"
	if sync.Op == SyncDir {
		what = "directory"
	}
	missing := fmt.Sprintf("Missing: a sync of the %s %q.", what, filepath.ToSlash(sync.Name))
	if c.syncFailed(p) {
		return fmt.Sprintf("%s The engine went on after %v had failed.", missing, c.moments[c.trouble.moment-1])
	}
	for i := c.cut; i < c.last(); i++ {
		if m := c.moments[i]; m.call.Op == sync.Op && m.state.Pending(p) && !c.moments[i+1].state.Pending(p) {
			return fmt.Sprintf("%s It comes too late: %v.", missing, m)
		}
	}
	return missing + " None follows."
}

// syncFailed reports whether the trouble has failed a sync that would have made p durable.
func (c cause) syncFailed(p memfs.Part) bool {
	t := c.trouble
	if t == nil || t.Mishap != failedCall || !t.hit() || t.moment > c.cut {
		return false
	}
	then, pending := c.moments[t.moment].state.Part(p.Seq)
	return pending && syncOf(then) == Call{Op: t.call.Op, Name: filepath.Clean(t.call.Name)}
}

// syncOf returns the call that makes p durable.
func syncOf(p memfs.Part) Call {
	if p.Op == vfs.WriteAt {
		return Call{Op: Sync, Name: p.Name}
	}
	return Call{Op: SyncDir, Name: filepath.Dir(p.Name)}
}
