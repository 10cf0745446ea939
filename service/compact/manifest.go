package compact

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"path/filepath"
	"regexp"

	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/files"
)

const (
	version      = 1
	pieceVersion = 2 // while a run has replaced records, which a reader of version 1 would take for damage
	manifestFile = "manifest"
)

var (
	castagnoli = crc32.MakeTable(crc32.Castagnoli)
	runName    = regexp.MustCompile(`^[0-9]{20}-[a-z2-7]{13}$`)
)

// Manifest says where the records of a log are.
type Manifest struct {
	Version int    `json:"version"` // 1, or 2 if a run has Replaced records
	Owner   string `json:"owner"`   // see Options.Owner

	// Start is the lowest position that Trim has left.
	Start uint64 `json:"start"`

	// End divides the log. The runs have the positions below it, and the tail has the others.
	End uint64 `json:"end"`

	// Tail is the LSN of the first record that is read from the tail.
	Tail wal.LSN `json:"tail"`

	// Seen is the LSN of the last record of the tail that may have replaced an older one.
	Seen wal.LSN `json:"seen"`

	// Purged is the position after the last tombstone that has expired. It is nil if that is unknown,
	// as after Log.Stage. Use [Manifest.PurgedBelow].
	Purged *uint64 `json:"purged,omitempty"`

	// Runs are in the order of their positions. Each begins at the End of the one before it.
	Runs []Run `json:"runs"`

	// Staged is a copy that replaces all of this once the tail is reset: see [Manifest.For].
	Staged *Manifest `json:"staged,omitempty"`
}

// Run describes a run. It may have no record.
type Run struct {
	Name    string  `json:"name"` // of its directory
	First   uint64  `json:"first"`
	End     uint64  `json:"end"`     // the run covers the positions in [First, End)
	Records wal.LSN `json:"records"` // the LSN of the last one
	Bytes   int64   `json:"bytes"`   // in its segments
	Cleaned int64   `json:"cleaned"` // when it was committed, in ms since 1970

	// Tombstone is the time at which the run's oldest tombstone first entered a run, or 0 if it has
	// none. A tombstone at the last position of all runs does not count.
	Tombstone int64 `json:"tombstone"`

	// Replaced is the number of records at the front of its log that an earlier run has replaced. They do
	// not count, and may be gone. It is above 0 only in the middle of a pass with small steps: see Pass.Step.
	Replaced wal.LSN `json:"replaced,omitempty"`
}

// Bytes returns the size of all runs.
func (m Manifest) Bytes() (size int64) {
	for _, r := range m.Runs {
		size += r.Bytes
	}
	return size
}

// PurgedBelow returns a position from which on no tombstone has expired. A reader that goes on at a
// lower one may miss the deletion of an item that it has seen.
func (m Manifest) PurgedBelow() uint64 {
	if m.Purged == nil {
		return m.End
	}
	return *m.Purged
}

// ReadManifest reads the manifest in dir, and changes nothing. It is for tools that inspect a log,
// and also works while another process writes the log. The errors are fs.ErrNotExist if dir has
// neither a manifest nor a run, [wal.ErrCorrupt], [wal.ErrVersion], and those of the file system.
func ReadManifest(on files.FS, dir string) (Manifest, error) {
	path := filepath.Join(dir, manifestFile)
	entries, _ := on.ReadDir(dir) // first, because a writer makes the manifest before any run
	data, err := on.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		for _, e := range entries {
			if runName.MatchString(e.Name()) {
				return Manifest{}, damaged(path, "it is missing, although there are runs")
			}
		}
	}
	if err != nil {
		return Manifest{}, err
	}
	return decodeManifest(path, data)
}

func (m Manifest) encode() []byte {
	line, _ := json.Marshal(m) // it has only numbers and strings
	return withChecksum(line)
}

func withChecksum(line []byte) []byte {
	return fmt.Appendf(nil, "%s\n%08x\n", line, crc32.Checksum(line, castagnoli))
}

func decodeManifest(path string, data []byte) (m Manifest, err error) {
	line, _, _ := bytes.Cut(data, []byte("\n"))
	if !bytes.Equal(data, withChecksum(line)) {
		return m, damaged(path, "checksum mismatch")
	}
	if err = json.Unmarshal(line, &m); m.Version > pieceVersion {
		return m, fmt.Errorf("compact: %s has version %d, want at most %d: %w", path, m.Version, pieceVersion, wal.ErrVersion)
	} else if err != nil {
		return m, damaged(path, "it is not a manifest")
	}
	return m, m.validate(path)
}

func (m Manifest) validate(path string) error {
	if m.Version < version || m.Version > pieceVersion || m.Tail == 0 {
		return damaged(path, "it is not a manifest")
	}
	covered := m.Start
	for i, r := range m.Runs {
		if !runName.MatchString(r.Name) || r.First > covered || i > 0 && r.First < covered || r.End <= covered {
			return damaged(path, "run %.40q does not continue at position %d", r.Name, covered)
		}
		covered = r.End
	}
	if covered != max(m.Start, m.End) {
		return damaged(path, "its runs end at position %d, want %d", covered, m.End)
	}
	if m.Staged != nil {
		return m.Staged.validate(path)
	}
	return nil
}

// damage is an error about files that have the wrong content, or are missing.
type damage string

func damaged(path, format string, args ...any) error {
	return damage(fmt.Sprintf("compact: %s: %s", path, fmt.Sprintf(format, args...)))
}

func (d damage) Error() string { return string(d) }
func (d damage) Unwrap() error { return wal.ErrCorrupt }
