package codec_test

import (
	"bytes"
	"crypto/aes"
	"crypto/cipher"
	"crypto/hkdf"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"io/fs"
	"runtime"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/format/codec"
	"github.com/tidemark/tidemark/internal/testkit/codectest"
	"github.com/tidemark/tidemark/segment"
)

func with(t testing.TB, keys *codectest.Keys) *codec.Codec {
	c, err := codec.New(keys.Get, codectest.Runs{}, false)
	require.NoError(t, err)
	return c
}

func decode(c *codec.Codec, form segment.Codec, stored []byte) (string, error) {
	data, err := c.Decode(new(codec.Buffer), form, stored)
	return string(data), err
}

// decrypt follows section 10 of package segment, and shares no code with the package.
func decrypt(t *testing.T, key codec.Key, stored []byte, associated string) string {
	id, err := hkdf.Key(sha256.New, key[:], nil, "tidemark key id", 16)
	require.NoError(t, err)
	require.Equal(t, id[:4], stored[:4])
	subkey, err := hkdf.Key(sha256.New, key[:], stored[4:12], "tidemark data key", 32)
	require.NoError(t, err)
	block, err := aes.NewCipher(subkey)
	require.NoError(t, err)
	gcm, err := cipher.NewGCM(block)
	require.NoError(t, err)
	data, err := gcm.Open(nil, stored[12:24], stored[24:], []byte(associated))
	require.NoError(t, err)
	return string(data)
}

func TestBytesAreAsTheFormatSays(t *testing.T) {
	key, c := codec.Key{7}, with(t, codectest.NewKeys(7))
	stored, form := c.Encode(nil, []byte("tide"))
	require.Equal(t, segment.CodecEncrypted, form)
	require.Len(t, stored, 4+c.Overhead())
	require.Equal(t, "tide", decrypt(t, key, stored, "\x01\x04"))

	stored, form = c.Encode(nil, bytes.Repeat([]byte("x"), 200))
	require.Equal(t, segment.CodecEncrypted|segment.CodecS2, form)
	require.Equal(t, "\xc8\x01\xc8x", decrypt(t, key, stored, "\x01\x05"))

	m := c.ForLog(func([]byte) int { return 4 }).EncodeMeta([]byte("termvote"))
	require.Equal(t, "\x04\x00\x00\x00term", string(m.Stored[:8]))
	require.Equal(t, "vote", decrypt(t, key, m.Stored[8:], "\x02\x04term"))

	file, err := c.EncodeFile(nil, []byte("name"), []byte("state"))
	require.NoError(t, err)
	require.EqualValues(t, 4, file[0])
	require.Equal(t, "state", decrypt(t, key, file[1:], "\x00\x04name"))
	require.Equal(t, key.ID(), codec.KeyOfFile(file))
}

func TestNoChangedBitIsAccepted(t *testing.T) {
	c := with(t, codectest.NewKeys(1)).ForLog(func([]byte) int { return 2 })
	record, form := c.Encode(nil, []byte("record"))
	meta := c.EncodeMeta([]byte("a meta")).Stored
	for bit := range 8 * len(meta) {
		flipped := func(b []byte) []byte {
			b = bytes.Clone(b)
			b[bit/8%len(b)] ^= 1 << (bit % 8)
			return b
		}
		_, err := decode(c, form, flipped(record))
		_, metaErr := c.DecodeMeta(form, flipped(meta))
		for _, err := range []error{err, metaErr} {
			require.True(t, errors.Is(err, segment.ErrCorrupt) || errors.Is(err, codec.ErrKey), "bit %d: %v", bit, err)
		}
	}
}

