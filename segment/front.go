package segment

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"io/fs"

	"github.com/cespare/xxhash/v2"

	"github.com/tidemark/tidemark/internal/vfs"
)

// Front is the content of the file FRONT. Section 8.
type Front struct {
	Log    LogID
	First  LSN    // the first LSN or, if the log is empty, the next one
	Oldest uint64 // segments with a lower id are leftovers
	Newest uint64 // the newest segment when this was written

	// The salt of segment Newest, for a reader that cannot read its header. 0: not known.
	NewestSalt uint64

	// The file of segment Newest has grown to this size, in bytes. 0: it is not known to have grown.
	NewestSize int64

	// A recovery has made segment Newest durable up to this offset. 0: none has.
	Proved int64

	// Ready is the salt of an unused segment that Close has left for [Adopt]. 0: it has left none.
	Ready uint64

	// The file of segment Trimmed has at least Length bytes. 0: no segment is trimmed.
	Trimmed uint64
	Length  int64

	// MetaSum is the [SumMeta] of the meta at the end of segment Trimmed, for a reader that cannot read all of it.
	// It is 0 if a crash may bring back a file that a truncation at the back has dropped.
	MetaSum uint64

	// Ended says that the log is a checkpoint that no writer has opened. It ends at End, whatever
	// follows in the files. If End.ID is 0, it has no segment.
	Ended bool
	End   Pin

	// Codecs has the bits of all codecs that frames of the log may have. Key is the newest key that the
	// log had used when this was written; 0: not known.
	Codecs Codec
	Key    KeyID

	generation uint64
	off        int64 // of the slot that is newer
	settled    bool  // both slots say the same
	bare       bool  // the file has given its spare space back
	unreadable bool  // the disk cannot read a slot
}

// SumMeta returns the checksum of a meta, as it is stored in the segment with that salt. nil stands for no meta. Section 8.
func SumMeta(salt uint64, stored []byte) uint64 {
	b := binary.LittleEndian.AppendUint64(nil, salt)
	if stored != nil {
		b = binary.LittleEndian.AppendUint64(b, xxhash.Sum64(stored))
	}
	return xxhash.Sum64(b)
}

// Settled reports whether both slots were valid and said the same. Then that is durable, since
// [Front.Update] syncs one slot before it writes the other. If they differ, the newer one may be
// in the page cache alone.
func (f Front) Settled() bool { return f.settled }

// FullSize returns how many bytes the file of the segment with the header h has at least, unless it
// was trimmed.
func (f Front) FullSize(h Header) int64 {
	if h.ID == f.Newest {
		return max(h.Size, f.NewestSize)
	}
	return h.Size
}

// Slot returns where the newer slot begins and ends.
func (f Front) Slot() (off, end int64) { return f.off, f.off + slotSize }

// content returns f without its fields about the slots.
func (f Front) content() Front {
	f.generation, f.off, f.settled, f.bare = 0, 0, false, false
	f.unreadable = false
	return f
}

// FrontSize is the size in bytes of the file FRONT.
const FrontSize = 2 * slotSize

const slotSize = 4096

var frontMagic = [8]byte{'T', 'I', 'D', 'E', 'F', 'R', 'N', 'T'}

// Offsets in a slot. Section 8.
const (
	frtVersion    = 8
	frtIncompat   = 16
	frtLog        = 24
	frtGeneration = 40
	frtFirst      = 48
	frtOldest     = 56
	frtNewest     = 64
	frtTrimmed    = 72
	frtLength     = 80
	frtNewestSize = 136
	frtProved     = 144
	frtReady      = 152
	frtNewestSalt = 160
	frtMetaSum    = 168
	frtSum        = slotSize - 8
)

func slotSum(b []byte, off int64) uint64 {
	var in [slotSize]byte
	copy(in[:frtSum], b)
	binary.LittleEndian.PutUint64(in[frtSum:], uint64(off))
	return xxhash.Sum64(in[:])
}

