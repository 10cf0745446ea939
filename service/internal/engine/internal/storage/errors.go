package storage

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"regexp"
	"strings"

	"github.com/tidemark/tidemark/internal/shellquote"
	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/service/internal/entry"
	"github.com/tidemark/tidemark/service/reason"
	"github.com/tidemark/tidemark/wal"
)

// Translate gives an error of package wal or entry its reason. where names the log.
func Translate(where string, err error) error {
	if err == nil || reason.Of(err) != reason.None {
		return err
	}
	e := reason.New(ReasonOf(err), "%s: %w", where, InOwnWords(err))
	if damage, ok := errors.AsType[*wal.CorruptError](err); ok {
		e.Info.Lsn, e.Info.Path = uint64(damage.LSN), reason.Text(damage.Path)
	}
	return e
}

// InOwnWords replaces the text of an error whose remedy is for a program with a log of its own, and would harm a server.
func InOwnWords(err error) error {
	switch {
	case errors.Is(err, wal.ErrNeedsJournal):
		problem, _, _ := strings.Cut(err.Error(), ". Put both back")
		return plainError{err, problem + "; run tidemark verify"}
	case errors.Is(err, wal.ErrRestored):
		return plainError{err, "walctl has copied it or given up records of it, so the member may have lost votes and entries"}
	case errors.Is(err, wal.ErrOwned):
		return plainError{err, "its write-ahead log belongs to a member of a cluster, or to another program: " +
			"if it was moved or mounted by mistake, put the right directory in its place; otherwise run tidemark verify"}
	}
	return err
}

func ReasonOf(err error) reason.Reason {
	switch {
	case errors.Is(err, wal.ErrUnknownOutcome), errors.Is(err, context.Canceled), errors.Is(err, context.DeadlineExceeded):
		return reason.UnknownOutcome
	case errors.Is(err, wal.ErrFailed):
		return reason.Failed
	case errors.Is(err, wal.ErrNoSpace), vfs.IsFull(err):
		return reason.NoSpace
	case errors.Is(err, wal.ErrCorrupt), errors.Is(err, wal.ErrNeedsJournal), errors.Is(err, wal.ErrRestored), errors.Is(err, wal.ErrOwned),
		errors.Is(err, entry.ErrMalformed):
		return reason.Corrupt
	case errors.Is(err, wal.ErrVersion), errors.Is(err, entry.ErrVersion):
		return reason.Unsupported
	case errors.Is(err, wal.ErrClosed):
		return reason.Stopping
	}
	return reason.Failed
}

// Failure returns the error of a write-ahead log that takes no appends until it is opened again.
func Failure(where string, log *wal.Log) error {
	if err := log.Err(); errors.Is(err, wal.ErrFailed) {
		return reason.New(reason.Failed, "%s takes no appends until the server is restarted: %w", where, err)
	}
	return nil
}

// ErrStopping is the error of calls after Close.
var ErrStopping = reason.New(reason.Stopping, "the server is stopping")

const damagedFile = "damaged" // has the error that a member has met

// damagedSegment finds the write-ahead log of a segment that a message names. The advice starts from
// the message, because the file "damaged" has nothing else.
var damagedSegment = regexp.MustCompile(`\b(meta|journal|logs[/\\]\d+[/\\][\d.]+[/\\](?:wal|runs[/\\][0-9a-z-]+))[/\\][0-9a-f]+\.seg\b`)

// MemberAdvice returns the steps for a problem of a member, one a line.
//
// A repair comes first, since it needs no majority. It restores the bytes that the member has
// written, so the member keeps its promises. Any step that drops entries would break them.
func (d *Dir) MemberAdvice(problem string) string {
	dir, name := d.Path, cmp.Or(d.Name, d.Identity().Name)
	steps := []string{"Keep this member stopped, and keep its directory. This lists all damage: tidemark verify " + shellquote.Word(dir)}
	replace := "To replace it"
	if found := damagedSegment.FindStringSubmatch(problem); found != nil {
		replace = "If the damage stays, replace the member. To do so"
		steps = append(steps,
			"First try the repair, which undoes a flipped bit and loses nothing: walctl repair "+shellquote.Word(filepath.Join(dir, found[1])),
			fmt.Sprintf(`If it prints "repaired", and ends with "sound" or "torn", remove %q if that exists, and start the member.`, filepath.Join(dir, damagedFile)))
	}
	return strings.Join(append(steps,
		"Never pass -accept-loss to walctl repair, run walctl drop, cut a log or restore a copy: the others rely on this member's records.",
		replace+", a majority of the voters must run without it: see tidemark status.",
		"Only then move its directory away, start it on an empty one without --bootstrap, and run: tidemark members replace "+name,
		"Without a majority, discard no directory. Start or repair the other members. The last resort is: tidemark promote --force",
	), "\n")
}

