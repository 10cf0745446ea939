package codec

import (
	"crypto/aes"
	"crypto/cipher"
	"crypto/hkdf"
	"crypto/rand"
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/tidemark/tidemark/segment"
)

// Sizes in bytes.
const (
	idSize   = 4
	headSize = idSize + 8         // with the salt
	overhead = headSize + 12 + 16 // with the nonce and the tag
	maxFile  = 32 << 30           // half of what GCM allows
)

// A subkey encrypts subkeyUnits units: one for each message, and one for each unitBytes bytes. So the
// chance that two of its random nonces are equal is below 2^-44.
const (
	subkeyUnits = 1 << 26
	unitBytes   = 4 << 10
)

// askEvery limits how often readers ask again for keys that were missing.
const askEvery = time.Second

// kind is authenticated with the data, so that no record can pass for a meta or a file.
type kind byte

const (
	kindRecord = kind(segment.TypeRecord)
	kindMeta   = kind(segment.TypeMeta)
	kindFile   = kind(0)
)

// ofRecords has the associated data of a record at twice its codec, which saves an allocation.
var ofRecords = []byte{1, 0, 1, 1, 1, 2, 1, 3, 1, 4, 1, 5, 1, 6}

// associated returns the associated data of GCM.
func associated(k kind, form segment.Codec, label []byte) []byte {
	if k == kindRecord {
		return ofRecords[2*form:][:2]
	}
	return append([]byte{byte(k), byte(form)}, label...)
}

// KeyOfFile is [segment.KeyOf] for the result of [Codec.EncodeFile].
func KeyOfFile(stored []byte) segment.KeyID {
	if len(stored) == 0 {
		return 0
	}
	return segment.KeyOf(segment.Codec(stored[0]), stored[1:])
}

// keyring is a [ring]. Through an interface, only a program that calls [New] links the encryption.
type keyring interface {
	reload(accept func([]Key) error) error
	find(id segment.KeyID) (Key, error)
	ids() []segment.KeyID
	newest() segment.KeyID
	encrypt(dst, associated, data []byte) []byte
	decrypt(dst, associated, stored []byte) ([]byte, error)
}

// ring has the keys of a Codec. It never forgets one, so a read cannot lose its key.
type ring struct {
	supply func() ([]Key, error)

	writer  atomic.Pointer[subkey]
	readers [64]atomic.Pointer[subkey] // by the last byte of the salt
	keys    sync.Map                   // segment.KeyID: Key

	listed atomic.Pointer[[]segment.KeyID] // by the last reload that has succeeded

	// mu is held during supply.
	mu struct {
		sync.Mutex
		missed  map[segment.KeyID]bool // the ids that a reader has asked for
		askedAt time.Time              // by a reader, for any id
		err     error                  // of that call
	}
}

func newRing(supply func() ([]Key, error)) *ring {
	r := &ring{supply: supply}
	r.mu.missed = map[segment.KeyID]bool{}
	return r
}

// ids returns the ids of the keys of the last reload that has succeeded.
func (r *ring) ids() []segment.KeyID { return slices.Clone(*r.listed.Load()) }

// newest returns the id of the key that encrypts.
func (r *ring) newest() segment.KeyID {
	return segment.KeyOf(segment.CodecEncrypted, r.writer.Load().head[:])
}

// subkey is a key with a salt.
type subkey struct {
	head [headSize]byte
	key  Key
	gcm  cipher.AEAD
	used atomic.Int64 // units
}

func newSubkey(key Key, head [headSize]byte) *subkey {
	block, err := aes.NewCipher(derive(key, head[idSize:], "tidemark data key", len(key)))
	if err != nil {
		panic(err) // the key has a valid size
	}
	gcm, err := cipher.NewGCMWithRandomNonce(block)
	if err != nil {
		panic(err) // the block is of package aes
	}
	return &subkey{head: head, key: key, gcm: gcm}
}

