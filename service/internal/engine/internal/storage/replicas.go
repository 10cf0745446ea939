package storage

import (
	"errors"
	"slices"
	"strconv"
	"strings"

	"github.com/tidemark/tidemark/adapter/etcdraft"
	"github.com/tidemark/tidemark/service/internal/engine/raft"
)

// This file finds a replica of a member: in its directory, or in a [voteFile].

// A filelessWatcher is a simulated disk that may want fileless replicas in narrow logs too.
type filelessWatcher interface {
	WantsFileless() bool
}

// IsWorthFileless reports whether n new partitions of a log should begin without files.
func (d *Dir) IsWorthFileless(n int) bool {
	w, isWatched := d.disk.Files.(filelessWatcher)
	isWanted := n > MostMadeAtOnce || isWatched && w.WantsFileless()
	return isWanted && d.journal != nil // it needs a disk, and the lock of the journal
}

// openReplica opens a raft group with or without files.
func (d *Dir) openReplica(loop *raft.Loop, c raft.Config, o GroupOptions, options etcdraft.Options) (*raft.Group, error) {
	state, err := o.At.filelessState(d)
	if err != nil {
		return nil, err
	}
	if state == nil && !o.Fileless {
		return d.openWithFiles(loop, c, o, options)
	}
	names, err := d.List(o.At.Dir)
	if err != nil {
		return nil, err
	}
	if state == nil && len(names) > 0 {
		return d.openWithFiles(loop, c, o, options)
	}
	options.Log.MustExist = false
	options.Adopt = nil
	return loop.OpenFileless(c, o.At.WALDir, options, raft.Fileless{
		State: state,
		Begun: len(names) > 0,
		Save:  func(state []byte) error { return o.At.saveFilelessState(d, state) },
		Prepare: func() error {
			if err := d.Space.mayMakeFiles(); err != nil {
				return err
			}
			return d.disk.Files.MkdirAll(o.At.WALDir, dirPerm)
		},
		Made:  o.Made,
		Turns: d.creations,
		Lobby: d.lobby,
	})
}

func (d *Dir) openWithFiles(loop *raft.Loop, c raft.Config, o GroupOptions, options etcdraft.Options) (*raft.Group, error) {
	if !o.MustExist {
		if err := d.disk.Files.MkdirAll(o.At.WALDir, dirPerm); err != nil {
			return nil, err
		}
	}
	return loop.Open(c, o.At.WALDir, options)
}

func (p Location) mayBeFileless() bool { return p.logID != 0 && p.copy.Generation == 0 }

// filelessState returns the state that a vote file has for a replica, or nil.
func (p Location) filelessState(d *Dir) ([]byte, error) {
	if !p.mayBeFileless() {
		return nil, nil
	}
	f, place := d.votesOf(p.logID, p.copy.Partition)
	return f.get(place)
}

func (p Location) saveFilelessState(d *Dir, state []byte) error {
	f, place := d.votesOf(p.logID, p.copy.Partition)
	return f.put(place, state)
}

func (p Location) dropFilelessState(d *Dir) error {
	if !p.mayBeFileless() {
		return nil
	}
	return p.saveFilelessState(d, nil)
}

// IsFilelessReplica reports whether a vote file has a replica, and its directory has nothing newer.
func (p Location) IsFilelessReplica(d *Dir) (bool, error) {
	state, err := p.filelessState(d)
	if state == nil || d.isBlank(p) {
		return state != nil, err
	}
	log, err := d.ReadLog(p.WALDir)
	if err != nil {
		return false, err
	}
	defer log.Close()
	return len(log.Meta()) == 0 && log.LastLSN() == 0, nil
}

// Replicas is Copies, with the fileless replicas too.
func (d *Dir) Replicas(logID uint64) (copies []Copy, others []string, err error) {
	copies, names, err := d.Copies(logID)
	for _, name := range names {
		number, hasPrefix := strings.CutPrefix(name, votesPrefix)
		first, malformed := strconv.ParseUint(number, 10, 16)
		if !hasPrefix || malformed != nil || first%votesPerFile != 0 {
			others = append(others, name)
			continue
		}
		f, _ := d.votesOf(logID, int(first))
		places, readErr := f.places()
		for _, place := range places {
			copies = append(copies, Copy{Partition: int(first) + place})
		}
		err = errors.Join(err, readErr)
	}
	slices.SortFunc(copies, Copy.compare)
	return slices.Compact(copies), others, err
}

// RemoveReplica removes the entries and votes of a closed replica. Its mark stays.
func (p Location) RemoveReplica(d *Dir) error {
	if err := p.dropFilelessState(d); err != nil {
		return err
	}
	return d.RemoveAtOnce(p.Dir)
}
