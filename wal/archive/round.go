package archive

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/internal/inner"
)

// This file has the round: one try of an upload. It looks at the log once, and stores what is new as
// pieces. join.go plans it, cut.go makes its pieces, and writer.go stores them.

// claimEvery is how often a writer with nothing to upload checks that it still can.
const claimEvery = time.Minute

// claimLoop renews the claim between rounds that are far apart, or that fail before they write HEAD.
func (a *Archiver) claimLoop() {
	for pause := claimEvery; sleep(a.running, pause) == nil; {
		pause = longestPause
		_ = a.do(a.running, func(ctx context.Context) (again bool, err error) { // the next round reports the error
			w := &a.writer
			if !w.claimed {
				return false, nil
			}
			again, err = a.own(ctx)
			if err == nil {
				err = w.renew(ctx)
			}
			if err == nil {
				pause = claimEvery - time.Since(w.wrote)
			}
			return again, err
		})
	}
}

// own returns nil if the archive is this writer's, as far as it knows. Uploads may fail meanwhile: a full
// store needs retention most. Requires writing.
func (a *Archiver) own(ctx context.Context) (again bool, err error) {
	w := &a.writer
	if w.claimed && !w.fresh {
		if err := w.read(ctx); err != nil {
			return false, err
		}
	}
	if !w.claimed {
		again, err = a.round(ctx, false)
		if !w.claimed || stops(err) {
			return again, cmp.Or(err, errBusy)
		}
		return a.own(ctx)
	}
	return false, nil
}

// asOwner calls f while it holds writing, if the archive is this writer's.
func (a *Archiver) asOwner(ctx context.Context, f func(context.Context) error) error {
	return a.do(ctx, func(ctx context.Context) (bool, error) {
		if again, err := a.own(ctx); err != nil {
			return again, err
		}
		return false, f(ctx)
	})
}

// round uploads what the log has now. again says that the error is only due to a change of the log.
func (a *Archiver) round(ctx context.Context, flush bool) (again bool, err error) {
	began, w := time.Now(), &a.writer
	defer func() { a.noteRefusal(err) }()
	err = a.look(ctx)
	if err != nil {
		return false, err
	}
	img, err := a.log.Image(flush)
	defer func() { again = err != nil && a.log.Changed(&img, err) }()
	if err != nil {
		return false, err
	}
	c := cutter{Archiver: a, img: &img, at: time.Now()}
	p, err := a.plan(ctx, &img)
	if err != nil {
		return false, err
	}
	ready, err := p.durable(&img)
	if err == nil && len(p.parts) > 0 {
		err = a.log.Sync(&img)
	}
	if err == nil && (!w.fresh || len(p.parts) == 0 && (flush || time.Since(w.wrote) >= claimEvery)) {
		a.warnOfTakeover()
		err = a.claim(ctx, img.Front.Log.String())
	}
	if err != nil || !ready {
		return false, err
	}
	if p.cause == "" {
		a.reached(&img)
	}
	a.announce(p)
	if err = c.run(ctx, p); err == nil && !w.tip.Partial {
		a.progress.caughtUp(began)
	}
	return false, cmp.Or(err, w.markErr)
}

// look begins a round. It reads the archive and the log's directory, as far as these may have changed.
func (a *Archiver) look(ctx context.Context) (err error) {
	w := &a.writer
	a.storeMark()
	if w.closing.Load() { // the last claim raises the version of the mark, which a fenced writer must not do
		w.fresh = false
	}
	if !w.fresh {
		err = w.read(ctx)
	}
	if err != nil || w.fresh && w.inside {
		return err
	}
	site, err := readSite(a.log, w.host)
	if err != nil {
		return err
	}
	w.site = site
	return a.checkStore()
}

// warnOfTakeover comes before a claim, whose put may succeed although it returns an error.
func (a *Archiver) warnOfTakeover() {
	w := &a.writer
	if w.claimed || w.claimant.left(w.head) <= 0 || w.hasSameLog() || w.succeedsDead() || w.head.Writer == w.ousted {
		return
	}
	w.ousted = w.head.Writer
	a.opts.Logger.Warn("archive: this log takes over from a writer that may still run, and stops it. "+
		"If this log is only a copy, stop it, run \"walctl archive -end\" on it, give it another archive, and restart the archiver of the original",
		"writer", w.head.Writer, "its_last_piece", w.head.Last)
}

// reached notes that the tip is a part of img, and lets the log drop the segments before it.
func (a *Archiver) reached(img *inner.Image) {
	a.writer.joined = true
	a.log.ForgetExcess()
	a.progress.reached(a.writer.tip, img.Epoch)
	end := a.writer.tip.End
	if !a.writer.closing.Load() { // the mark would change with each upload
		end.Length = 0
	}
	err := a.log.Release(a.writer.head.ID, end.ID, end.Length)
	a.storeMark()
	if err != nil && !errors.Is(err, wal.ErrClosed) {
		a.opts.Logger.Warn("archive: the log could not drop the segments that it has kept for the archive", "err", err)
	}
}

// announce reports what is unusual about p.
func (a *Archiver) announce(p plan) {
	tip, logger := a.writer.tip, a.opts.Logger
	switch {
	case len(p.parts) > 0 && (p.cause == CauseGap || p.cause == CauseStart && a.log.Exceeded()):
		if a.progress.lost(tip.N) {
			logger.Error("archive: the log has dropped segments that the archive lacks; the archive goes on after this gap",
				"archived", tip.End.Last, "next", p.parts[0].First.Base)
		}
	case p.cause == CauseStart:
		logger.Info("archive: the store is empty; a new archive begins")
	case p.cause == CauseTimeline:
		logger.Warn("archive: a new timeline begins", "timeline", p.from.Timeline)
	}
	if ahead := time.Until(tip.Time); ahead > clockSlack && a.progress.warnOfClock() {
		logger.Warn("archive: the newest point is from the future; the clock is wrong, or was then", "time", tip.Time)
	}
}

// noteOutcome notes the error of a round, which may be nil.
func (a *Archiver) noteOutcome(err error) {
	switch isNew := a.progress.failed(err); {
	case isNew && err != nil:
		a.opts.Logger.Error("archive: the upload has failed, and is tried again", "err", err)
	case isNew:
		a.opts.Logger.Info("archive: uploads work again")
	}
	if a.log.Exceeded() && a.progress.warnOfLoss() {
		a.opts.Logger.Error("archive: the log has dropped segments that the archive may lack, since they exceed MaxHeld")
	}
}
