package etcdraft

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"io/fs"
	"path/filepath"
	"regexp"

	pb "go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/files"
)

// snapshots is the snapshot files in the directory of a log. The lock of the log covers them too. A
// file counts only while the meta names it. It has, in this order:
//
//	snapshotLine or, if a codec has changed the data, encodedLine
//	the size of the metadata in bytes, as an unsigned varint
//	the metadata, a raftpb.SnapshotMetadata
//	the data; after encodedLine, as wal.Codec.EncodeFile makes it, with all bytes before it as the label
//	the CRC-32C of all that, in 4 bytes, little-endian
type snapshots struct {
	fs    files.FS
	dir   string
	perm  fs.FileMode
	codec *wal.Codec // may be nil
	group uint64     // see state.group
}

const (
	snapshotLine = "etcdraft snapshot/1\n"
	encodedLine  = "etcdraft snapshot/2\n"
	asItIs       = 0 // the first byte of data that the codec has not changed
)

var (
	castagnoli   = crc32.MakeTable(crc32.Castagnoli)
	snapshotName = regexp.MustCompile(`^snapshot-\d{20}(` + regexp.QuoteMeta(files.TempSuffix) + `)?$`)
)

func (s snapshots) path(index uint64) string {
	name := fmt.Sprintf("snapshot-%020d", index)
	if s.group != 0 {
		name += fmt.Sprint("-", s.group)
	}
	return filepath.Join(s.dir, name)
}

// bare returns the metadata of snap if the meta keeps it, and nil if snap needs a file. Many groups
// that make their snapshots on demand would otherwise spend more syncs on files than on entries.
func bare(group uint64, snap *pb.Snapshot) []byte {
	if group == 0 || len(snap.GetData()) > 0 {
		return nil
	}
	if metadata, err := proto.Marshal(snap.GetMetadata()); err == nil && len(metadata) <= maxBare {
		return metadata
	}
	return nil
}

func decodeBare(metadata []byte) (*pb.Snapshot, error) {
	m := new(pb.SnapshotMetadata)
	if err := proto.Unmarshal(metadata, m); err != nil {
		return nil, fmt.Errorf("etcdraft: %w: the snapshot in the meta: %w", wal.ErrCorrupt, err)
	}
	return pb.EnsureSnapshot(&pb.Snapshot{Metadata: m}), nil
}

// write returns once the file of snap is durable. The meta must not name that file yet.
func (s snapshots) write(snap *pb.Snapshot) error {
	metadata, err := proto.Marshal(snap.GetMetadata())
	if err != nil {
		return err
	}
	head, data := protowire.AppendBytes([]byte(snapshotLine), metadata), snap.GetData()
	if s.codec != nil {
		label := protowire.AppendBytes([]byte(encodedLine), metadata)
		encoded, err := s.codec.EncodeFile(nil, label, data)
		if err != nil {
			return err
		}
		if encoded[0] != asItIs { // otherwise older releases may go on reading the file
			head, data = label, encoded
		}
	}
	checksum := crc32.Update(crc32.Checksum(head, castagnoli), castagnoli, data)
	parts := [][]byte{head, data, binary.LittleEndian.AppendUint32(nil, checksum)}
	index := snap.GetMetadata().GetIndex()
	err = files.Replace(s.fs, s.path(index), s.perm, func(w io.Writer) error {
		for _, part := range parts {
			if _, err := w.Write(part); err != nil {
				return err
			}
		}
		return nil
	})
	if err != nil {
		s.remove(index)
	}
	return err
}

// ReadSnapshot reads and verifies a snapshot of the storage in dir, and changes nothing. It is for
// tools that open the log read-only: [DecodeMeta] has the index. If the file is damaged or missing,
// the error is [wal.ErrCorrupt]. At a bad sector it is [wal.ErrUnreadable]. A running node removes the file when it has a newer snapshot.
// ReadSnapshot does not read the snapshots of [Groups].
//
// c is Options.Log.Codec of the storage, and may be nil. With another codec, the error is [wal.ErrKey] or [wal.ErrCodec].
func ReadSnapshot(on files.FS, dir string, index uint64, c *wal.Codec) (*pb.Snapshot, error) {
	return snapshots{fs: on, dir: dir, codec: c}.read(index)
}

