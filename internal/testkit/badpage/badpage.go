// Package badpage makes a part of a file on a simulated disk unreadable, for tests.
package badpage

import (
	"bytes"
	"errors"
	"path/filepath"
	"strings"
	"testing"

	"github.com/tidemark/tidemark/segment"
	"github.com/tidemark/tidemark/wal/waltest"
)

const pageSize = 4 << 10

// Page is the bytes of a file in [Off, End).
type Page struct {
	Path     string
	Off, End int64

	file []byte
}

// All returns the pages of the files in and below dir. Of the zeros at the end of a file it returns only one page.
func All(t testing.TB, disk *waltest.Disk, dir string) (pages []Page) {
	t.Helper()
	list, err := disk.ReadDir(dir)
	if err != nil {
		t.Fatal(err)
	}
	for _, entry := range list {
		name := filepath.Join(dir, entry.Name())
		if entry.IsDir() {
			pages = append(pages, All(t, disk, name)...)
			continue
		}
		file, _ := disk.ReadFile(name) // an open log may have removed it
		end := int64(min(len(file), len(bytes.TrimRight(file, "\x00"))+pageSize))
		for off := int64(0); off < end; off += pageSize {
			pages = append(pages, Page{name, off, off + pageSize, file})
		}
	}
	return pages
}

// With returns the last page in or below dir that has a byte of text.
func With(t testing.TB, disk *waltest.Disk, dir, text string) (last Page) {
	t.Helper()
	for _, p := range All(t, disk, dir) {
		if p.Hides([]byte(text)) {
			last = p
		}
	}
	if last.Path == "" {
		t.Fatalf("no file in %s has %q", dir, text)
	}
	return last
}

// Hides reports whether the file has a record that ends with data, and p has a byte of it. It allows for 64 bytes
// of the record before data.
func (p Page) Hides(data []byte) bool {
	at := int64(bytes.Index(p.file, data))
	return at >= 0 && at-64-segment.FrameHeaderSize < p.End && at+int64(len(data))+8 > p.Off
}

// Fail makes each read of p fail, also under the names that its file gets later. It replaces the fault of disk.
func (p Page) Fail(disk *waltest.Disk) *waltest.Disk {
	isBad := map[string]bool{p.Path: true}
	disk.Fail(waltest.Fault{Sticky: true, Match: func(c waltest.Call) bool {
		if c.Op == waltest.Link || c.Op == waltest.Rename {
			isBad[c.To] = isBad[c.Name]
		}
		if c.Op == waltest.Rename || c.Op == waltest.Remove || c.Op == waltest.Create {
			delete(isBad, c.Name)
		}
		return c.Op == waltest.Read && isBad[c.Name] && c.Off < p.End && c.Off+c.Size > p.Off
	}})
	return disk
}

// Copy returns a copy of disk, as after a kill, on which p fails.
func (p Page) Copy(disk *waltest.Disk) *waltest.Disk { return p.Fail(disk.State().Newest().Disk()) }

// IsBlamed fails the test unless err is a read error and no damage, and names the file of p and a remedy.
func (p Page) IsBlamed(t testing.TB, err error) {
	t.Helper()
	if !errors.Is(err, segment.ErrUnreadable) || errors.Is(err, segment.ErrCorrupt) ||
		!strings.Contains(err.Error(), p.Path) || !strings.Contains(err.Error(), "if that lasts") {
		t.Fatalf("%s at %d cannot be read: got %v, want ErrUnreadable with the file and a remedy", p.Path, p.Off, err)
	}
}
