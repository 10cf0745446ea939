package logdir

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"

	"github.com/tidemark/tidemark/internal/frontfile"
	"github.com/tidemark/tidemark/internal/unfinished"
	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/recovery"
	"github.com/tidemark/tidemark/segment"
)

// Survey is what a directory holds. Damage is in the survey, and is no error.
type Survey struct {
	Dir      Dir
	Segments []*Head // all files, oldest first. They are closed: see [Survey.Open]
	Layout
	Single bool // Dir.Path is the file of one segment

	Front      frontfile.Front // zero with FrontErr
	FrontWhole bool            // both slots verify
	FrontErr   error           // FRONT is missing, damaged or of a newer version

	// Only from [Dir.Examine].
	Plan    *recovery.Plan
	PlanErr error // why there is no plan
}

// Examine is [Dir.Survey], and adds what Open would do with the log.
func (d Dir) Examine() (*Survey, error) {
	s, err := d.Survey()
	if err == nil {
		s.Plan, s.PlanErr = recovery.Examine(d.Config())
	}
	return s, err
}

// Survey reads the beginning of each file, and FRONT. It returns an error if d cannot be read or has no log.
//
// A writer may drop or begin segments meanwhile, which looks like a gap. So a gap counts only if two surveys
// in a row have it.
func (d Dir) Survey() (*Survey, error) {
	var lacked []uint64
	for {
		s, err := d.surveyOnce()
		if err != nil || s.FrontErr != nil || len(s.Lacking) == 0 || slices.Equal(s.Lacking, lacked) {
			return s, err
		}
		lacked = s.Lacking
	}
}

func (d Dir) surveyOnce() (*Survey, error) {
	names, err := d.FS.List(d.Path)
	if err != nil {
		return nil, err
	}
	if err := unfinished.Check(d.FS, d.Path, names); err != nil {
		return nil, err
	}
	s := &Survey{Dir: d}
	for _, name := range names {
		id, ok := segment.ParseName(name)
		if !ok {
			continue
		}
		h, err := readHead(d.FS, filepath.Join(d.Path, name), id)
		if errors.Is(err, fs.ErrNotExist) {
			continue // a writer removed it meanwhile
		}
		if err != nil { // one unreadable file does not hide the others
			h = &Head{File: segment.File{Path: filepath.Join(d.Path, name)}, ID: id, HeaderErr: err}
		}
		s.Segments = append(s.Segments, h)
	}
	s.Front, s.FrontWhole, s.FrontErr = d.ReadFront()
	if errors.Is(s.FrontErr, fs.ErrNotExist) && len(s.Segments) == 0 {
		return nil, d.NoLog()
	}
	if errors.Is(s.FrontErr, segment.ErrCorrupt) && len(s.Segments) == 0 {
		return nil, fmt.Errorf("%s has no segments, and its %s is damaged or belongs to another program: %w",
			d.Path, segment.FrontName, s.FrontErr)
	}
	s.Layout = Arrange(s.Front, s.Segments)
	return s, nil
}

// ReadFront is [frontfile.Read] for the FRONT in d.
func (d Dir) ReadFront() (front frontfile.Front, whole bool, err error) {
	path := filepath.Join(d.Path, segment.FrontName)
	file, err := d.FS.Open(path, vfs.ReadOnly)
	if err != nil {
		return front, false, err
	}
	defer file.Close()
	return frontfile.Read(file, path)
}

// FindRenamed arranges s again, and takes the files with a wrong name for the segments that their headers
// name. It returns those segments.
func (s *Survey) FindRenamed() (renamed []*Head) {
	for i, h := range s.Segments {
		if h.HeaderErr == nil {
			continue
		}
		found, err := readHead(s.Dir.FS, h.Path, anyID)
		if err == nil && found.HeaderErr == nil && found.Header.Log.String() == s.LogID() && !s.hasHeader(found.ID) {
			s.Segments[i] = found
			renamed = append(renamed, found)
		}
	}
	slices.SortStableFunc(s.Segments, func(a, b *Head) int { return cmp.Compare(a.ID, b.ID) })
	s.Layout = Arrange(s.Front, s.Segments)
	return renamed
}

func (s *Survey) hasHeader(id uint64) bool {
	return slices.ContainsFunc(s.Segments, func(h *Head) bool { return h.ID == id && h.HeaderErr == nil })
}

// HasFile reports whether there is a file for segment id, whatever is in it.
func (s *Survey) HasFile(id uint64) bool {
	return slices.ContainsFunc(s.Segments, func(h *Head) bool { return h.ID == id })
}

// LogID returns the id of the log, or "" if it is not known.
func (s *Survey) LogID() string {
	if s.FrontErr == nil {
		return s.Front.Log.String()
	}
	if live := s.Live; len(live) > 0 {
		return live[len(live)-1].Header.Log.String()
	}
	return ""
}

// LiveSize returns the bytes of the files of the log.
func (s *Survey) LiveSize() (n int64) {
	for _, h := range s.Live {
		n += h.Size
	}
	return n
}
