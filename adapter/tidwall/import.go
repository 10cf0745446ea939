package wal

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"

	tidemark "github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/files"
	"github.com/tidemark/tidemark/wal/tidwallkit"
)

// ImportOptions are the options of [Import]. The zero value and nil import a log in the Binary
// format.
type ImportOptions struct {
	Format   LogFormat        // of the old log
	Progress func(Progress)   // called after each file of each stage, until Import returns; may be nil
	Log      tidemark.Options // of the new log during the import: see Options.Log
}

// Progress says how far an import is.
type Progress struct {
	Stage       string // "copy", and then "check"
	Done, Total int64  // bytes of the old files, in this stage
}

// Imported describes an imported log.
type Imported struct {
	First, Last uint64   // indexes; Last is First-1 if there are no entries
	Torn        TornTail // the zero value if there is none

	// EmptyAtEnd is the number of entries without data at the end of the log. A power loss may
	// leave zeros in a file, and each zero is an empty entry in the Binary format. If the program
	// writes no empty entries, drop them with [Log.TruncateBack], and check the entry before them.
	EmptyAtEnd uint64
}

// TornTail is an incomplete entry at the end of the old log. Import leaves it out.
type TornTail struct {
	Path         string
	Offset, Size int64 // bytes
}

// A batch of an import has at most so many bytes and entries. A larger entry is a batch of its own.
const (
	importBytes   = 1 << 20
	importEntries = 4096
)

var errChanged = errors.New("stop the program that writes the old log, and import again")

// Import copies a log of tidwall/wal to a new log. The arguments from and to are their directories.
// Import then reads both logs again and compares every entry. When it returns nil, the new log is
// durable. It has the permissions of the old one, before the umask.
//
// Import never changes the old log, and no program may write to it meanwhile. It holds one old file
// in memory at a time. During the copy and the comparison, [Open] refuses the new log with
// [ErrNotImported]. After an error or a crash, call Import again. If the new log is already a
// complete copy, Import only compares it. Otherwise it starts over.
//
// If the newest file ends inside an entry, Import leaves that entry out and reports it. The old
// files have no checksums. So Import cannot notice damage to the data of an entry. In the Binary
// format, a damaged size in the newest file may also look like a torn tail, and spoil all later
// entries.
//
// If an interrupted truncation has left a .START or .END file, the new log is as after that truncation.
//
// Test the errors with errors.Is:
//   - [ErrCorrupt]: the old log is damaged, lacks a file, or has the other format. The error says
//     where.
//   - [fs.ErrNotExist]: from has no log.
//   - [fs.ErrExist]: to has a log with other entries, or the log of another program.
//   - The error of ctx, of Tidemark, or of the file system, or one that says that the logs differ.
//   - One that says that from has a second log, and what to move away.
func Import(ctx context.Context, from, to string, opts *ImportOptions) (Imported, error) {
	o := *cmp.Or(opts, &ImportOptions{})
	var found Imported
	err := tidwallkit.Import(ctx, o.Log.FS, to, func(notify func(func())) (err error) {
		if progress := o.Progress; progress != nil {
			o.Progress = func(p Progress) { notify(func() { progress(p) }) }
		}
		found, err = importFrom(ctx, files.OS(), from, to, o)
		return err
	})
	if err != nil {
		return Imported{}, fmt.Errorf("tidwall: import: %w", err)
	}
	return found, nil
}

func importFrom(ctx context.Context, on files.FS, from, to string, opts ImportOptions) (Imported, error) {
	if opts.Format > JSON {
		return Imported{}, fmt.Errorf("ImportOptions.Format is %d, want Binary or JSON", opts.Format)
	}
	list, err := listSource(on, from)
	if err != nil {
		return Imported{}, err
	}
	dir, err := on.Stat(from)
	if err != nil {
		return Imported{}, err
	}
	if hasSegments(on, to) {
		return Imported{}, fmt.Errorf("%s has files of tidwall/wal, want a new directory: %w", to, fs.ErrExist)
	}
	if err := cmp.Or(checkOneLog(on, from), checkNotNested(on, from, to)); err != nil {
		return Imported{}, err
	}
	perm := list[0].perm
	if _, err := on.Stat(to); err == nil { // it may be open to more users than the old directory
		perm = inEffect(perm, dir.Mode())
	}
	o, err := (&Options{NoSync: true, DirPerms: dir.Mode().Perm() | 0o700, FilePerms: perm, Log: opts.Log}).withDefaults()
	if err != nil {
		return Imported{}, err
	}
	log, err := o.open(to)
	if errors.Is(err, tidemark.ErrOwned) {
		return Imported{}, fmt.Errorf("%w: %w", fs.ErrExist, err)
	}
	if err != nil {
		return Imported{}, err
	}
	if isNew(log) || bytes.HasPrefix(log.Meta(), []byte(metaName)) { // before the copy, since the old program may start at any time
		if err := o.guard(to); err != nil {
			return Imported{}, cmp.Or(err, log.Close())
		}
	}
	im := importer{source{on, opts.Format, list}, log, min(importBytes, o.Log.MaxRecordSize), opts.Progress}
	found, err := im.run(ctx, from, to)
	return found, cmp.Or(err, log.Close())
}

