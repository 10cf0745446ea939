package archive

import (
	"bytes"
	"encoding/json"
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/tidemark/tidemark/internal/format/archivefile"
	"github.com/tidemark/tidemark/segment"
	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/internal/inner"
)

// This file has the format of the objects. The package comment says how they fit together.

const (
	headName       = archivefile.Head
	piecePrefix    = "piece-"
	snapshotPrefix = "snapshot-"
)

func pieceName(n uint64) string { return fmt.Sprintf("%s%012d", piecePrefix, n) }

// pieceNumber is the reverse of pieceName. It returns 0 for any other name.
func pieceNumber(name string) uint64 {
	n, err := strconv.ParseUint(strings.TrimPrefix(name, piecePrefix), 10, 64)
	if err != nil {
		return 0
	}
	return n
}

// head is the line of the object HEAD.
type head struct {
	Log    string `json:"log"`          // id of the log
	ID     string `json:"id,omitempty"` // of the archive, random; older releases leave out this, and the fields from Hold to Pids
	Token  string `json:"token"`        // random, and new for each version of HEAD
	Writer string `json:"writer"`       // host:directory, process N

	Busy   time.Time `json:"busy,omitzero"`    // until then the writer counts as running; zero: it has closed
	Inside bool      `json:"inside,omitempty"` // it is the log's own program

	// The directory of the writer: see site.
	Hold uint64 `json:"hold,omitempty"` // a mark with a lower version is of an older copy
	Dir  string `json:"dir,omitempty"`
	Lock string `json:"lock,omitempty"`
	Pids string `json:"pids,omitempty"` // see host

	// Numbers of pieces: 1 <= Floor <= Oldest <= Last, unless Last is 0.
	Floor  uint64 `json:"floor"`  // retention may have deleted the earlier ones
	Oldest uint64 `json:"oldest"` // all that this one and the later ones need is there
	Last   uint64 `json:"last"`   // later ones are not committed; 0: none is

	Era uint64 `json:"era,omitempty"` // of piece Last

	Snapshots     bool   `json:"snapshots"`      // a piece has named a snapshot, or the writer awaits one
	SnapshotFloor uint64 `json:"snapshot_floor"` // retention may have deleted the snapshots with a lower At
}

func (h head) valid() bool {
	return 1 <= h.Floor && h.Floor <= h.Oldest && h.Oldest <= max(h.Last, 1) && h.Era <= h.Last && idForm.MatchString(h.ID)
}

// idForm matches the id of an archive, which becomes a part of a file name.
var idForm = regexp.MustCompile(`^[A-Z2-7]{0,64}$`)

// piece is the line of a piece: the log at one point. The body has the bytes of its last segment from
// Off on, at least up to End, or none.
type piece struct {
	N     uint64    `json:"n"`
	Log   string    `json:"log"`
	Token string    `json:"token"`         // of HEAD before the put; so no two attempts have the same content
	Time  time.Time `json:"time"`          // all records were written before; within an era, never below that of piece N-1
	Era   uint64    `json:"era,omitempty"` // the first piece since the clock has gone back; 0: it never has

	Timeline int    `json:"timeline"`
	Restored string `json:"restored,omitempty"` // Token of the note in the log's directory
	Fork     uint64 `json:"fork"`               // the newest piece that does not just continue the one before it
	Cause    Cause  `json:"cause"`              // of Fork

	First    wal.LSN       `json:"first"` // these three as in FRONT
	Codecs   segment.Codec `json:"codecs,omitempty"`
	Key      segment.KeyID `json:"key,omitempty"`
	Snapshot snapshot      `json:"snapshot,omitzero"` // the newest one that this history has

	// Machine is the LSN from which on the meta is that of a machine with its snapshots in the log. Snapshot then serves
	// only earlier LSNs. It is 0 for any other log, and in the pieces of a writer that knows no machines.
	Machine wal.LSN `json:"machine,omitempty"`

	// Since is the first LSN that the history has. If the log had earlier ones, it is not known when it
	// dropped them. So the pieces of that first upload are Partial, and no points, except for the last one.
	Since   wal.LSN `json:"since"`
	Partial bool    `json:"partial,omitempty"`
	Pending front   `json:"pending,omitzero"` // a first LSN that the log had at a later place than End

	Run    run   `json:"run"`
	Off    int64 `json:"off"`
	End    pin   `json:"end"`    // ID 0: the log has no segment
	Frames group `json:"frames"` // the last group with frames; a crash may take the marks after it
}

// neededSnapshot returns the snapshot that a restore of p uses.
func (p piece) neededSnapshot() snapshot {
	if p.Machine != 0 {
		return snapshot{}
	}
	return p.Snapshot
}

// stamp raises the time of p to t.
func (p *piece) stamp(t time.Time) {
	if t.After(p.Time) {
		p.Time = t.UTC()
	}
}

// run describes the segment of a piece. Its bytes are in the pieces from Start to that piece.
type run struct {
	Start     uint64  `json:"start"`
	Base      wal.LSN `json:"base"`       // of the segment
	Step      int64   `json:"step"`       // end of the opening step, which a file needs even beyond its pin
	Prev      pin     `json:"prev"`       // as in the opening
	PrevPiece uint64  `json:"prev_piece"` // a piece that reaches Prev; 0: the history begins here
}

// pin is a [segment.Pin] whose bytes are all durable.
type pin struct {
	ID     uint64  `json:"id"`
	Salt   uint64  `json:"salt"`
	Length int64   `json:"length"`
	Chain  uint64  `json:"chain"`
	Last   wal.LSN `json:"last"`
}

