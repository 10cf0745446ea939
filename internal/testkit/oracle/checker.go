package oracle

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"sync"

	"github.com/tidemark/tidemark/internal/frontfile"
	"github.com/tidemark/tidemark/internal/testkit/minimal"
	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/internal/vfs/memfs"
	"github.com/tidemark/tidemark/recovery"
	"github.com/tidemark/tidemark/segment"
	"github.com/tidemark/tidemark/wal"
)

// Checker opens logs on the images of disks that crashed. It opens each image once, even if several
// scripts lead to it, and remembers 16 bytes of each. Its methods may be called concurrently.
type Checker struct {
	mu     sync.Mutex
	images map[uint64]uint64 // hash of the image -> digest of the recovered log
	rows   map[string]int    // row of the decision table -> images that reached it
}

// NewChecker returns a Checker that has seen nothing.
func NewChecker() *Checker {
	return &Checker{images: map[uint64]uint64{}, rows: map[string]int{}}
}

// Images returns the number of distinct images.
func (k *Checker) Images() int {
	k.mu.Lock()
	defer k.mu.Unlock()
	return len(k.images)
}

// Rows returns how often the recovery has used each row of its decision table, by label.
func (k *Checker) Rows() map[string]int {
	k.mu.Lock()
	defer k.mu.Unlock()
	return maps.Clone(k.rows)
}

// Check opens the log on one image of a crashed disk. It returns an error if the recovered log is not
// allowed, or breaks a rule that holds for every log.
//
// If the image is new, Check returns it unchanged, and the recovered log. Otherwise img is nil.
func (k *Checker) Check(state *memfs.State, picks []int, opts wal.Options, allowed Allowed) (img *memfs.Mem, v View, err error) {
	image := state.Hash(picks) ^ uint64(opts.FirstLSN)*0x9e3779b97f4a7c15
	k.mu.Lock()
	digest, seen := k.images[image]
	k.mu.Unlock()
	if seen && allowed.has(digest) {
		return nil, v, nil
	}
	img = state.Image(picks)
	v, rows, err := recoverImage(img, opts, image)
	if err != nil {
		return nil, v, fmt.Errorf("%w%v", err, allowed)
	}
	isNew := k.add(image, v.Digest(), rows)
	if !isNew {
		img = nil
	}
	return img, v, allowed.Check(v)
}

// add remembers the recovered log. It returns false if the image is known already.
func (k *Checker) add(image, digest uint64, rows []string) bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	if _, seen := k.images[image]; seen {
		return false
	}
	k.images[image] = digest
	for _, row := range rows {
		k.rows[row]++
	}
	return true
}

// recoverImage opens the log in img and verifies what must hold for every log. It returns the
// contents, and the rows of the decision table that recovery reached. Some checks run only on a
// part of the images, which pick selects.
func recoverImage(img *memfs.Mem, opts wal.Options, pick uint64) (v View, rows []string, err error) {
	reached := map[string]bool{}
	if err := examineImage(img, reached); err != nil {
		return v, nil, err
	}
	v, report, first, err := openOn(img.Clone(), opts, nil)
	if err != nil {
		return v, nil, fmt.Errorf("open: %w", err)
	}
	for _, row := range report.Rows {
		reached[row] = true
	}
	switch pick >> 8 % 16 {
	case 0, 8:
		full := img.Clone()
		full.SetLimit(full.Used())
		err = sameOn(full, opts, v, "on a full disk")
		if vfs.IsFull(err) && !vfs.HasFile(img, filepath.Join(Dir, segment.FrontName)) {
			err = nil // the crash came before there was a log, and a new one takes space
		}
	case 1:
		o := opts
		o.Recovery = wal.PointInTime
		o.ReuseLSNs = true
		err = sameOn(img.Clone(), o, v, "with Recovery: PointInTime, ReuseLSNs: true")
	case 9:
		err = sameOnMinimal(img.Clone(), opts, v)
	case 2, 10:
		err = sameReadOnly(img, opts, v)
	case 3, 11:
		err = sameTwice(img.Clone())
	}
	if err != nil {
		return v, nil, err
	}
	if err := goOn(first, opts, v, pick); err != nil {
		return v, nil, fmt.Errorf("recovered log: %v\n  report: %s\n  %w", v, report, err)
	}
	for row := range reached {
		rows = append(rows, row)
	}
	return v, rows, nil
}

