package content

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"strconv"

	"github.com/tidemark/tidemark/cmd/walctl/internal/words"
	"github.com/tidemark/tidemark/recovery"
	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/streams"
)

// IsSet reports whether the log is a set of streams. The log may be damaged, and plan may be nil.
func (l Log) IsSet(ctx context.Context, plan *recovery.Plan) bool {
	return l.Kind(ctx, plan).HasStreams
}

// OpenSet opens the set. Its errors are those of [streams.Open].
func (l Log) OpenSet(o streams.Options) (*streams.Set, error) {
	o.Log.FS = cmp.Or(o.Log.FS, l.FS)
	o.Log.MustExist = true
	o.Log.Codec = l.Keys.Codec()
	set, err := streams.Open(l.Path, &o)
	return set, cmp.Or(errors.Unwrap(err), err) // without the names of the package and the directory
}

// ReadSet opens the set for reading.
func (l Log) ReadSet() (*streams.Set, error) {
	return l.OpenSet(streams.Options{Log: wal.Options{ReadOnly: true, ShowUnsynced: l.ShowUnsynced}})
}

// ReadStream opens the set for reading, and returns one of its streams. The caller closes the set.
func (l Log) ReadStream(name string) (*streams.Set, *streams.Stream, error) {
	set, err := l.ReadSet()
	if errors.Is(err, streams.ErrForeign) {
		return nil, nil, fmt.Errorf("-stream is for a set of streams, and %s has a plain log", l.Path)
	} else if err != nil {
		return nil, nil, l.Explain(err)
	}
	st, err := l.StreamNamed(set, name)
	if err != nil {
		_ = set.Close() // it was only read
		return nil, nil, err
	}
	return set, st, nil
}

// StreamName returns the name of a stream. text may be in quotes, as walctl prints it.
func StreamName(text string) string {
	if unquoted, err := strconv.Unquote(text); err == nil && text[0] == '"' {
		return unquoted
	}
	return text
}

// StreamNamed returns a stream of the set, by a text for [StreamName].
func (l Log) StreamNamed(set *streams.Set, text string) (*streams.Stream, error) {
	name := StreamName(text)
	st, err := set.Stream(name)
	if errors.Is(err, fs.ErrNotExist) {
		err = fmt.Errorf("%s has no stream %q: \"walctl ls\" lists the streams", l.Path, name)
	}
	return st, err
}

// UncheckedNote says why a command has not looked into a set.
func UncheckedNote(why error) string {
	return "The checksums of the log were checked, but not the streams in it: " + words.Undecoded(why)
}