func (s snapshots) read(index uint64) (*pb.Snapshot, error) {
	m, head, data, err := s.readStored(index)
	if err != nil {
		return nil, err
	}
	if bytes.HasPrefix(head, []byte(encodedLine)) {
		data, err = s.codec.DecodeFile(head, data)
	} else {
		_, err = s.codec.DecodeFile(head, []byte{asItIs}) // the codec may refuse plain data
	}
	if err != nil {
		return nil, fmt.Errorf("%s: %w", s.path(index), err)
	}
	snap := &pb.Snapshot{Metadata: m}
	if len(data) > 0 {
		snap.Data = data
	}
	return pb.EnsureSnapshot(snap), nil
}

// readStored verifies the file of index. It returns its metadata, the bytes before its data, and the
// data as it is stored.
func (s snapshots) readStored(index uint64) (m *pb.SnapshotMetadata, head, data []byte, err error) {
	path := s.path(index)
	file, err := s.fs.ReadFile(path)
	if failed := new(fs.PathError); errors.As(err, &failed) && failed.Op == "read" {
		return nil, nil, nil, fmt.Errorf("%w: %w: if that lasts, call CreateSnapshot with a later index. "+
			"If the node cannot start, copy that file from a checkpoint, or let the node join under a new id", wal.ErrUnreadable, err)
	}
	if err != nil {
		return nil, nil, nil, corruptIfMissing(err)
	}
	end := len(file) - crc32.Size
	if end < 0 || crc32.Checksum(file[:end], castagnoli) != binary.LittleEndian.Uint32(file[end:]) {
		return nil, nil, nil, fmt.Errorf("%w: %s: checksum mismatch", wal.ErrCorrupt, path)
	}
	rest, ok := bytes.CutPrefix(file[:end], []byte(snapshotLine))
	if !ok {
		rest, ok = bytes.CutPrefix(rest, []byte(encodedLine))
	}
	metadata, size := protowire.ConsumeBytes(rest)
	m = new(pb.SnapshotMetadata)
	if !ok || size < 0 || proto.Unmarshal(metadata, m) != nil || m.GetIndex() != index {
		return nil, nil, nil, fmt.Errorf("%w: %s is not snapshot %d", wal.ErrCorrupt, path, index)
	}
	return m, file[:len(snapshotLine)+size], rest[size:], nil
}

// remove removes a file that the meta does not name. If that fails, the next Open tries again.
func (s snapshots) remove(index uint64) {
	if index != 0 {
		_ = s.fs.Remove(s.path(index))
	}
}

// find returns an error if index is not 0, and has no file.
func (s snapshots) find(index uint64) (err error) {
	if index != 0 {
		_, err = s.fs.Stat(s.path(index))
	}
	return corruptIfMissing(err)
}

// copyTo verifies and copies the file of index, unless that is 0.
func (s snapshots) copyTo(to snapshots, index uint64) error {
	if index == 0 {
		return nil
	}
	snap, err := s.read(index)
	if err != nil {
		return err
	}
	return to.write(snap)
}

// keepOnly removes the files that a crash has left. If the file of index is missing, it removes
// nothing, and returns an error.
func (s snapshots) keepOnly(index uint64) error {
	if err := s.find(index); err != nil {
		return err
	}
	list, err := s.fs.ReadDir(s.dir)
	discard := discarder(s.fs, list)
	for _, file := range list {
		path := filepath.Join(s.dir, file.Name())
		if snapshotName.MatchString(file.Name()) && path != s.path(index) {
			_ = discard(path) // it only takes space
		}
	}
	return err
}

// corruptIfMissing hides fs.ErrNotExist, which would tell the caller of Open that the node is new.
func corruptIfMissing(err error) error {
	if errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("%w: the snapshot is missing: %v", wal.ErrCorrupt, err)
	}
	return err
}
