// Package logmap collects the data that package picture draws. It verifies the log, and then reads it once more for
// the groups. The verdict, the damage and the torn tail are those of the verification.
package logmap

import (
	"cmp"
	"context"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/tidemark/tidemark/cmd/walctl/internal/census"
	"github.com/tidemark/tidemark/cmd/walctl/internal/content"
	"github.com/tidemark/tidemark/cmd/walctl/internal/logdir"
	"github.com/tidemark/tidemark/cmd/walctl/internal/picture"
	"github.com/tidemark/tidemark/cmd/walctl/internal/progress"
	"github.com/tidemark/tidemark/cmd/walctl/internal/verify"
	"github.com/tidemark/tidemark/segment"
)

// mapper puts the files of a survey and the results of a verification into one picture.
type mapper struct {
	ctx      context.Context
	survey   *logdir.Survey
	verified *verify.Result
	rescued  *rescued
	damaged  bool // durable data is damaged or missing

	log     *picture.Log
	sizes   picture.Histogram // of the records
	records picture.Histogram // of the groups

	// The place in the log.
	bar     *progress.Bar
	done    int64       // bytes of the segments that were read
	next    segment.LSN // of the first record in the next segment; 0: not known
	scanner segment.Scanner
	covered int64         // end of the last group whose header verified, in the current segment
	loose   picture.Group // records after a damaged header
}

// Read returns the picture of a log. Damage is in the result. The errors are those of [verify.Run].
func Read(ctx context.Context, log content.Log, show progress.Display) (*picture.Log, error) {
	drawn := &picture.Log{Dir: log.Path, Time: time.Now().UTC(), Segments: []picture.Segment{}, Findings: []picture.Finding{}}
	survey, err := log.Examine()
	if err != nil {
		return nil, err
	}
	renamed := survey.FindRenamed()
	rescued := newRescued(drawn, survey.Segments, renamed)
	verified, err := verify.Run(ctx, log, verify.Options{Progress: show, Visit: rescued.take})
	if err != nil {
		return nil, err
	}
	if !verified.IsDamaged() { // then a writer may have made segments meanwhile
		survey, err = log.Examine()
		if err != nil {
			return nil, err
		}
	}
	m := &mapper{ctx: ctx, survey: survey, verified: verified, rescued: rescued, damaged: verified.IsDamaged(),
		log: drawn, sizes: rescued.sizes}
	m.addFacts()
	if err := m.addSegments(show); err != nil {
		return nil, err
	}
	m.conclude(log)
	return drawn, nil
}

// addFacts adds what is known of the log as a whole, and the damage that repair can put right.
func (m *mapper) addFacts() {
	l := m.log
	l.ID = m.survey.LogID()
	l.First = uint64(m.survey.First)
	if plan := m.survey.Plan; plan != nil {
		r := plan.Report
		l.First = uint64(r.First)
		l.Last = uint64(r.Last)
		l.Durable = uint64(r.Durable)
	}
	for _, r := range m.verified.Repairs {
		f := picture.Finding{Kind: picture.KindRepairable, File: filepath.Base(r.Path), Offset: r.Offset, Why: r.Damage +
			"; \"walctl repair\" would " + r.Action}
		if r.Offset < segment.HeaderSize {
			f.End = segment.HeaderSize
		}
		l.Find(f)
	}
}

// conclude completes the data once all segments are read.
func (m *mapper) conclude(log content.Log) {
	l := m.log
	if m.damaged {
		m.concludeDamage()
	}
	slices.SortStableFunc(l.Findings, func(a, b picture.Finding) int { // FRONT comes after the segments
		return cmp.Or(cmp.Compare(a.File, b.File), cmp.Compare(a.Offset, b.Offset))
	})
	l.RecordSizes = m.sizes.Bars()
	l.GroupRecords = m.records.Bars()
	verdict, why := m.verified.Verdict()
	l.Judge(picture.State(verdict))
	if m.verified.Set != nil {
		set, list := census.DescribeSet(log, census.Holders(census.MostListed))
		l.Set = &set
		l.Streams = list
	}
	if l.State == picture.Corrupt && (m.verified.Set != nil || m.verified.OwnerErr != nil) {
		l.Verdict = strings.ToUpper(why[:1]) + why[1:] + "."
	}
}