// examineImage verifies the whole log, as walctl verify does. A crash damages nothing durable, so a
// point-in-time recovery must plan the same steps as a strict one.
func examineImage(img *memfs.Mem, reached map[string]bool) error {
	before := img.Hash()
	plan, err := recovery.Examine(recovery.Config{FS: img, Dir: Dir, Full: true})
	if err != nil {
		if names, lerr := img.List(Dir); lerr != nil || len(names) == 0 {
			return nil // the crash came before the log had any file
		}
		return fmt.Errorf("examine: %w", err)
	}
	for _, row := range plan.Report.Rows {
		reached[row] = true
	}
	if img.Hash() != before {
		return errors.New("examine changed the disk")
	}
	if damage := plan.Report.Harmless; len(damage) > 0 {
		return fmt.Errorf("dropped records were durable, and are damaged: %w", damage[0])
	}
	if err := plan.Refusal(); err != nil {
		return fmt.Errorf("examine refuses the log: %w", err)
	}
	pit, err := recovery.Examine(recovery.Config{FS: img, Dir: Dir, Mode: recovery.PointInTime})
	if err != nil {
		return fmt.Errorf("examine with PointInTime: %w", err)
	}
	got := fmt.Sprint(pit.Steps(), pit.Chain, pit.Next, pit.Pin, pit.Meta)
	want := fmt.Sprint(plan.Steps(), plan.Chain, plan.Next, plan.Pin, plan.Meta)
	if got != want {
		return fmt.Errorf("point in time, and nothing is damaged:\n  got the plan  %s\n  want Strict's %s", got, want)
	}
	return nil
}

// goOn opens a recovered log again, which must change nothing. Then it appends three groups, closes
// the log or ends the process, and opens the log once more.
func goOn(m *memfs.Mem, opts wal.Options, v View, pick uint64) error {
	opts.KeepReady = false // with it, Open may begin a segment
	history := NewHistory(v)
	before := m.Clone()
	v2, again, m, err := openOn(m, opts, func(l *wal.Log) error {
		if err := sameFiles(l, before, m); err != nil {
			return err
		}
		err := appendGroups(NewDriver(l, opts, history, NoExcuse), pick)
		if err == nil && pick>>17%2 == 0 {
			err = l.Close()
		}
		return err
	})
	if err != nil {
		return fmt.Errorf("second open: %w", err)
	}
	if !v2.Equal(v) {
		return fmt.Errorf("the second open found another log: %v", v2)
	}
	if again.Tail != recovery.TailClean || again.Rewritten > 0 || again.FrontDamaged {
		return fmt.Errorf("the first open left something to repair: %s", again)
	}
	v3, _, _, err := openOn(m, opts, nil)
	if err != nil {
		return fmt.Errorf("third open: %w", err)
	}
	if !v3.Equal(history.Now()) {
		return fmt.Errorf("the third open found %v, want %v", v3, history.Now())
	}
	return nil
}

// appendGroups appends three groups: a batch, a record, and another batch. pick decides whether the
// batches have a meta.
func appendGroups(d *Driver, pick uint64) error {
	groups := []Op{
		AppendBatch.Of("one", "two, which is longer than the others", ""),
		Append.Of("four"),
		AppendBatch.Of("five", "six"),
	}
	for _, o := range groups {
		if o.Kind == AppendBatch && pick>>16%2 == 0 {
			o = o.WithMeta(o.Data[0])
		}
		if _, err := d.Do(o); err != nil {
			return err
		}
	}
	return nil
}

// sameFiles returns an error if Open has changed a file of l.
func sameFiles(l *wal.Log, before, now vfs.FS) error {
	paths := []string{filepath.Join(Dir, segment.FrontName)}
	for _, s := range l.Segments() {
		paths = append(paths, s.Path)
	}
	for _, path := range paths {
		a, err := readFile(before, path)
		if err != nil {
			return err
		}
		b, err := readFile(now, path)
		if err != nil {
			return err
		}
		if !bytes.Equal(a, b) && (path != paths[0] || !sameFront(a, b)) {
			return fmt.Errorf("open changed %s", path)
		}
	}
	return nil
}

