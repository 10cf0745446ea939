// Package raftfile knows the snapshot file that adapter/etcdraft keeps beside the segments of its
// log. The meta of the log names the file, and the node does not start without it.
//
// The adapter defines both formats, in state.go and snapfile.go. This package reads them without
// the adapter, so that walctl does not depend on raft.
package raftfile

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"io"
	"strconv"
	"strings"

	"github.com/tidemark/tidemark/segment"
)

const (
	metaLine     = "etcdraft/1\n"
	groupLine    = "etcdraft/g1\n"
	snapshotLine = "etcdraft snapshot/1\n"
	encodedLine  = "etcdraft snapshot/2\n" // the data is compressed or encrypted

	maxHead = 1 << 16 // bytes of a file that Verify buffers: the metadata has a few KiB at most
)

// state is the part of a meta that says what the directory must have.
type state struct{ compacted, last, snapshot uint64 }

// decode returns the state in meta. ok is false if meta is not one of etcdraft.
func decode(meta []byte) (st state, ok bool) {
	rest, ok := bytes.CutPrefix(meta, []byte(metaLine))
	var numbers [9]uint64 // more follow
	for i := range numbers {
		numbers[i], rest = uvarint(rest)
	}
	return state{compacted: numbers[3], last: numbers[5], snapshot: numbers[8]}, ok && rest != nil
}

// Named returns the name of the snapshot file that meta names. ok is false if meta is not one of
// etcdraft, or if the node has no snapshot.
func Named(meta []byte) (file string, ok bool) {
	st, ok := decode(meta)
	if !ok || st.snapshot == 0 {
		return "", false
	}
	return nameOf(st.snapshot), true
}

// IsNode reports whether meta is one of etcdraft.
func IsNode(meta []byte) bool {
	_, ok := decode(meta)
	return ok
}

// IsGroup is [IsNode] for the meta of a stream.
func IsGroup(meta []byte) bool { return bytes.HasPrefix(meta, []byte(groupLine)) }

// NamedByGroup is [Named] for the meta of a stream. ok is also false if the meta itself has the
// snapshot.
func NamedByGroup(meta []byte) (file string, ok bool) {
	group, bare, ofNode := splitGroup(meta)
	if file, ok = Named(ofNode); !ok || len(bare) > 0 {
		return "", false
	}
	return fmt.Sprint(file, "-", group), true
}

// splitGroup returns the number of a group, the snapshot in its meta, and the rest as the meta of a single node.
// For any other meta, all are zero.
func splitGroup(meta []byte) (group uint64, bare, ofNode []byte) {
	const start = 8 + 1 // of bare, after the number and its size
	rest, ok := bytes.CutPrefix(meta, []byte(groupLine))
	if !ok || len(rest) < start || len(rest) < start+int(rest[start-1]) {
		return 0, nil, nil
	}
	end := start + int(rest[start-1])
	return binary.LittleEndian.Uint64(rest), rest[start:end], append([]byte(metaLine), rest[end:]...)
}

// CheckEntries returns an error if meta is one of etcdraft, and its node or group refuses a log with the
// records from first to last.
func CheckEntries(meta []byte, first, last segment.LSN) error {
	if IsGroup(meta) {
		_, _, meta = splitGroup(meta)
	}
	st, ok := decode(meta)
	if ok && (uint64(first) > max(st.compacted+1, st.snapshot) || uint64(last) != st.last) {
		return fmt.Errorf("the raft node needs the records %d to %d", st.compacted+1, st.last)
	}
	return nil
}

// IsName reports whether name is that of a snapshot file.
func IsName(name string) bool {
	index, err := strconv.ParseUint(strings.TrimPrefix(name, "snapshot-"), 10, 64)
	return err == nil && name == nameOf(index)
}

// IsGroupName reports whether name is that of a snapshot file beside a set of raft groups.
func IsGroupName(name string) bool {
	at := strings.LastIndexByte(name, '-')
	_, err := strconv.ParseUint(name[at+1:], 10, 64)
	return at > 0 && err == nil && IsName(name[:at])
}

func nameOf(index uint64) string { return fmt.Sprintf("snapshot-%020d", index) }

// Verify reads r to its end, and checks that it is the whole snapshot file with that name. name is
// a result of [Named] or [NamedByGroup]. If the bytes are wrong, the error is [segment.ErrCorrupt].
// Any other error comes from r.
func Verify(name string, r io.Reader) error {
	in := bufio.NewReaderSize(r, maxHead)
	head, err := in.Peek(maxHead)
	if err != nil && err != io.EOF {
		return err
	}
	index := indexIn(head)
	castagnoli := crc32.MakeTable(crc32.Castagnoli) // not a global, which every program with a log would compute at its start
	var checksum uint32
	for err == nil {
		checksum = crc32.Update(checksum, castagnoli, head[:maxHead-crc32.Size])
		_, _ = in.Discard(maxHead - crc32.Size) // these bytes are in the buffer
		head, err = in.Peek(maxHead)
	}
	end := len(head) - crc32.Size
	switch {
	case err != io.EOF:
		return err
	case end < 0 || crc32.Update(checksum, castagnoli, head[:end]) != binary.LittleEndian.Uint32(head[end:]):
		return fmt.Errorf("%w: %s: checksum mismatch", segment.ErrCorrupt, name)
	case !strings.HasPrefix(name, nameOf(index)):
		return fmt.Errorf("%w: %s has other content than its name says", segment.ErrCorrupt, name)
	}
	return nil
}

// indexIn returns the index in the metadata at the start of a file; 0: there is none. The metadata
// is a protocol buffer of numbers and messages, and its field 2 is the index.
func indexIn(head []byte) (index uint64) {
	const indexTag, wireType, sized = 2 << 3, 7, 2
	for rest, _ := split(head); len(rest) > 0; {
		var tag, value uint64
		tag, rest = uvarint(rest)
		value, rest = uvarint(rest)
		if tag == indexTag {
			index = value
		} else if tag&wireType == sized {
			rest = rest[min(value, uint64(len(rest))):]
		}
	}
	return index
}

// Encoded returns the label and the data of a snapshot file, as a wal.Codec has encoded them. If none
// has, both are nil.
func Encoded(file []byte) (label, data []byte) {
	if !bytes.HasPrefix(file, []byte(encodedLine)) {
		return nil, nil
	}
	file = file[:len(file)-crc32.Size]
	_, data = split(file)
	return file[:len(file)-len(data)], data
}

// split returns the metadata at the start of a file, and the bytes after it. Both are nil if it has none.
func split(head []byte) (metadata, data []byte) {
	if !bytes.HasPrefix(head, []byte(snapshotLine)) && !bytes.HasPrefix(head, []byte(encodedLine)) {
		return nil, nil
	}
	size, rest := uvarint(head[len(snapshotLine):])
	if size > uint64(len(rest)) {
		return nil, nil
	}
	return rest[:size], rest[size:]
}

// uvarint cuts a number off b. If b has none, the results are 0 and nil.
func uvarint(b []byte) (number uint64, rest []byte) {
	number, size := binary.Uvarint(b)
	if size <= 0 {
		return 0, nil
	}
	return number, b[size:]
}
