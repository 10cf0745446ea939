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
	"sync"

	"github.com/tidemark/tidemark/internal/human"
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
		keys, err := parseKeys(data)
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
	_ = file.Sync()
	if dir, err := os.Open(filepath.Dir(path)); err == nil {
		_, _ = dir.Sync(), dir.Close()
	}
	return data, info.Mode().IsRegular(), err
}

// parseKeys returns the keys in a file. No error quotes the file.
func parseKeys(data []byte) (keys []Key, err error) {
	const want = "want 64 hexadecimal digits: convert a key in another form, or make one with: openssl rand -hex 32"
	if len(data) > maxKeyFile {
		return nil, fmt.Errorf("the file has more than %d bytes, and so is no key file", maxKeyFile)
	}
	if data, err = human.Text(data); err != nil {
		return nil, fmt.Errorf("%w; for a key, %s", err, want)
	}
	for i, line := range bytes.Split(data, []byte("\n")) {
		line, _, _ = bytes.Cut(line, []byte("#"))
		if line = bytes.TrimSpace(line); len(line) == 0 {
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
