package backup

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"slices"

	"github.com/cespare/xxhash/v2"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/reason"
	"github.com/tidemark/tidemark/wal/archive"
)

const (
	namePrefix   = "backup-"
	nameFormat   = namePrefix + "%06d-%010d"
	formatName   = "tidemark backup "
	formatLine   = formatName + "1\n"
	checksumSize = 8 // bytes

	// PieceSize is the number of bytes after which a piece takes no more entries. connect reuses no
	// buffer above 8 MiB, so larger pieces are slower.
	PieceSize = 4 << 20

	maxCursorFields = 1<<16 + 100 // a server has at most 65,536 partitions
)

// Piece is a stored piece.
type Piece struct {
	Name   string
	Cursor *pb.BackupCursor
	Stored *pb.BackupPiece
	Late   bool // it comes after the point that is being restored
}

// Partition names a partition by the id of its log.
type Partition struct {
	Log uint64
	N   uint32
}

// ByPartition returns an index of positions.
func ByPartition(positions []*pb.BackupPosition) map[Partition]*pb.BackupPosition {
	index := make(map[Partition]*pb.BackupPosition, len(positions))
	for _, at := range positions {
		index[Partition{at.LogId, at.Partition}] = at
	}
	return index
}

// IsPoint reports whether the piece with that cursor has ended a run.
func IsPoint(c *pb.BackupCursor) bool { return c.GetNumber() > 0 && c.Point == c.Number }

// IsIncomplete reports whether the last run could not read some partition.
func IsIncomplete(c *pb.BackupCursor) bool {
	return slices.ContainsFunc(c.Positions, func(at *pb.BackupPosition) bool { return at.State == pb.BackupPosition_INCOMPLETE })
}

// Link returns BackupCursor.previous for the piece after an encoded cursor.
func Link(cursor []byte) uint64 { return xxhash.Sum64(cursor) }

// DecodeCursor decodes a cursor that any caller may have sent. No bytes give the number 0.
func DecodeCursor(data []byte) (*pb.BackupCursor, error) {
	c, fields := new(pb.BackupCursor), 0
	for rest := data; len(rest) > 0 && fields <= maxCursorFields; fields++ { // a position takes far more memory than bytes
		_, _, size := protowire.ConsumeField(rest)
		if size < 0 {
			break
		}
		rest = rest[size:]
	}
	if fields > maxCursorFields || proto.Unmarshal(data, c) != nil || int(c.Pending) > len(c.Positions) || c.Point > c.Number || c.Catalog > c.Number {
		return nil, errors.New("the cursor of the backup is not valid")
	}
	return c, nil
}

func encode(p *pb.BackupPiece) []byte {
	stored := &pb.BackupPiece{Cursor: p.Cursor, Data: p.Data}
	object := append(make([]byte, 0, len(formatLine)+proto.Size(stored)+checksumSize), formatLine...)
	object, _ = proto.MarshalOptions{}.MarshalAppend(object, stored) // it has only bytes
	return binary.LittleEndian.AppendUint64(object, xxhash.Sum64(object))
}

func decode(name string, object []byte) (p Piece, err error) {
	end := len(object) - checksumSize
	if end < 0 || xxhash.Sum64(object[:end]) != binary.LittleEndian.Uint64(object[end:]) {
		return p, Damaged(name, "checksum mismatch")
	}
	message, ok := bytes.CutPrefix(object[:end], []byte(formatLine))
	if !ok && bytes.HasPrefix(object, []byte(formatName)) {
		return p, reason.New(reason.Unsupported, "%s has a newer format than 1: use a newer tidemark", name)
	}
	p = Piece{Name: name, Stored: new(pb.BackupPiece)}
	if !ok || proto.Unmarshal(message, p.Stored) != nil {
		return p, Damaged(name, "it is not a piece of a backup")
	} else if p.Cursor, err = DecodeCursor(p.Stored.Cursor); err != nil {
		return p, Damaged(name, "%w", err)
	}
	return p, nil
}

// Damaged returns the error for a piece that is missing, or has the wrong content.
func Damaged(name, format string, args ...any) error {
	return reason.New(reason.Corrupt, "the backup is damaged: %s: %w", name, fmt.Errorf(format, args...))
}

// series is a series as a listing has shown it.
type series struct {
	store   archive.Store
	id      uint64
	last    uint64 // the highest number
	missing uint64 // the lowest number that is missing below it, or 0
}

func (s *series) name(number uint64) string { return fmt.Sprintf(nameFormat, s.id, number) }

// list returns the series of the pieces after a name, oldest first. It ignores other objects.
func list(ctx context.Context, store archive.Store, after string) (all []*series, err error) {
	for {
		names, err := store.List(ctx, namePrefix, after)
		if err != nil {
			return nil, fmt.Errorf("list the backup: %w", err)
		} else if len(names) == 0 {
			return all, nil
		}
		for _, after = range names {
			found, number := &series{store: store}, uint64(0)
			if _, err := fmt.Sscanf(after, nameFormat, &found.id, &number); err != nil || found.name(number) != after || number == 0 {
				continue
			} else if len(all) == 0 || all[len(all)-1].id != found.id {
				all = append(all, found)
			}
			s := all[len(all)-1]
			if s.missing == 0 && number != s.last+1 {
				s.missing = s.last + 1
			}
			s.last = number
		}
	}
}

// get reads a damaged piece twice, since the damage may have happened on the way.
func (s *series) get(ctx context.Context, number uint64) (Piece, error) {
	p, err := s.read(ctx, number)
	if reason.Of(err) == reason.Corrupt {
		return s.read(ctx, number)
	}
	return p, err
}

func (s *series) read(ctx context.Context, number uint64) (Piece, error) {
	name := s.name(number)
	object, _, err := s.store.Get(ctx, name, 0, nil)
	if errors.Is(err, fs.ErrNotExist) {
		return Piece{}, Damaged(name, "it is missing")
	} else if err != nil {
		return Piece{}, err
	}
	p, err := decode(name, object)
	if err == nil && p.Cursor.Number != number {
		err = Damaged(name, "it is piece %d", p.Cursor.Number)
	}
	return p, err
}

// add stores the next piece.
func (s *series) add(ctx context.Context, p *pb.BackupPiece) (size int, err error) {
	object := encode(p)
	_, err = s.store.Put(ctx, s.name(s.last+1), object, "")
	if errors.Is(err, archive.ErrConflict) { // the store may have repeated a put that had succeeded
		err = s.compare(ctx, s.last+1, p)
	}
	if err != nil {
		return 0, err
	}
	s.last++
	return len(object), nil
}