func TestOneKindOfDataDoesNotPassForAnother(t *testing.T) {
	c := with(t, codectest.NewKeys(1))
	record, form := c.Encode(nil, []byte("\x02\x02x")) // also valid as compressed data
	_, asCompressed := decode(c, form|segment.CodecS2, record)
	_, asMeta := c.DecodeMeta(form, append(make([]byte, 4), record...))
	_, asFile := c.DecodeFile(nil, append([]byte{byte(form)}, record...))
	file, err := c.EncodeFile(nil, []byte("a"), nil)
	require.NoError(t, err)
	_, asOtherFile := c.DecodeFile([]byte("b"), file)
	for _, err := range []error{asCompressed, asMeta, asFile, asOtherFile} {
		require.ErrorIs(t, err, segment.ErrCorrupt)
	}
}

func TestSaltChangesLongBeforeTheLimitOfGCM(t *testing.T) {
	c := with(t, codectest.NewKeys(1))
	salt := func(size int) string {
		stored, form := c.Encode(nil, bytes.Repeat([]byte("ab"), size/2))
		_, err := decode(c, form, stored)
		require.NoError(t, err)
		return string(stored[4:12])
	}
	first := salt(0)
	c.Use(1<<26 - 10)
	require.Equal(t, first, salt(0))
	require.Equal(t, first, salt(40<<10), "it counts as 11 messages")
	require.NotEqual(t, first, salt(0))
}

func TestRecordIsCompressedOnlyIfItsFrameGetsSmaller(t *testing.T) {
	c, err := codec.New(nil, codectest.Runs{}, false)
	require.NoError(t, err)
	for record, want := range map[string]segment.Codec{"": 0, "abcdefghijklmnop": 0, "xxxxxxxx": 0, "xxxxxxxxx": segment.CodecS2} {
		stored, form := c.Encode([]byte("before"), []byte(record))
		require.Equal(t, want, form, record)
		got, err := decode(c, form, bytes.TrimPrefix(stored, []byte("before")))
		require.NoError(t, err)
		require.Equal(t, record, got)
	}
	_, form := c.Compress(nil, make([]byte, codec.MaxExpanded+1))
	require.Zero(t, form, "no reader would expand it")
}

func TestSizeAboveTheBoundAllocatesNothing(t *testing.T) {
	c, err := codec.New(nil, codectest.Runs{}, false)
	require.NoError(t, err)
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	_, err = decode(c, segment.CodecS2, binary.AppendUvarint(nil, codec.MaxExpanded+1))
	runtime.ReadMemStats(&after)
	require.ErrorIs(t, err, segment.ErrCorrupt)
	require.Less(t, after.TotalAlloc-before.TotalAlloc, uint64(1<<20))
}

func TestBadKeysAreRefused(t *testing.T) {
	for says, keys := range map[string]func() ([]codec.Key, error){
		"the list of keys is empty":   codectest.NewKeys().Get,
		"key number 2 has only zeros": codectest.NewKeys(1, 0).Get,
		"does not exist":              func() ([]codec.Key, error) { return nil, fs.ErrNotExist },
	} {
		_, err := codec.New(keys, nil, false)
		require.ErrorIs(t, err, codec.ErrKey)
		require.ErrorContains(t, err, says)
		require.NotErrorIs(t, err, fs.ErrNotExist, "that would say that there is no log")
	}
}

func TestKeysWithOneIDAreRefused(t *testing.T) {
	var a, b codec.Key
	binary.LittleEndian.PutUint32(a[:], 38238)
	binary.LittleEndian.PutUint32(b[:], 170582)
	require.Equal(t, a.ID(), b.ID())
	_, err := codec.New(func() ([]codec.Key, error) { return []codec.Key{a, b}, nil }, nil, false)
	require.ErrorContains(t, err, "of another key")
}

func TestReadAsksForAMissingKeyOnceASecond(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		keys := codectest.NewKeys(1)
		c := with(t, keys)
		stored, form := with(t, codectest.NewKeys(2)).Encode(nil, []byte("newer"))
		for range 100 {
			_, err := decode(c, form, stored)
			require.ErrorIs(t, err, codec.ErrKey)
			require.ErrorContains(t, err, codec.Key{2}.ID().String())
		}
		require.Equal(t, 2, keys.Calls())

		keys.Set(1, 2)
		time.Sleep(time.Second)
		got, err := decode(c, form, stored)
		require.NoError(t, err)
		require.Equal(t, "newer", got)
		own, _ := c.Encode(nil, nil)
		require.Equal(t, codec.Key{1}.ID(), segment.KeyOf(form, own), "only Reload changes the key that encrypts")
	})
}

