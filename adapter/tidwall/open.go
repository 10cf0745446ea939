package wal

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"strings"

	tidemark "github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/files"
)

// The meta of the log says whose it is, and whether it is ready for use.
const (
	metaName      = "tidwall/"
	metaReady     = metaName + "1\n"
	metaImporting = metaReady + "importing\n"
)

// Open opens the log in the directory path. If there is none, it creates the log and the directory.
// After a crash it cuts off the write that was interrupted. A nil opts means [DefaultOptions].
//
// The errors are [ErrEmptyLog], [ErrNotImported], [ErrForeign], one that names an invalid option,
// and those of [tidemark.Open], such as [tidemark.ErrLocked]. If the directory also has a log of
// tidwall/wal, the error names the files to move away.
//
// If durable data is damaged, the error is [tidemark.ErrCorrupt], and never [ErrCorrupt]. Programs
// for tidwall/wal take that one for an interrupted write, and cut the newest file.
func Open(path string, opts *Options) (*Log, error) {
	if path == ":memory:" {
		return nil, errors.New("tidwall: the path :memory: is not supported: set Options.Log.FS to Tidemark's NewMemFS()")
	}
	o, err := opts.withDefaults()
	if err != nil {
		return nil, err
	}
	if o.Log.FS == nil && hasSegments(files.OS(), path) {
		if err := checkOneLog(files.OS(), path); err != nil {
			return nil, fmt.Errorf("tidwall: %w", err)
		}
		return nil, fmt.Errorf("%w: %s has files of github.com/tidwall/wal: rename it to OLD, and run `tidwall-import OLD %[2]q`, "+
			"or call Import of github.com/tidemark/tidemark/adapter/tidwall", ErrNotImported, path)
	}
	log, err := o.open(path)
	if errors.Is(err, tidemark.ErrOwned) {
		return nil, fmt.Errorf("%w: %w", ErrForeign, err)
	}
	if err != nil {
		return nil, o.refusal(path, err)
	}
	l := &Log{log: log, opts: o}
	err = l.claim(path)
	if err == nil || err == ErrEmptyLog {
		err = cmp.Or(o.guard(path), err)
	}
	if err != nil {
		_ = log.Close() // err is the one to report
		return nil, err
	}
	return l, nil
}

// open opens the Tidemark log. When that creates a log, it makes the names of the directories
// durable.
func (o *Options) open(dir string) (*tidemark.Log, error) {
	if o.Log.FS == nil && !o.Log.MustExist && dir != "" {
		if err := os.MkdirAll(dir, o.DirPerms); err != nil {
			return nil, err
		}
	}
	return tidemark.Open(dir, &o.Log)
}

// refusal returns the error of Open for an error of [tidemark.Open].
func (o *Options) refusal(path string, err error) error {
	switch {
	case errors.Is(err, tidemark.ErrCorrupt):
		o.logDamage(err)
		return fmt.Errorf("tidwall: durable data is damaged, and this is no interrupted write: "+
			"cut or remove no file, and run `walctl repair %q`: %w", path, err)
	case errors.Is(err, tidemark.ErrLocked):
		return fmt.Errorf("tidwall: %w: unlike tidwall/wal, this package allows one Log for a directory: use that Log, or close it first", err)
	}
	return o.translate(err)
}

// claim gives a new log its meta. For any other log it returns the reason not to use it, or nil.
func (l *Log) claim(path string) error {
	first, last := l.log.Bounds()
	switch meta := string(l.log.Meta()); {
	case isNew(l.log):
		return l.opts.translate(markReady(l.log))
	case meta == metaImporting:
		return fmt.Errorf("%w: the import into %s did not finish: run it again", ErrNotImported, path)
	case !strings.HasPrefix(meta, metaName):
		return fmt.Errorf("%w: the meta of %s begins with %.32q, want %q", ErrForeign, path, meta, metaReady)
	case meta != metaReady:
		return fmt.Errorf("tidwall: the meta of %s begins with %.32q, want %q: %w", path, meta, metaReady, tidemark.ErrVersion)
	case first > last && last > 0 && !l.opts.AllowEmpty:
		return ErrEmptyLog
	}
	return nil
}

func isNew(log *tidemark.Log) bool { return len(log.Meta()) == 0 && log.LastLSN() == 0 }

func markReady(log *tidemark.Log) error {
	var b tidemark.Batch
	b.SetMeta([]byte(metaReady))
	_, err := log.AppendBatch(&b)
	return err
}