func pinOf(p segment.Pin) pin { return pin{p.ID, p.Salt, p.Length, p.Chain, p.Last} }

// front is a first LSN, and where the log ended then. Zero: none.
type front struct {
	First  wal.LSN `json:"first"`
	ID     uint64  `json:"id"`
	Length int64   `json:"length"`
}

// group is the place of a group in its segment.
type group struct {
	Off int64  `json:"off"`
	Sum uint64 `json:"sum"` // of its header
	End int64  `json:"end"` // of its last frame in the archive
}

// snapshot names the chunks of a snapshot. Zero: there is none.
type snapshot struct {
	At      uint64  `json:"at"` // the last piece before the first chunk was put
	Token   string  `json:"token"`
	LSN     wal.LSN `json:"lsn"`
	Chunks  uint64  `json:"chunks"`
	Earlier uint64  `json:"earlier"` // the piece that names the snapshot before this one
}

// prefix begins the names of all chunks of s, and of no other.
func (s snapshot) prefix() string { return fmt.Sprintf("%s%012d-%s-", snapshotPrefix, s.At, s.Token) }

func (s snapshot) chunkName(i uint64) string { return fmt.Sprintf("%s%06d", s.prefix(), i) }

// chunkForm matches the name of a chunk, and its prefix.
var chunkForm = regexp.MustCompile(`^(` + snapshotPrefix + `\d{12}-[A-Z2-7]+-)\d+$`)

// valid reports whether each walk from p leads to earlier pieces, and its offsets are in range.
func (p piece) valid() bool {
	inFile := func(off int64) bool { return 0 <= off && off <= inner.MaxSize }
	return p.Run.PrevPiece < p.Run.Start && p.Run.Start <= p.N && 1 <= p.Fork && p.Fork <= p.N && p.Snapshot.Earlier < p.N &&
		inFile(p.Off) && inFile(p.End.Length) && inFile(p.Run.Step) && inFile(p.Run.Prev.Length) && p.First != 0 && p.Era <= p.N
}

// chunk is the line of a part of a snapshot. The body is what [wal.Codec.EncodeFile] makes of that
// part, with the name as its label.
type chunk struct {
	Name string `json:"name"`
}

func (chunk) valid() bool { return true }

// line is the content of the first line of an object.
type line interface {
	head | piece | chunk
	valid() bool
}

const (
	family = "tidemark-archive/"
	magic  = family + "1 "

	// lineRoom is the most bytes of the first line.
	lineRoom = 2048
)

// encode returns an object. buf has lineRoom bytes of room, and then the body.
func encode[L line](l L, buf []byte) ([]byte, error) {
	text, err := json.Marshal(l)
	if err != nil {
		return nil, err
	}
	if text = firstLine(text, buf[lineRoom:]); len(text) > lineRoom {
		return nil, fmt.Errorf("archive: the first line of an object has %d bytes, want at most %d", len(text), lineRoom)
	}
	buf = buf[lineRoom-len(text):]
	copy(buf, text)
	return buf, nil
}

// firstLine returns the line with that JSON, for an object with that body.
func firstLine(text, body []byte) []byte {
	text = fmt.Appendf(nil, "%016x %s\n", segment.Hash(body), text)
	return fmt.Appendf(nil, "%s%016x %s", magic, segment.Hash(text), text)
}

// withRoom returns an empty body for encode, in the memory of buf.
func withRoom(buf []byte) []byte { return append(buf[:0], make([]byte, lineRoom)...) }

// sumSize is that of a checksum in a line, with the space after it.
const sumSize = 17

func hasSum(sum, data []byte) bool {
	return bytes.HasPrefix(sum, fmt.Appendf(nil, "%016x ", segment.Hash(data)))
}

// decodeLine verifies and decodes the first line of the object with that name. data has that line at
// least.
func decodeLine[L line](name string, data []byte) (l L, err error) {
	text := data[:bytes.IndexByte(data[:min(len(data), lineRoom)], '\n')+1]
	version, rest, _ := bytes.Cut(text, []byte(" "))
	switch {
	case !bytes.HasPrefix(version, []byte(family)):
		return l, damaged(name, "is no object of an archive")
	case !bytes.HasPrefix(text, []byte(magic)):
		return l, fmt.Errorf("archive: %s: %w: %.30q", name, wal.ErrVersion, version)
	case len(rest) < 2*sumSize || !hasSum(rest, rest[sumSize:]):
		return l, damaged(name, "has a wrong checksum in its first line")
	case json.Unmarshal(rest[2*sumSize:], &l) != nil || !l.valid():
		return l, damaged(name, "breaks a rule of the format")
	}
	return l, nil
}

// decode is decodeLine for a whole object. It also verifies and returns the body.
func decode[L line](name string, data []byte) (l L, body []byte, err error) {
	if l, err = decodeLine[L](name, data); err != nil {
		return l, nil, err
	}
	if _, body, _ = bytes.Cut(data, []byte("\n")); !hasSum(data[len(magic)+sumSize:], body) {
		return l, nil, damaged(name, "has a wrong checksum, or is cut short")
	}
	return l, body, nil
}

// damaged returns the error for an object that is not as it was put.
func damaged(name, how string) error { return &damageError{name + " " + how} }

type damageError struct{ text string }

func (e *damageError) Error() string { return "archive: the archive is damaged: " + e.text }
func (e *damageError) Unwrap() error { return wal.ErrCorrupt }
