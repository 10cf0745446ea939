// Package viewer keeps a read-only log up to date with its directory, which another process may be
// writing. It changes nothing in the directory.
//
// The log calls a [Viewer] when it is used. There are two ways to update the log:
//
//   - A look reads only the new bytes. It follows the writer: it continues the scan where the last
//     look stopped, goes on in the next segment, and takes the first LSN from FRONT.
//   - An examination reads the directory as Open does. It is for everything else: a truncation at
//     the back, another log in the same place, a restored copy, or bytes after the last group that
//     do not verify.
package viewer

import (
	"cmp"
	"context"
	"fmt"
	"io/fs"
	"log/slog"
	"sync"
	"time"

	"github.com/tidemark/tidemark/internal/detach"
	"github.com/tidemark/tidemark/internal/format/codec"
	"github.com/tidemark/tidemark/recovery"
	"github.com/tidemark/tidemark/segment"
	"github.com/tidemark/tidemark/wal/internal/chain"
)

const (
	// LookEvery is the shortest time between two looks of Refresh.
	LookEvery = time.Millisecond

	// Patience is how long the log may be unreadable before readers get an error. To replace the
	// directory by another takes far less.
	Patience = time.Second

	// ExamineEvery is the time until the next examination if bytes after the last group do not
	// verify. It doubles with each examination, up to examineMost.
	ExamineEvery = 100 * time.Millisecond
	examineMost  = time.Minute

	// refusedFor limits examinations of a damaged log to a twentieth of the time. After one that
	// took a time t, looks return its error for refusedFor*t. Readers can read older records
	// meanwhile.
	refusedFor = 20
)

// Viewer is safe for concurrent use.
type Viewer struct {
	// Set by New, then read-only.
	mode   recovery.Mode // the caller's
	chain  *chain.Chain  // changed under mu
	codec  *codec.Codec  // may be nil
	logger *slog.Logger

	detached detach.Group // of Until

	mu   sync.Mutex
	cfg  recovery.Config    // of the next examination
	saw  dirState           // the directory at the last look
	log  segment.LogID      // of the log that is shown
	last uint64             // id of its last segment; 0: it has none
	tail *recovery.LiveTail // its last segment; nil: it has none

	// undecoded says that tail has a meta which the codec refuses. Readers see nothing from that meta
	// on, until an examination succeeds.
	undecoded bool

	// ended says that the log is a checkpoint. It changes only with its FRONT, although the files of
	// the next checkpoint may be there already.
	ended bool

	// If bytes after the last group do not verify, they may be damaged, or the writer may be
	// writing them, or may have died. Only an examination can tell.
	examineEvery time.Duration // between two examinations; 0: all bytes verify
	examineAt    time.Time     // when the next examination is due
	stuck        time.Time     // while the file has this modification time, its bytes do not verify; zero: read them

	still standstill

	refused error // damage that the last examination found; it counts until examineAt
	endedBy error // in mode PointInTime: the damage at which the log ends

	hidden     error     // a bad sector may hide the end of the log; nil: none does
	restsUntil time.Time // an examination has met a bad sector, and the next one waits until then

	badSince time.Time // when the log became unreadable, or ended at damage; zero: neither
	lost     error     // why, if that has lasted for Patience
}

// New examines the directory that cfg names, and shows the log in ch.
func New(cfg recovery.Config, ch *chain.Chain, c *codec.Codec, logger *slog.Logger) (*Viewer, *recovery.Plan, error) {
	cfg.Live = true
	v := &Viewer{mode: cfg.Mode, chain: ch, codec: c, logger: logger, cfg: cfg}
	now, _ := v.readDir() // Examine returns the same error
	plan, err := recovery.Examine(cfg)
	if err != nil {
		return nil, nil, err
	}
	meta, err := v.admit(plan)
	if err != nil {
		return nil, nil, err
	}
	v.cfg.ExpectLSN = 0 // later the log may be truncated below it
	v.note(now, plan)
	v.standAt(plan)
	ch.Show(ch.NewSegments(plan.Chain), plan, meta)
	return v, plan, nil
}

// admit returns the meta of the log of plan. It returns an error if that log is damaged, if the codec
// does not fit it, or if there is no log.
func (v *Viewer) admit(plan *recovery.Plan) (*codec.Meta, error) {
	if err := plan.Refusal(); err != nil {
		return nil, err
	}
	if !plan.Exists {
		return nil, fmt.Errorf("no log in %s: %w", v.cfg.Dir, fs.ErrNotExist)
	}
	return v.codec.Admit(plan)
}

// Refresh is Look. If the last look began less than LookEvery ago, it does nothing.
func (v *Viewer) Refresh() error { return v.look(LookEvery) }

// Look updates the chain. An error says that the directory is damaged, or that the writer was
// changing it. The chain may then have a part of the news.
func (v *Viewer) Look() error { return v.look(0) }

// Until calls work, which may look at the directory. It returns the error of ctx if that ends first. work then goes on.
func (v *Viewer) Until(ctx context.Context, work func() error) error { return v.detached.Do(ctx, work) }

// LookPatiently is Look. After an error it tries again until Patience has passed.
func (v *Viewer) LookPatiently() error {
	err := v.Look()
	for began := time.Now(); err != nil && v.Failure() == nil && time.Since(began) < Patience; {
		time.Sleep(LookEvery)
		err = v.Look()
	}
	return err
}