// encode returns the bytes of f for the slot at off.
func (f Front) encode(off int64) []byte {
	b := make([]byte, slotSize)
	copy(b, frontMagic[:])
	binary.LittleEndian.PutUint16(b[frtVersion:], version)
	copy(b[frtLog:], f.Log[:])
	binary.LittleEndian.PutUint64(b[frtGeneration:], f.generation)
	binary.LittleEndian.PutUint64(b[frtFirst:], uint64(f.First))
	binary.LittleEndian.PutUint64(b[frtOldest:], f.Oldest)
	binary.LittleEndian.PutUint64(b[frtNewest:], f.Newest)
	binary.LittleEndian.PutUint64(b[frtTrimmed:], f.Trimmed)
	binary.LittleEndian.PutUint64(b[frtLength:], uint64(f.Length))
	binary.LittleEndian.PutUint64(b[frtNewestSize:], uint64(f.NewestSize))
	binary.LittleEndian.PutUint64(b[frtProved:], uint64(f.Proved))
	binary.LittleEndian.PutUint64(b[frtReady:], f.Ready)
	binary.LittleEndian.PutUint64(b[frtNewestSalt:], f.NewestSalt)
	binary.LittleEndian.PutUint64(b[frtMetaSum:], f.MetaSum)
	f.encodeEnd(b)
	f.encodeCodecs(b)
	binary.LittleEndian.PutUint64(b[frtSum:], slotSum(b, off))
	return b
}

// DecodeFront reads FRONT from its bytes. whole is false if one slot does not verify. If neither
// does, the error is a [VersionError] or a [CorruptError].
func DecodeFront(buf []byte, path string) (f Front, whole bool, err error) {
	var newer *VersionError
	valid := 0
	for off := int64(0); off+slotSize <= int64(len(buf)) && off < FrontSize; off += slotSize {
		b := buf[off : off+slotSize]
		switch what := checkSlot(b, off); what {
		case "":
			valid++
			got := decodeSlot(b)
			settled := valid == 2 && got.content() == f.content()
			if valid == 1 || got.generation > f.generation {
				f = got
				f.off = off
			}
			f.settled = settled
		case damaged:
		default:
			newer = &VersionError{Path: path, Offset: off, What: what}
		}
	}
	switch {
	case valid > 0:
		return f, valid == 2, nil
	case newer != nil:
		return f, false, newer
	}
	return f, false, &CorruptError{Path: path, Reason: "neither slot verifies"}
}

// checkSlot returns "" if the slot is valid, damaged, or the part that this version does not know.
func checkSlot(b []byte, off int64) string {
	if [8]byte(b[:8]) != frontMagic {
		return damaged
	}
	if v := binary.LittleEndian.Uint16(b[frtVersion:]); v != version {
		return fmt.Sprintf("version %d", v)
	}
	if slotSum(b, off) != binary.LittleEndian.Uint64(b[frtSum:]) {
		return damaged
	}
	if x := binary.LittleEndian.Uint64(b[frtIncompat:]); x&^(incompatEnded|uint64(allCodecs)<<codecsShift) != 0 {
		return fmt.Sprintf("feature word %#x", x)
	}
	largest := max(binary.LittleEndian.Uint64(b[frtLength:]), binary.LittleEndian.Uint64(b[frtNewestSize:]))
	largest = max(largest, binary.LittleEndian.Uint64(b[frtProved:]))
	if largest > uint64(maxSegmentBytes) || !validEnd(b) {
		return damaged
	}
	return ""
}

func decodeSlot(b []byte) Front {
	f := Front{
		Log:        LogID(b[frtLog:frtGeneration]),
		First:      LSN(binary.LittleEndian.Uint64(b[frtFirst:])),
		Oldest:     binary.LittleEndian.Uint64(b[frtOldest:]),
		Newest:     binary.LittleEndian.Uint64(b[frtNewest:]),
		NewestSize: int64(binary.LittleEndian.Uint64(b[frtNewestSize:])),
		NewestSalt: binary.LittleEndian.Uint64(b[frtNewestSalt:]),
		Proved:     int64(binary.LittleEndian.Uint64(b[frtProved:])),
		Ready:      binary.LittleEndian.Uint64(b[frtReady:]),
		Trimmed:    binary.LittleEndian.Uint64(b[frtTrimmed:]),
		Length:     int64(binary.LittleEndian.Uint64(b[frtLength:])),
		MetaSum:    binary.LittleEndian.Uint64(b[frtMetaSum:]),
		generation: binary.LittleEndian.Uint64(b[frtGeneration:]),
	}
	f.Ended, f.End = decodeEnd(b)
	f.Codecs, f.Key = decodeCodecs(b)
	return f
}

