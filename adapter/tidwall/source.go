package wal

import (
	"bytes"
	"encoding/base64"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/tidemark/tidemark/wal/files"
	"github.com/tidemark/tidemark/wal/tidwallkit"
)

// This file reads the directories of tidwall/wal.
//
// The name of a segment is the index of its first entry, in 20 digits. A truncation writes the rest
// of one segment to a new file with the suffix .START or .END. It then removes the segments that
// the file replaces, and at last the suffix.
const (
	nameDigits  = 20
	startSuffix = ".START"
	endSuffix   = ".END"
)

// sourceFile is a segment of tidwall/wal.
type sourceFile struct {
	path   string
	suffix string
	first  uint64 // index
	size   int64  // bytes
	perm   fs.FileMode
}

// parseName returns the parts of a segment's name. For another file, ok is false.
func parseName(e fs.DirEntry) (first uint64, suffix string, ok bool) {
	if e.IsDir() || len(e.Name()) < nameDigits || tidwallkit.IsGuard(e.Name()) && e.Name()[nameDigits:] == endSuffix {
		return 0, "", false
	}
	first, err := strconv.ParseUint(e.Name()[:nameDigits], 10, 64)
	suffix = e.Name()[nameDigits:]
	return first, suffix, err == nil && first > 0 && (suffix == "" || suffix == startSuffix || suffix == endSuffix)
}

// hasSegments reports whether dir has files of tidwall/wal.
func hasSegments(on files.FS, dir string) bool {
	entries, _ := on.ReadDir(filepath.Clean(dir)) // Tidemark reports a directory that cannot be read
	return slices.ContainsFunc(entries, func(e fs.DirEntry) bool {
		_, _, ok := parseName(e)
		return ok
	})
}

// listSource returns the segments that tidwall/wal would keep at its next Open, oldest first.
func listSource(on files.FS, dir string) ([]sourceFile, error) {
	entries, err := on.ReadDir(dir)
	if err != nil {
		return nil, err
	}
	var list []sourceFile
	for _, e := range entries {
		if first, suffix, ok := parseName(e); ok {
			path := filepath.Join(dir, e.Name())
			info, err := on.Stat(path)
			if err != nil {
				return nil, err
			}
			list = append(list, sourceFile{path, suffix, first, info.Size(), info.Mode().Perm()})
		}
	}
	if len(list) == 0 {
		return nil, fmt.Errorf("%s has no files of tidwall/wal: %w", dir, fs.ErrNotExist)
	}
	return afterTruncation(list)
}

// afterTruncation returns list without the segments that an interrupted truncation has dropped.
func afterTruncation(list []sourceFile) ([]sourceFile, error) {
	start, end := -1, slices.IndexFunc(list, func(f sourceFile) bool { return f.suffix == endSuffix })
	for i, f := range list {
		if f.suffix == startSuffix {
			start = i
		}
	}
	switch {
	case start >= 0 && end >= 0:
		return nil, fmt.Errorf("%w: %s and %s both exist, want one truncation at most", ErrCorrupt, list[start].path, list[end].path)
	case start >= 0:
		return list[start:], nil
	case end > 0 && list[end-1].first == list[end].first:
		return append(list[:end-1], list[end]), nil
	case end >= 0:
		return list[:end+1], nil
	}
	return list, nil
}

// errCut says that the bytes may be the start of an entry.
var errCut = errors.New("the file ends inside the entry")

// decode returns the data of the entry at the start of buf, and the bytes that the entry takes
// there.
func (f LogFormat) decode(buf []byte, index uint64) (data []byte, size int, err error) {
	if f == JSON {
		return decodeJSON(buf, index)
	}
	length, n := binary.Uvarint(buf)
	switch {
	case length == '{' && bytes.HasPrefix(buf, jsonHead(index)):
		return nil, 0, errors.New("it has the format JSON, want Binary: name the format of this log")
	case n < 0 || length > maxSize:
		return nil, 0, errors.New("its size is above 1 GiB")
	case n == 0 || int(length) > len(buf)-n:
		return nil, 0, errCut
	}
	return buf[n:][:length], n + int(length), nil
}

func jsonHead(index uint64) []byte { return fmt.Appendf(nil, `{"index":"%d","data":`, index) }

// decodeJSON decodes a line such as {"index":"7","data":"+text"} or {"index":"7","data":"$base64"}.
func decodeJSON(buf []byte, index uint64) (data []byte, size int, err error) {
	head := jsonHead(index)
	line, _, whole := bytes.Cut(buf, []byte("\n"))
	quoted, hasHead := bytes.CutPrefix(line, head)
	if !whole && (hasHead || bytes.HasPrefix(head, bytes.TrimRight(line, "\x00"))) { // a power loss may leave zeros
		return nil, 0, errCut
	}
	if !hasHead {
		return nil, 0, fmt.Errorf("it begins with %.40q, want the JSON %s", line, head)
	}
	var text string
	quoted, closed := bytes.CutSuffix(quoted, []byte("}"))
	if !closed || !utf8.Valid(quoted) || json.Unmarshal(quoted, &text) != nil {
		return nil, 0, errors.New("its data is not a string of JSON")
	}
	switch {
	case strings.HasPrefix(text, "+"):
		data = []byte(text[1:])
	case strings.HasPrefix(text, "$"):
		data, err = base64.URLEncoding.DecodeString(text[1:])
	default:
		err = fmt.Errorf("its data begins with %.1q, want + or $", text)
	}
	return data, len(line) + 1, err
}

// source is a log of tidwall/wal.
type source struct {
	on     files.FS
	format LogFormat
	files  []sourceFile // at least one
}

// walk calls visit for each entry in order, and progress after each file with the bytes of the
// files.
func (s *source) walk(visit func(index uint64, data []byte) error, progress func(done, total int64)) (Imported, error) {
	var done, total int64
	for _, f := range s.files {
		total += f.size
	}
	found := Imported{First: s.files[0].first, Last: s.files[0].first - 1}
	for _, f := range s.files {
		if f.first != found.Last+1 {
			return found, fmt.Errorf("%w: %s begins with entry %d, want %d: the file before it is damaged or missing",
				ErrCorrupt, f.path, f.first, found.Last+1)
		}
		if err := s.walkFile(f, &found, visit); err != nil {
			return found, err
		}
		done += f.size
		progress(done, total)
	}
	return found, nil
}

func (s *source) walkFile(f sourceFile, found *Imported, visit func(index uint64, data []byte) error) error {
	buf, err := s.on.ReadFile(f.path)
	if err != nil {
		return err
	}
	mayBeTorn := f == s.files[len(s.files)-1] && f.suffix == "" // tidwall/wal has synced all other files
	for off := 0; off < len(buf); {
		data, size, err := s.format.decode(buf[off:], found.Last+1)
		if err == errCut && mayBeTorn {
			found.Torn = TornTail{Path: f.path, Offset: int64(off), Size: int64(len(buf) - off)}
			return nil
		}
		if err != nil {
			return fmt.Errorf("%w: %s: entry %d at offset %d: %v", ErrCorrupt, f.path, found.Last+1, off, err)
		}
		off += size
		found.Last++
		if found.EmptyAtEnd++; len(data) > 0 {
			found.EmptyAtEnd = 0
		}
		if err := visit(found.Last, data); err != nil {
			return err
		}
	}
	return nil
}