// Visit is Look. Then it calls f, while the chain does not change. proved is how many bytes of the
// last segment are known to be durable. If all its frames are, the marks after them count too.
func (v *Viewer) Visit(f func(proved int64)) error {
	if err := v.LookPatiently(); err != nil {
		return err
	}
	v.mu.Lock()
	defer v.mu.Unlock()
	switch t := v.tail; {
	case t == nil:
		f(0)
	case v.ended || t.Proved >= t.EndFrame:
		f(t.End)
	default:
		f(t.Proved)
	}
	return cmp.Or(v.lost, v.hidden)
}

func (v *Viewer) look(recent time.Duration) error {
	v.mu.Lock()
	defer v.mu.Unlock()
	if v.chain.IsClosed() || time.Since(v.saw.at) < recent {
		return nil
	}
	now, err := v.readDir()
	if err == nil && v.hidden == nil && v.follow(now) {
		v.remember(now)
		if v.refused == nil && v.endedBy == nil {
			v.report(v.checkEnd())
		}
		return nil
	}
	if v.refused != nil && time.Now().Before(v.examineAt) {
		return v.refused
	}
	if time.Now().Before(v.restsUntil) {
		return nil
	}
	err = v.examine(now)
	v.report(cmp.Or(err, v.endedBy, v.checkEnd()))
	return err
}

// examine examines the directory and updates the chain. now was read before.
func (v *Viewer) examine(now dirState) error {
	began := time.Now()
	plan, err := recovery.Examine(v.cfg)
	if err == nil && plan.Refusal() != nil && v.mode == recovery.PointInTime {
		v.cfg.Mode = v.mode // note has set Strict, which refuses the new damage
		plan, err = recovery.Examine(v.cfg)
	}
	if err != nil {
		return err
	}
	meta, err := v.admit(plan)
	if err != nil {
		if plan.Refusal() != nil || plan.Exists {
			v.refused, v.examineAt = err, time.Now().Add(refusedFor*time.Since(began))
		}
		return err
	}
	if len(plan.Report.Unreadable) > 0 {
		v.restsUntil = time.Now().Add(refusedFor * time.Since(began))
	}
	if plan.Hidden != nil && plan.Front.Log == v.log && plan.Report.Last <= v.chain.Last.Load() { // readers keep what they have seen
		v.noteHidden(plan)
		return nil
	}
	end, same := v.continues(plan)
	v.note(now, plan)
	if same {
		v.extend(plan, meta, end)
	} else {
		v.replace(plan, meta)
		v.standAt(plan)
	}
	v.chain.News.Fire()
	return nil
}

// note remembers the results of an examination. s was read before it.
func (v *Viewer) note(s dirState, plan *recovery.Plan) {
	v.log = plan.Front.Log
	v.tail = plan.LiveTail()
	v.last = 0
	v.stuck = time.Time{}
	v.refused = nil
	v.endedBy = nil
	if plan.Last != nil {
		v.last = plan.Last.ID
	}
	v.ended, v.undecoded = plan.Front.Ended, false
	v.noteHidden(plan)
	v.remember(s)
	if found := plan.Report.Corruptions; len(found) == 0 {
		v.cfg.Mode = recovery.Strict // the whole log verifies: next time only its end must be read
	} else {
		v.endedBy = found[0]
	}
	v.examineEvery = min(max(ExamineEvery, 2*v.examineEvery), examineMost)
	v.examineAt = time.Now().Add(v.examineEvery)
}

func (v *Viewer) noteHidden(plan *recovery.Plan) {
	v.hidden = nil
	if plan.Hidden != nil {
		v.hidden = fmt.Errorf("wal: a bad sector may hide the end of the log: %w", plan.Hidden)
	}
}

// report notes err, the result of a look. Failure returns it once it has lasted for Patience.
func (v *Viewer) report(err error) {
	switch {
	case err == nil:
		if v.lost != nil {
			v.logger.Info("wal: the log can be read again", "dir", v.cfg.Dir)
		}
		v.badSince, v.lost = time.Time{}, nil
	case v.badSince.IsZero():
		v.badSince = time.Now()
	case time.Since(v.badSince) >= Patience:
		if v.lost == nil {
			v.logger.Warn("wal: the log cannot be read", "dir", v.cfg.Dir, "err", err)
		}
		v.lost = fmt.Errorf("wal: the log cannot be read: %w", err)
	}
}

// Failure returns the reason if the log could not be read for Patience, or the result of Hidden.
func (v *Viewer) Failure() error {
	v.mu.Lock()
	defer v.mu.Unlock()
	return cmp.Or(v.lost, v.hidden)
}

// Hidden returns the error for a bad sector that may hide later records or a newer meta, or nil.
func (v *Viewer) Hidden() error {
	v.mu.Lock()
	defer v.mu.Unlock()
	return v.hidden
}

// Close closes the chain and its files. It returns once all reads have ended.
func (v *Viewer) Close() error {
	defer v.detached.Wait()
	v.mu.Lock()
	defer v.mu.Unlock()
	v.chain.Close()
	return v.chain.List().Close()
}

// State is the state of a Viewer for tests.
type State struct {
	Settled     bool      // of the directory at the last look: see dirState
	Examination time.Time // when the next one is due, if the end of the log does not verify
	Refused     error     // damage that the last examination found
}

// State is for tests.
func (v *Viewer) State() State {
	v.mu.Lock()
	defer v.mu.Unlock()
	return State{Settled: v.saw.settled, Examination: v.examineAt, Refused: v.refused}
}

// LookedNow makes Refresh do nothing for LookEvery. It is for tests.
func (v *Viewer) LookedNow() {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.saw.at = time.Now()
}

// PutOff sets the time of the next examination if the end of the log does not verify. It is for
// tests.
func (v *Viewer) PutOff(until time.Time) {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.examineAt = until
}