func TestReloadForgetsNoKeyAndAnErrorChangesNothing(t *testing.T) {
	keys := codectest.NewKeys(1)
	c := with(t, keys)
	old, form := with(t, keys).Encode(nil, []byte("old"))
	encrypts := func() segment.KeyID {
		stored, form := c.Encode(nil, nil)
		return segment.KeyOf(form, stored)
	}
	for _, wrong := range [][]byte{{1, 2, 0}, {2}} {
		keys.Set(wrong...)
		require.ErrorIs(t, c.Reload(), codec.ErrKey)
		require.Equal(t, codec.Key{1}.ID(), encrypts())
	}
	for _, right := range [][]byte{{1, 2}, {2}} {
		keys.Set(right...)
		require.NoError(t, c.Reload())
		require.Equal(t, codec.Key{2}.ID(), encrypts())
	}
	_, err := decode(c, form, old)
	require.NoError(t, err)
}

func TestPoolKeepsNoLargeBuffer(t *testing.T) {
	b := codec.Borrow()
	b.B = make([]byte, 3<<20)
	b.Return()
	require.Zero(t, cap(b.B))
}

// FuzzDecode decodes arbitrary bytes as each kind of data, and encodes them too.
func FuzzDecode(f *testing.F) {
	c, err := codec.New(codectest.NewKeys(1).Get, codectest.Runs{}, true)
	require.NoError(f, err)
	record, _ := c.Encode(nil, make([]byte, 100))
	f.Add(byte(5), record)
	f.Add(byte(4), c.EncodeMeta([]byte("meta")).Stored)
	f.Add(byte(7), record)
	f.Add(byte(1), []byte("\x03\x03x"))
	f.Add(byte(4), []byte("\xff\xff\xff\xff"))
	f.Fuzz(func(t *testing.T, bits byte, data []byte) {
		_, err := decode(c, segment.Codec(bits), data)
		_, metaErr := c.DecodeMeta(segment.Codec(bits), data)
		_, fileErr := c.DecodeFile(nil, append([]byte{bits}, data...))
		for _, err := range []error{err, metaErr, fileErr} {
			known := []error{nil, segment.ErrCorrupt, segment.ErrVersion, codec.ErrKey}
			require.True(t, slices.ContainsFunc(known, func(kind error) bool { return errors.Is(err, kind) }), "%v", err)
		}

		stored, form := c.Encode(nil, data)
		require.LessOrEqual(t, len(stored), len(data)+c.Overhead())
		got, err := decode(c, form, stored)
		require.NoError(t, err)
		require.Equal(t, string(data), got)
		m := c.ForLog(func([]byte) int { return int(int8(bits)) }).EncodeMeta(data)
		m, err = c.DecodeMeta(m.Codec, m.Stored)
		require.NoError(t, err)
		require.Equal(t, string(data), string(m.Data))
		require.NotNil(t, m.Data, "an empty meta is a meta")
	})
}

func TestMissingKeysAreAskedForOnceAndThenOnceASecond(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var files [][]byte
		for n := range byte(3) {
			c, err := codec.New(codectest.NewKeys(1+n).Get, nil, false)
			require.NoError(t, err)
			file, err := c.EncodeFile(nil, nil, nil)
			require.NoError(t, err)
			files = append(files, file)
		}
		keys := codectest.NewKeys(9)
		c, err := codec.New(keys.Get, nil, false)
		require.NoError(t, err)
		for second := range 2 {
			for _, file := range slices.Repeat(files, 5) {
				_, err := c.DecodeFile(nil, file)
				require.ErrorContains(t, err, codec.KeyOfFile(file).String())
			}
			require.Equal(t, 1+len(files)+second, keys.Calls())
			time.Sleep(time.Second)
		}
	})
}