// inEffect returns the permissions of a file without those of the users who cannot enter its directory.
func inEffect(file, dir fs.FileMode) fs.FileMode {
	if dir&0o010 == 0 {
		file &^= 0o070
	}
	if dir&0o001 == 0 {
		file &^= 0o007
	}
	return file
}

// importer is one run of Import.
type importer struct {
	old       source
	log       *tidemark.Log
	batchSize int // bytes
	progress  func(Progress)
}

func (im *importer) run(ctx context.Context, from, to string) (Imported, error) {
	exists := fmt.Errorf("%s has another log, want a new directory: %w", to, fs.ErrExist)
	switch meta := string(im.log.Meta()); {
	case isNew(im.log), meta == metaImporting:
	case meta == metaReady && im.log.LastLSN() == 0: // the program was started too early
	case meta == metaReady && uint64(im.log.FirstLSN()) == im.old.files[0].first:
		// An earlier import may have failed after its commit point.
		found, err := im.check(ctx, from)
		if errors.Is(err, errChanged) {
			err = exists
		}
		return found, err
	default:
		return Imported{}, exists
	}
	if err := im.begin(); err != nil {
		return Imported{}, err
	}
	if err := im.copy(ctx); err != nil {
		return Imported{}, err
	}
	found, err := im.check(ctx, from)
	if err != nil {
		return Imported{}, err
	}
	return found, markReady(im.log) // the commit point
}

// begin drops the entries of an earlier attempt, and makes Open refuse the log.
func (im *importer) begin() error {
	if err := im.log.TruncateFront(im.log.LastLSN() + 1); err != nil { // unlike TruncateAll, it works on a full disk
		return err
	}
	var b tidemark.Batch
	b.TruncateAll(tidemark.LSN(im.old.files[0].first))
	b.SetMeta([]byte(metaImporting))
	if _, err := im.log.AppendBatch(&b); err != nil {
		return err
	}
	return im.log.Sync()
}

func (im *importer) copy(ctx context.Context) error {
	var b tidemark.Batch
	_, err := im.old.walk(func(_ uint64, data []byte) error {
		if b.Size()+len(data) > im.batchSize || b.Len() == importEntries {
			if _, err := im.log.AppendBatch(&b); err != nil {
				return err
			}
			b.Reset()
		}
		b.Add(data)
		return ctx.Err()
	}, im.report("copy"))
	if err == nil {
		_, err = im.log.AppendBatch(&b)
	}
	return err
}

func (im *importer) check(ctx context.Context, from string) (Imported, error) {
	r, err := im.log.NewReader(tidemark.LSN(im.old.files[0].first))
	if err != nil {
		return Imported{}, err
	}
	defer r.Close()
	found, err := im.old.walk(func(index uint64, data []byte) error {
		if !r.Next() || !bytes.Equal(r.Record().Data, data) {
			return cmp.Or(r.Err(), fmt.Errorf("entry %d differs from its copy: %w", index, errChanged))
		}
		return ctx.Err()
	}, im.report("check"))
	if err != nil {
		return Imported{}, err
	}
	if last := uint64(im.log.LastLSN()); last != found.Last {
		return Imported{}, fmt.Errorf("the copy ends with entry %d, want %d: %w", last, found.Last, errChanged)
	}
	if now, err := listSource(im.old.on, from); err != nil || !slices.Equal(now, im.old.files) {
		return Imported{}, cmp.Or(err, fmt.Errorf("the files in %s have changed: %w", from, errChanged))
	}
	return found, nil
}

func (im *importer) report(stage string) func(done, total int64) {
	return func(done, total int64) {
		if im.progress != nil {
			im.progress(Progress{stage, done, total})
		}
	}
}
