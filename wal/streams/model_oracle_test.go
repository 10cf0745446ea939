package streams_test

import (
	"errors"
	"fmt"
	"io/fs"
	"math"
	"slices"

	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/streams"
)

// This file says which pictures a set may show at which time. It knows only the calls, and what
// they have returned.

// tick is the time in a history. It advances when a call begins and when it returns.
type tick = int64

const notYet tick = math.MaxInt64

// call is a request with its outcome.
type call struct {
	request
	pending streams.Pending
	refused bool // it has returned err without a Pending

	err     error
	began   tick
	ended   tick // the call, or its Wait, has returned err
	written tick // from then on, the end of the process must not lose it
	durable tick // from then on, a power loss must not
}

func (c *call) isAbsent() bool { return c.err != nil && !errors.Is(c.err, wal.ErrUnknownOutcome) }

// breaksARule reports whether err is about the state of a stream, and not about the disk.
func breaksARule(err error) bool {
	return slices.ContainsFunc([]error{wal.ErrConflict, wal.ErrTruncated, wal.ErrNotFound, streams.ErrDeleted, fs.ErrExist},
		func(rule error) bool { return errors.Is(err, rule) }) && !errors.Is(err, wal.ErrFailed) && !errors.Is(err, wal.ErrNotReady)
}

// version is a picture that the calls up to some call may have made.
type version struct {
	picture
	from    tick // its last call has begun
	refuted tick // one of its calls has returned an error that is certain
	written tick // a call that it lacks is written
	durable tick // a call that it lacks is durable
}

// versions are all the versions of a history.
type versions []*version

// versionsOf returns what the calls may have made of start. All calls have ended. A version has the
// calls that have succeeded up to some point, in their order, and each of them whole.
func versionsOf(start picture, opened tick, calls []*call) (versions, error) {
	all := versions{{start, opened, notYet, notYet, notYet}}
	tips := slices.Clone(all) // the versions that the next call may have met
	for _, c := range calls {
		tips = slices.DeleteFunc(tips, func(v *version) bool { return v.refuted < c.began })
		var made versions
		for _, v := range tips {
			if p := v.after(c.edits); p != nil && (c.err != nil || v.refuted == notYet) {
				made = append(made, &version{p, c.began, v.refuted, notYet, notYet})
			}
		}
		switch {
		case c.err == nil && len(made) == 0:
			return nil, fmt.Errorf("the call at %d has succeeded, and does not fit %v", c.began, tips[0].picture)
		case c.err == nil:
			for _, v := range all {
				v.written, v.durable = min(v.written, c.written), min(v.durable, c.durable)
			}
			all, tips = append(all, made...), made
		case breaksARule(c.err):
			// A handle is deleted for good, even if a stream with its name is on its way.
			if len(made) == len(tips) && !errors.Is(c.err, streams.ErrDeleted) {
				return nil, fmt.Errorf("the call at %d was refused, and fits %v", c.began, tips[0].picture)
			}
		case !c.refused:
			for _, v := range made {
				if c.isAbsent() {
					v.refuted = min(v.refuted, c.ended)
				}
			}
			all, tips = append(all, made...), append(tips, made...)
		}
	}
	return all, nil
}

// survivor says which calls a picture must have.
type survivor func(*version) tick

func ofPowerLoss(v *version) tick { return v.durable }
func ofKill(v *version) tick      { return v.written }

// at returns the pictures that are right at that time.
func (all versions) at(now tick, outdated survivor) (right []picture) {
	for _, v := range all {
		if v.from <= now && now < min(v.refuted, outdated(v)) {
			right = append(right, v.picture)
		}
	}
	return right
}

// isOneOf returns an error unless p is one of the right pictures.
func (p picture) isOneOf(right []picture) error {
	if slices.ContainsFunc(right, p.equal) {
		return nil
	}
	text := fmt.Sprint("the model allows other streams\n got ", p)
	for _, want := range right {
		text += fmt.Sprint("\nwant ", want)
	}
	return errors.New(text)
}

// assurance is a success that suggests that no earlier append to a stream is lost.
type assurance struct {
	at   tick
	name string // "": all streams
}

// silentLoss returns an error if an append was lost, and an assurance has come before any warning.
// A warning is an error of Wait or Sync.
func silentLoss(calls []*call, assurances []assurance, warnings []tick) error {
	for _, c := range calls {
		if !c.isAsync() || c.refused || !c.isAbsent() {
			continue
		}
		warned := notYet
		if i, _ := slices.BinarySearch(warnings, c.began); i < len(warnings) {
			warned = warnings[i]
		}
		for _, a := range assurances {
			// If the call that creates a stream is lost, a stream with that name is another one.
			appends := func(e edit) bool { return len(e.records) > 0 && (a.name == "" || a.name == e.name && e.create == 0) }
			if c.began < a.at && a.at < warned && slices.ContainsFunc(c.edits, appends) {
				return fmt.Errorf("the call at %d was lost, and the call at %d has succeeded without a word of that", c.began, a.at)
			}
		}
	}
	return nil
}
