package wal

import (
	"encoding/binary"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/segment"
)

func TestNewerVersionIsNoDamage(t *testing.T) {
	for what, c := range map[string]struct {
		file string
		offs []int64
	}{
		"segment": {segment1, []int64{8, 2048 + 8}},
		"FRONT":   {frontFile, []int64{8, 4096 + 8}},
	} {
		t.Run(what, func(t *testing.T) {
			l := open(t, Options{}).fill(3)
			l.close()
			for _, off := range c.offs {
				change(t, l.fs, c.file, off, "\x02\x00")
			}
			for _, mode := range []RecoveryMode{Strict, Paranoid, PointInTime} {
				refused(t, l.memory(), Options{ReuseLSNs: true, Recovery: mode}, ErrVersion, c.file, "version 2")
			}
			refused(t, l.memory(), Options{ReadOnly: true}, ErrVersion, c.file)
			for _, off := range c.offs {
				change(t, l.fs, c.file, off, "\x01\x00")
			}
			l.openAgain().is(1, 3)
		})
	}
}

func TestWhatALaterVersionWritesIsNeitherReadNorCut(t *testing.T) {
	for what, edit := range map[string]func(frame []byte){
		"frame type 6":   func(b []byte) { b[4] = 6 },
		"frame type 127": func(b []byte) { b[4] = 127 },
		"a gap of 2":     func(b []byte) { b[6] = 2 },
		"flags 0x80":     func(b []byte) { b[5] = 0x80 }, // a codec
	} {
		r := newRawLog(t)
		w := r.segment(segment.Pin{})
		b := draft("y")
		edit(b[segment.GroupHeaderSize:])
		require.NoError(t, w.Write(b))
		for _, mode := range []RecoveryMode{Strict, Paranoid, PointInTime} {
			refused(t, r.fs, Options{ReuseLSNs: true, Recovery: mode}, ErrVersion, what)
		}
	}
}

func TestFramesThatAReaderMaySkipAreSkipped(t *testing.T) {
	for _, typ := range []byte{128, 255} {
		r := newRawLog(t)
		w := r.segment(segment.Pin{})
		b := draft("of a later version")
		b[segment.GroupHeaderSize+4] = typ
		require.NoError(t, w.Write(b))
		require.NoError(t, w.Write(draft("y")))
		l := open(t, Options{FS: r.fs})
		l.want = map[LSN]string{1: "x", 2: "y"}
		l.exact(1, 2)
	}
}

func TestRewrittenSegmentIsOfANewerVersion(t *testing.T) {
	for origin := int64(72); origin < 120; origin += 8 {
		l := open(t, Options{}).fill(2)
		l.close()
		for _, at := range []int64{0, 2048} {
			change(t, l.opts.FS, segment1, at+origin, "\x01")
			sum := segment.Hash(content(t, l.opts.FS, segment1)[at : at+2040])
			change(t, l.opts.FS, segment1, at+2040, string(binary.LittleEndian.AppendUint64(nil, sum)))
		}
		refused(t, l.memory(), Options{}, ErrVersion, "rewritten")
	}
}
