package recovery

import (
	"fmt"

	"github.com/tidemark/tidemark/segment"
)

// This file judges the end of a single file, for tools that show the files themselves.

// Rest says what follows the last valid group of a file.
type Rest uint8

// The kinds of rest.
const (
	RestNone    Rest = iota // the file ends there
	RestZeros               // space that was never written
	RestTorn                // bytes that do not verify, and no watermark in the file covers them
	RestInvalid             // bytes that were durable and do not verify, or are of a newer version
)

// ReadRest returns what follows the place where sc has stopped, and what these bytes claim. sc is a scan of f up to its
// size. The error is one of the file.
func ReadRest(f *segment.File, size int64, sc *segment.Scanner) (Rest, segment.Claims, error) {
	stop := sc.Stop()
	if stop.Kind == segment.StopRead {
		return RestInvalid, segment.Claims{}, fmt.Errorf("%s: at %d: %w", f.Path, stop.Off, stop.Err)
	}
	claims, err := new(segment.Scanner).Claims(f, stop.Off, size)
	_, inGroup := sc.GroupEnd()
	switch {
	case err != nil, stop.Kind == segment.StopVersion, wasDurable(stop.Off, claims.Durable):
		return RestInvalid, claims, err
	case stop.Kind == segment.StopLimit:
		return RestNone, claims, nil
	case sc.Off() == stop.Off && claims.Zero && !inGroup:
		return RestZeros, claims, nil
	}
	return RestTorn, claims, nil
}

// StoppedAtZeros reports whether sc has stopped at zeros in place of the header of a group. It reads nothing.
func StoppedAtZeros(sc *segment.Scanner) bool {
	return sc.Stop().Kind != segment.StopRead && sc.Blank()
}

// UsedFrom returns the offset after the last byte in use in f, or off if there is none from off on. f has a header and size
// bytes. The error is one of the file.
func UsedFrom(f *segment.File, off, size int64) (int64, error) {
	claims, err := new(segment.Scanner).Claims(f, off, size)
	return claims.Used, err
}

// HasLaterGroups reports whether a group after the opening group of f has a valid header. f has a header and size bytes.
// The error is one of the file.
func HasLaterGroups(f *segment.File, size int64) (bool, error) {
	later, err := new(segment.Scanner).Claims(f, segment.HeaderSize+segment.GroupHeaderSize, size)
	return later.Headers > 0, err
}