// ReadFront reads FRONT through r, and fails as [DecodeFront] does. A slot that cannot be read counts as
// one that does not verify. If the other one does not verify either, the error is an [UnreadableError]. Any other
// error is that of r.
func ReadFront(r io.ReaderAt, path string) (f Front, whole bool, err error) {
	buf, hole, err := readCopies(r, path, FrontSize)
	if err != nil {
		return Front{}, false, err
	}
	f, whole, err = DecodeFront(buf, path)
	if hole != nil && errors.Is(err, ErrCorrupt) {
		return Front{}, false, hole
	}
	f.unreadable = hole != nil
	return f, whole, err
}

// VerifyFront reads both slots of FRONT. If one is damaged, it returns a [CorruptError],
// although [ReadFront] needs only one slot. A concurrent [Front.Update] may look like damage.
// Any other error is an [UnreadableError], or that of r.
func VerifyFront(r io.ReaderAt, path string) error {
	return verifyCopies(r, path, FrontSize, slotSize, checkSlot, "a slot of FRONT")
}

// CreateFront makes FRONT. When it returns nil, the log exists durably. After an error, the log may
// exist or not.
func CreateFront(fsys vfs.FS, dir, path string, f Front) error {
	file, err := createFront(fsys, dir, path, f)
	if err != nil {
		return err
	}
	return file.Close()
}

// createFront is CreateFront, and returns the open file.
func createFront(fsys vfs.FS, dir, path string, f Front) (vfs.File, error) {
	f = f.Created()
	temp := path + TempExt
	file, err := fsys.Create(temp)
	if errors.Is(err, fs.ErrExist) { // an earlier attempt has left it
		if err = fsys.Remove(temp); err == nil {
			file, err = fsys.Create(temp)
		}
	}
	if err != nil {
		return nil, err
	}
	older := f
	older.generation--
	_, err = file.WriteAt(append(f.encode(0), older.encode(slotSize)...), 0)
	if err == nil {
		err = syncError(file.Sync())
	}
	if err == nil {
		err = fsys.Rename(temp, path)
	}
	if err != nil {
		_ = file.Close() // err is the cause
		_ = fsys.Remove(temp)
		return nil, err
	}
	file.Renamed(path)
	if err = syncError(fsys.SyncDir(dir)); err != nil {
		_ = file.Close() // err is the cause
		return nil, err
	}
	return file, nil
}

// OpenFront opens FRONT for [Front.Update]. f is its content. It replaces a file with a bad sector, and fails as [OwnFront] does.
func OpenFront(fsys vfs.FS, dir, path string, f *Front) (vfs.File, error) {
	file, err := fsys.Open(path, vfs.ReadWrite)
	if err != nil {
		return nil, err
	}
	own, err := OwnFront(fsys, dir, path, file, f)
	if err == nil && f.unreadable {
		own, err = leaveBadSector(fsys, dir, path, file, f)
	}
	if err != nil {
		_ = file.Close() // nothing was written
		return nil, err
	}
	_ = f.stock(own)
	return own, nil
}

// leaveBadSector replaces file, which is FRONT, by a new one. An update syncs only one slot, and that may be the
// one that cannot be read. If the disk is full, file stays.
func leaveBadSector(fsys vfs.FS, dir, path string, file vfs.File, f *Front) (vfs.File, error) {
	own, err := replaceFront(fsys, dir, path, file, f)
	var unsure *SyncError
	if vfs.IsFull(err) && !errors.As(err, &unsure) {
		return file, nil
	}
	return own, err
}

// OwnFront returns file, which is FRONT, if it has no other name. If it has one, as in a backup
// made of hard links, OwnFront replaces FRONT by a new file, so that the backup stays as it is.
// That takes 8 KiB on the disk. A crash leaves the old file or the new one. Both say the same.
//
// After an error file is still FRONT, with one exception. After a [SyncError] either file may be
// FRONT, and the caller must write to neither. The error is [vfs.ErrRemoved] if FRONT was removed
// or replaced.
func OwnFront(fsys vfs.FS, dir, path string, file vfs.File, f *Front) (vfs.File, error) {
	info, err := file.Stat()
	switch {
	case err != nil:
		return nil, err
	case info.Links == 0:
		return nil, &fs.PathError{Op: "update", Path: path, Err: vfs.ErrRemoved}
	case info.Links == 1:
		return file, nil
	}
	return replaceFront(fsys, dir, path, file, f)
}