// sameFront reports whether two versions of FRONT differ only in the newest segment. The log names
// that 100 ms after Open, which a slow machine may reach.
func sameFront(a, b []byte) bool {
	old, _, err := frontfile.Decode(a, "")
	now, _, err2 := frontfile.Decode(b, "")
	return err == nil && err2 == nil &&
		now.Log == old.Log && now.First == old.First && now.Oldest == old.Oldest && now.Newest > old.Newest &&
		now.Trimmed == old.Trimmed && now.Length == old.Length && now.Ended == old.Ended && now.End == old.End
}

// readFile returns the contents of a file.
func readFile(fsys vfs.FS, path string) ([]byte, error) {
	f, err := fsys.Open(path, vfs.ReadOnly)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil || info.Size == 0 {
		return nil, err
	}
	b := make([]byte, info.Size)
	_, err = f.ReadAt(b, 0)
	return b, err
}

// sameTwice recovers the log on m twice. It returns an error if the second recovery changes a file.
func sameTwice(m *memfs.Mem) error {
	if names, err := m.List(Dir); err != nil || len(names) == 0 {
		return nil
	}
	var left uint64
	for try := range 2 {
		plan, err := recovery.Examine(recovery.Config{FS: m, Dir: Dir})
		if err == nil {
			err = plan.Apply()
		}
		if err != nil {
			return fmt.Errorf("recovery %d: %w", try, err)
		}
		if now := m.Hash(); try == 0 {
			left = now
		} else if now != left {
			return errors.New("the second recovery changed files of the recovered log")
		}
	}
	return nil
}

// openOn opens the log on m, reads it, calls fn if that is not nil, and ends the process. left is
// the disk after that.
func openOn(m *memfs.Mem, opts wal.Options, fn func(*wal.Log) error) (v View, r wal.Report, left *memfs.Mem, err error) {
	opts.FS = m
	return openWith(m, opts, fn)
}

// openWith is openOn for options whose file system keeps its files in m.
func openWith(m *memfs.Mem, opts wal.Options, fn func(*wal.Log) error) (v View, r wal.Report, left *memfs.Mem, err error) {
	l, err := wal.Open(Dir, &opts)
	if err != nil {
		return v, r, nil, err
	}
	v, err = Look(l)
	if err == nil && fn != nil {
		err = fn(l)
	}
	left = m.Clone()
	m.Kill()
	_ = l.Close() // only ends the goroutines: the killed disk takes no writes
	return v, l.Recovery(), left, err
}

// sameOn opens the log on m and returns an error if it is not v. how describes the opening in that
// error.
func sameOn(m *memfs.Mem, opts wal.Options, v View, how string) error {
	opts.FS = m
	return sameWith(m, opts, v, how)
}

// sameOnMinimal is sameOn through a minimal files.FS.
func sameOnMinimal(m *memfs.Mem, opts wal.Options, v View) error {
	opts.FS = minimal.Log(m)
	return sameWith(m, opts, v, "on a minimal files.FS")
}

func sameWith(m *memfs.Mem, opts wal.Options, v View, how string) error {
	got, _, _, err := openWith(m, opts, nil)
	if err != nil {
		return fmt.Errorf("open %s: %w", how, err)
	}
	if !got.Equal(v) {
		return fmt.Errorf("open %s finds %v, want %v", how, got, v)
	}
	return nil
}

// sameReadOnly opens the log on m read-only, if there is one. It returns an error if the log is not
// v, or if a file changed.
func sameReadOnly(m *memfs.Mem, opts wal.Options, v View) error {
	plan, err := recovery.Examine(recovery.Config{FS: m, Dir: Dir})
	if err != nil || !plan.Exists {
		return nil
	}
	opened := m.Clone()
	opts.ReadOnly = true
	if err := sameOn(opened, opts, v, "read-only"); err != nil {
		return err
	}
	if opened.Hash() != m.Hash() {
		return errors.New("open read-only changed the disk")
	}
	return nil
}
