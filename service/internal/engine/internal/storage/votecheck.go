package storage

import (
	"bytes"
	"fmt"
	"slices"
	"time"
)

// This file finds damage to a [voteFile].

// minScrubPause keeps the replicas of one file from each reading all of it.
const minScrubPause = 10 * time.Second

// ScrubVotes writes the vote file of an open replica again if it is damaged or gone. The member has all its states in memory.
func (p Location) ScrubVotes(d *Dir) error {
	f, _ := d.votesOf(p.logID, p.copy.Partition)
	f.saving.Lock()
	defer f.saving.Unlock()
	if time.Since(f.scrubbedAt) < minScrubPause {
		return nil
	}
	f.scrubbedAt = time.Now()
	data, err := d.Read(f.path())
	if _, sound := f.decodeBoth(data); sound == 2 {
		return nil
	}
	d.Logger.Warn("the votes of empty partitions are damaged or unreadable; writing them again", "path", f.path(), "error", err)
	f.exists = false
	return f.save()
}

// decodeBoth returns the states in a file, and how many of its two halves are sound.
func (f *voteFile) decodeBoth(data []byte) (states map[int][]byte, sound int) {
	first, second := data[:len(data)/2], data[len(data)/2:]
	states, ok := f.decode(first)
	if !ok {
		states, ok = f.decode(second)
	}
	switch {
	case !ok:
		return states, 0
	case !bytes.Equal(first, second):
		return states, 1
	}
	return states, 2
}

// VotesFlaw returns the damage that concerns a replica in a log of so many partitions, or nil.
// The first replica in a vote file stands for all of it.
func (p Location) VotesFlaw(d *Dir, partitions int) *FilelessFlaw {
	if !p.mayBeFileless() {
		return nil
	}
	f, place := d.votesOf(p.logID, p.copy.Partition)
	places, err := f.places()
	switch {
	case err != nil:
	case f.sound == 1 && len(places) > 0 && place == slices.Min(places):
		return oneDamagedCopy(f.path())
	case f.sound == 0 && partitions > MostMadeAtOnce && d.LacksFiles(p):
		return &FilelessFlaw{
			StopsPartition: true,
			Problem: fmt.Sprintf("%s has no files in %s, and %s, for the votes of empty partitions, is missing or damaged",
				p.Name, p.Dir, f.path()),
		}
	}
	return nil
}