var lostFile = regexp.MustCompile(`is gone|is missing|are missing`)

// giveUpLog follows a condition. A log cannot drop one partition, so the operator rebuilds the whole log.
const giveUpLog = "the log must be made anew. Stop its producers, and save each partition with " +
	"tidemark read --log LOG --partition N --json > FILE, or a damaged one with tidemark dump. " +
	"Then run tidemark logs delete LOG, create the log again, and fill it with tidemark append --log LOG --partition N --records -f FILE"

// CopyAdvice returns the steps for a damaged replica whose partition has no sound majority.
func (d *Dir) CopyAdvice(at Location, problem string) string {
	return fmt.Sprintf("Start the members that are down. If that is not enough, %s. "+
		"The last resort is tidemark promote --force for a member with a whole copy. If no member has one, %s",
		d.repairSteps(at, problem), giveUpLog)
}

// OnlyCopyAdvice returns the steps for a damaged replica whose partition has no other.
func (d *Dir) OnlyCopyAdvice(at Location, problem string) string {
	return fmt.Sprintf("No other member has a copy, so %s. If that is not possible or does not help, %s",
		d.repairSteps(at, problem), giveUpLog)
}

func (d *Dir) repairSteps(at Location, problem string) string {
	repair := "undo the move or the unmount that has taken its files (never use a copy)"
	if found := damagedSegment.FindStringSubmatch(problem); found != nil && !lostFile.MatchString(problem) {
		repair = fmt.Sprintf("run walctl repair %s (for a large batch with -search 1048576, and never with -accept-loss)",
			shellquote.Word(filepath.Join(d.Path, found[1])))
	}
	return fmt.Sprintf("stop %s, %s, remove %q if that exists, and start it", cmp.Or(d.Name, d.Identity().Name), repair, at.DamageMark())
}

// AdviseMember adds the remedy to an error about a damaged member.
func (d *Dir) AdviseMember(err error) error {
	if reason.Of(err) != reason.Corrupt {
		return err
	}
	return WithAdvice(err, "A damaged member must not vote.\n"+d.MemberAdvice(reason.InfoOf(err).Message))
}

// MarkDamaged writes the file "damaged". Its first line is the problem.
func (d *Dir) MarkDamaged(cause error) error {
	problem := strings.ReplaceAll(reason.InfoOf(cause).Message, "\n", "; ")
	return d.Replace(filepath.Join(d.Path, damagedFile), fmt.Appendf(nil, "%s\n\n%s\n", problem, d.MemberAdvice(problem)))
}

// CheckNotDamaged returns an error if the member has met damage before.
func (d *Dir) CheckNotDamaged() error {
	path := filepath.Join(d.Path, damagedFile)
	damage, err := d.Read(path)
	if err == nil {
		problem, _, _ := strings.Cut(strings.TrimSpace(string(damage)), "\n\n") // the advice follows
		return reason.New(reason.Corrupt, "%s says that this member is damaged: %s", path, problem)
	} else if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}

// WithAdvice appends sentences to an error that has a reason.
func WithAdvice(err error, advice string) error {
	info := reason.InfoOf(err)
	advised := reason.New(info.Reason, "%w. %s", plainError{err, info.Message}, advice)
	advised.Info.Lsn, advised.Info.Path = info.Lsn, info.Path
	return advised
}

// plainError is an error without its reason in the text.
type plainError struct {
	error
	text string
}

func (e plainError) Error() string { return e.text }
func (e plainError) Unwrap() error { return e.error }
