package killtest

import (
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"sort"
	"strings"
	"sync"
)

// input is the lines of some files, numbered from 0 across all files. It reads a file when the
// first of its lines is needed. Its methods are safe for concurrent use.
type input struct {
	files []inputFile

	mu struct {
		sync.RWMutex
		read   int      // number of files read so far
		starts []int    // for each of these files, the number of its first line
		lines  []string // of all these files
	}
}

type inputFile struct{ path, name string }

// findInput returns the files in roots, and all .go files in the directories in roots. The
// order is always the same.
func findInput(roots []string) (*input, error) {
	in := &input{}
	for _, root := range roots {
		info, err := os.Stat(root)
		if err != nil {
			return nil, err
		}
		if !info.IsDir() {
			in.files = append(in.files, inputFile{path: root, name: filepath.Base(root)})
			continue
		}
		err = filepath.WalkDir(root, func(path string, e fs.DirEntry, err error) error {
			if err == nil && e.Type().IsRegular() && strings.HasSuffix(path, ".go") {
				name, rerr := filepath.Rel(root, path)
				in.files = append(in.files, inputFile{path: path, name: filepath.ToSlash(name)})
				err = rerr
			}
			return err
		})
		if err != nil {
			return nil, err
		}
	}
	return in, nil
}

type line struct {
	file   string
	number int // from 1
	text   string
}

// line returns line i, or false if there are fewer lines.
func (in *input) line(i int) (line, bool, error) {
	for {
		in.mu.RLock()
		if i < len(in.mu.lines) {
			defer in.mu.RUnlock()
			f := in.fileOf(i)
			return line{file: in.files[f].name, number: i - in.mu.starts[f] + 1, text: in.mu.lines[i]}, true, nil
		}
		read := in.mu.read
		in.mu.RUnlock()
		if read == len(in.files) {
			return line{}, false, nil
		}
		if err := in.readFile(read); err != nil {
			return line{}, false, err
		}
	}
}

// readFile reads file f, unless another goroutine has done that.
func (in *input) readFile(f int) error {
	in.mu.Lock()
	defer in.mu.Unlock()
	if in.mu.read != f {
		return nil
	}
	text, err := os.ReadFile(in.files[f].path)
	if err != nil {
		return fmt.Errorf("input: %w", err)
	}
	in.mu.starts = append(in.mu.starts, len(in.mu.lines))
	for l := range strings.Lines(string(text)) {
		in.mu.lines = append(in.mu.lines, strings.TrimRight(l, "\r\n"))
	}
	in.mu.read++
	return nil
}

// fileOf returns the file that has line i. That file must have been read. The caller holds mu.
func (in *input) fileOf(i int) int {
	return sort.Search(len(in.mu.starts), func(f int) bool { return in.mu.starts[f] > i }) - 1
}

// readUpTo reads files until it has n lines. It returns n, or the number of lines if there are fewer.
func (in *input) readUpTo(n int) (int, error) {
	_, _, err := in.line(n - 1)
	in.mu.RLock()
	defer in.mu.RUnlock()
	return min(n, len(in.mu.lines)), err
}

// fileAt returns the file that has line i, and the number of its first line.
func (in *input) fileAt(i int) (f, start int) {
	in.mu.RLock()
	defer in.mu.RUnlock()
	f = in.fileOf(i)
	return f, in.mu.starts[f]
}
