package codec

import (
	"bytes"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"sync"

	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/segment"
)

// Key is wal.Key.
type Key [32]byte

// ID returns the id that encrypted data has in the place of k.
func (k Key) ID() segment.KeyID {
	return max(1, segment.KeyID(binary.LittleEndian.Uint32(derive(k, nil, "tidemark key id", 16))))
}

// maxKeyFile is the most bytes of a key file.
const maxKeyFile = 1 << 20

// KeyFile is wal.KeyFile.
func KeyFile(path string) func() ([]Key, error) {
	return DecodedKeyFile(path, func(data []byte) ([]byte, error) { return data, nil })
}

// DecodedKeyFile is like [KeyFile], but decode first turns the bytes of the file into UTF-8.
func DecodedKeyFile(path string, decode func([]byte) ([]byte, error)) func() ([]Key, error) {
	var mu sync.Mutex
	var piped []Key // a pipe has its bytes only once
	return func() ([]Key, error) {
		mu.Lock()
		defer mu.Unlock()
		if piped != nil {
			return piped, nil
		}
		data, regular, err := readDurable(path)
		if _, notKey := parseKeys([]byte(path)); err != nil && notKey == nil {
			return nil, errors.New("got a key, want the path of a file that has it") // the error would show the key
		}
		if err != nil {
			return nil, err
		}
		if len(data) > maxKeyFile {
			return nil, fmt.Errorf("%s has more than %d bytes, and so is no key file", path, maxKeyFile)
		}
		text, err := decode(data)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", path, err)
		}
		keys, err := parseKeys(text)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", path, err)
		}
		if !regular {
			piped = keys
		}
		return keys, nil
	}
}

// readDurable reads and syncs a file. Otherwise a power loss could take a new key, and keep the
// records that it has encrypted. The syncs may fail, as on a read-only mount.
func readDurable(path string) (data []byte, regular bool, err error) {
	file, err := os.Open(path)
	if err != nil {
		return nil, false, err
	}
	defer file.Close()
	info, err := file.Stat()
	if err != nil {
		return nil, false, err
	}
	data, err = io.ReadAll(io.LimitReader(file, maxKeyFile+1))
	regular = info.Mode().IsRegular()
	if regular {
		_ = syncWithName(vfs.OS(), path)
	}
	return data, regular, err
}

// syncWithName syncs the file at path, and the directory that has it. That is another one if path is a link.
func syncWithName(fsys vfs.FS, path string) error {
	err := syncFile(fsys, path)
	for _, dir := range slices.Compact([]string{filepath.Dir(path), filepath.Dir(vfs.RealPath(fsys, path))}) {
		err = errors.Join(err, fsys.SyncDir(dir))
	}
	return err
}

func syncFile(fsys vfs.FS, path string) error {
	file, err := fsys.Open(path, vfs.ModeToSync())
	if err != nil {
		return err
	}
	defer file.Close()                     // nothing was written to it
	if err := file.Acquire(); err != nil { // a pool does not sync a file that it has closed
		return err
	}
	defer file.Release()
	return file.Sync()
}

// parseKeys returns the keys in a file. No error quotes the file.
func parseKeys(data []byte) (keys []Key, err error) {
	const want = "want 64 hexadecimal digits: convert a key in another form, or make one with: openssl rand -hex 32"
	if bytes.IndexByte(data, 0) >= 0 {
		return nil, fmt.Errorf("the file has a zero byte, so it is binary or in UTF-16: save it as UTF-8; for a key, %s", want)
	}
	data = bytes.TrimPrefix(data, []byte("\ufeff"))
	for i, line := range bytes.Split(data, []byte("\n")) {
		line = bytes.TrimSpace(line)
		if bytes.IndexByte(line, '\r') >= 0 { // a comment would hide the later keys
			return nil, fmt.Errorf("line %d has a CR without an LF: end each line with LF or CRLF", i+1)
		}
		line, _, _ = bytes.Cut(line, []byte("#"))
		line = bytes.TrimSpace(line)
		if len(line) == 0 {
			continue
		}
		var key Key
		if len(line) != hex.EncodedLen(len(key)) {
			return nil, fmt.Errorf("line %d has %d bytes, %s", i+1, len(line), want)
		}
		if _, err := hex.Decode(key[:], line); err != nil {
			return nil, fmt.Errorf("line %d has other characters, %s", i+1, want)
		}
		keys = append(keys, key)
	}
	if len(keys) == 0 {
		return nil, fmt.Errorf("the file has no key, %s", want)
	}
	return keys, nil
}