// replaceFront closes file and returns a new FRONT that says the same. It fails as [OwnFront] does.
func replaceFront(fsys vfs.FS, dir, path string, file vfs.File, f *Front) (vfs.File, error) {
	own, err := createFront(fsys, dir, path, *f)
	if err != nil {
		return nil, err
	}
	*f = f.Created()
	_ = file.Close() // all of it is durable
	_ = f.stock(own)
	return own, nil
}

// Created returns f with the fields about its slots that it has after [CreateFront].
func (f Front) Created() Front {
	f.generation, f.off, f.settled = 2, 0, true
	f.unreadable = false
	return f
}

// Update writes to into one slot of file, syncs it, and writes the other slot too. When Update
// returns nil, to is durable, and f becomes to. Otherwise f stays as it is. A crash leaves the old
// content or the new one.
//
// Update does not sync the second slot, which only matters if the first one is damaged later. The
// next Update syncs it, or the operating system writes it to the disk.
//
// After a [SyncError] either content may count. Do not call Update again. After any other error the
// old content counts, and Update may be called again. If there is no space for the second slot,
// Update returns nil, since the first one is durable. The next Update begins with the other slot.
//
// If both slots say the same, Update begins with the newer one, which may not be durable. Otherwise
// it begins with the older one, which may be damaged, and the caller must have written the newer one
// again and synced it.
func (f *Front) Update(file vfs.File, to Front) error {
	if err := file.Acquire(); err != nil {
		return err
	}
	defer file.Release()
	same := to.content() == f.content()
	to.generation, to.off, to.settled = f.generation+1, f.off, false
	if !f.settled {
		to.off = slotSize - to.off
	}
	wrote, err := file.WriteAt(to.encode(to.off), to.off)
	if err == nil {
		err = syncError(file.Sync())
	}
	switch {
	case err != nil && (wrote == 0 || same):
		return err
	case err != nil:
		return syncError(err) // the slot may have the new content
	}
	first := to // durable: it counts from here on
	to.generation, to.off, to.settled = to.generation+1, slotSize-to.off, true
	wrote, err = file.WriteAt(to.encode(to.off), to.off)
	switch {
	case wrote == 0 && vfs.IsFull(err):
		to = first
	case err != nil:
		return syncError(err)
	}
	file.WaiveSync()
	to.bare = f.bare
	*f = to
	return nil
}

// Announce writes to into the slot with which the next [Front.Update] begins, and does not sync it.
// f stays as it is. After a crash either of them counts, so both must be true. Announce writes nothing
// if the slots differ, or if the spare space is used up. The errors are those of Update.
func (f *Front) Announce(file vfs.File, to Front) error {
	if !f.settled || f.bare {
		return nil
	}
	to.generation = f.generation + 1
	wrote, err := file.WriteAt(to.encode(f.off), f.off)
	file.WaiveSync()
	if wrote > 0 {
		return syncError(err)
	}
	return err
}

// frontSpare is how many bytes FRONT reserves beside its slots. If the file system copies on write,
// or a copy of the directory shares its blocks, an update of both slots needs that much, and
// TruncateFront should work on a full disk.
const frontSpare = 4 * slotSize

// stock reserves the spare space of file, which is FRONT. If that fails, f is bare. The error is
// nil unless the disk is full. Files that share no blocks need no spare space.
func (f *Front) stock(file vfs.File) error {
	err := file.Spare(frontSpare)
	f.bare = err != nil && !errors.Is(err, errors.ErrUnsupported)
	if !vfs.IsFull(err) {
		return nil
	}
	_ = file.Spare(0) // it may have reserved a part
	return err
}

// Yield frees the spare space of FRONT for the next [Front.Update]. The caller calls it after an
// Update for which the disk was too full, and lets nothing else take the space before the next one.
// Yield reports whether there was any.
func (f *Front) Yield(file vfs.File) bool {
	had := !f.bare && file.Spare(0) == nil
	f.bare = f.bare || had
	return had
}

// Restock reserves the spare space of FRONT again after [Front.Yield]. The log calls it when there
// may be space, before other files take that. If [vfs.IsFull] is true for the error, there is still
// none.
func (f *Front) Restock(file vfs.File) error {
	if !f.bare {
		return nil
	}
	return f.stock(file)
}