func drawSubkey(key Key) *subkey {
	var head [headSize]byte
	binary.LittleEndian.PutUint32(head[:], uint32(key.ID()))
	rand.Read(head[idSize:])
	return newSubkey(key, head)
}

func derive(key Key, salt []byte, purpose string, size int) []byte {
	b, err := hkdf.Key(sha256.New, key[:], salt, purpose, size)
	if err != nil {
		panic(err) // the sizes are constant and valid
	}
	return b
}

// reload refuses a list that lacks the key in use. That is the wrong file, or somebody has replaced it
// instead of adding to it. The next start would lack the key.
func (r *ring) reload(accept func([]Key) error) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	keys, err := r.learn()
	if err != nil {
		return err
	}
	if w := r.writer.Load(); w != nil && !slices.Contains(keys, w.key) {
		return fmt.Errorf("%w: the new keys lack the key %v, which has encrypted the newest data", ErrKey, w.key.ID())
	}
	if err := accept(keys); err != nil {
		return err
	}
	ids := make([]segment.KeyID, len(keys))
	for i, key := range keys {
		ids[i] = key.ID()
	}
	r.listed.Store(&ids)
	r.writer.Store(drawSubkey(keys[len(keys)-1]))
	return nil
}

// learn adds and returns the keys of supply. Requires mu.
func (r *ring) learn() ([]Key, error) {
	keys, err := r.supply()
	if err != nil {
		return nil, fmt.Errorf("%w: %v", ErrKey, err) // not wrapped: fs.ErrNotExist would say that there is no log
	}
	if len(keys) == 0 {
		return nil, fmt.Errorf("%w: the list of keys is empty", ErrKey)
	}
	for i, key := range keys {
		if key == (Key{}) {
			return nil, fmt.Errorf("%w: key number %d has only zeros, want random bytes", ErrKey, i+1)
		}
		if had, _ := r.keys.LoadOrStore(key.ID(), key); had != key {
			return nil, fmt.Errorf("%w: key number %d has the id %v of another key: make a new one", ErrKey, i+1, key.ID())
		}
	}
	return keys, nil
}

// find returns the key with that id. If it is not known, another process may have added it.
func (r *ring) find(id segment.KeyID) (Key, error) {
	if key, ok := r.keys.Load(id); ok {
		return key.(Key), nil
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if !r.mu.missed[id] || time.Since(r.mu.askedAt) >= askEvery {
		_, r.mu.err = r.learn()
		r.mu.askedAt = time.Now()
		r.mu.missed[id] = true
	}
	if key, ok := r.keys.Load(id); ok {
		return key.(Key), nil
	}
	if r.mu.err != nil {
		return Key{}, fmt.Errorf("%w; the data needs the key %v", r.mu.err, id)
	}
	return Key{}, fmt.Errorf("%w: the data needs the key %v, which is not among the given ones", ErrKey, id)
}

func (r *ring) encrypt(dst, associated, data []byte) []byte {
	w := r.writer.Load()
	if w.used.Add(1+int64(len(data)/unitBytes)) >= subkeyUnits {
		r.writer.CompareAndSwap(w, drawSubkey(w.key))
	}
	return w.gcm.Seal(append(dst, w.head[:]...), nil, data, associated)
}

// decrypt appends the data to dst. After an error it returns dst.
func (r *ring) decrypt(dst, associated, stored []byte) ([]byte, error) {
	if len(stored) < overhead {
		return dst, damage("encrypted data of %d bytes, want at least %d", len(stored), overhead)
	}
	head, id := [headSize]byte(stored), segment.KeyOf(segment.CodecEncrypted, stored)
	slot := &r.readers[int(head[headSize-1])%len(r.readers)]
	s := slot.Load()
	if s == nil || s.head != head {
		key, err := r.find(id)
		if err != nil {
			return dst, err
		}
		s = newSubkey(key, head)
		slot.Store(s)
	}
	data, err := s.gcm.Open(dst, nil, stored[headSize:], associated)
	if err != nil {
		return dst, damage("the data was changed after the key %v encrypted it", id)
	}
	return data, nil
}
