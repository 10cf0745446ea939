package combined

import (
	"errors"

	"github.com/tidemark/tidemark/internal/testkit/oracle"
	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/journal"
	"github.com/tidemark/tidemark/wal/queue"
	"github.com/tidemark/tidemark/wal/streams"
	"github.com/tidemark/tidemark/wal/waltest"
)

// Shape is a way in which a program keeps its logs.
type Shape struct {
	Name  string
	Logs  int
	Kinds []oracle.Kind // that they support, beside AppendBatch
	Open  func(Place) (Program, error)

	Copy     *Shape // that a copy has, with the first logs; nil: this one
	HasFiles bool   // the logs need files that only Program.Checkpoint copies

	hasMachines, isQueue bool
}

// Place is where a program runs.
type Place struct {
	Disk    *waltest.Disk
	Dir     string
	Options wal.Options

	seed     uint64        // of the history
	versions *[]version    // that its store has saved
	limits   queue.Options // of a queue; a copy has none
}

func (at Place) isCopy() bool { return at.Options.MustExist }

// Program is a running program. Its logs have numbers from 0.
type Program interface {
	Do(log int, o oracle.Op) error
	Read(log int) (oracle.View, error)
	Checkpoint(dir string) error
	Close() error

	Logs() []*wal.Log  // on the disk. The first one is in Place.Dir, and is copied
	Set() *streams.Set // nil: it has none
}

var allKinds = []oracle.Kind{oracle.SetMeta, oracle.TruncateFront, oracle.TruncateBack, oracle.Reset}

// The shapes of the core.
var (
	OneLog    = &Shape{Name: "one log", Logs: 1, Kinds: allKinds, Open: openOne}
	Journaled = &Shape{Name: "logs with a journal", Logs: 2, Kinds: allKinds, Open: openJournaled, Copy: OneLog}
	Set       = &Shape{Name: "a set", Logs: 2, Kinds: allKinds, Open: openSet}
)

type logs struct {
	all     []*wal.Log
	journal *journal.Journal // may be nil
}

func openOne(at Place) (Program, error) { return new(logs).open(at.Options, at.Dir) }

func openJournal(at Place) (*journal.Journal, error) {
	// On a full disk the journal gives way first, since no truncation frees its newest segment.
	return journal.Open(root, &journal.Options{FS: at.Options.FS, Sharing: journal.Always, KeepFree: 4 * keepFree})
}

func openJournaled(at Place) (Program, error) {
	j, err := openJournal(at)
	if err != nil {
		return nil, err
	}
	at.Options.FS = j.FS()
	return (&logs{journal: j}).open(at.Options, at.Dir, secondDir)
}

func (p *logs) open(o wal.Options, dirs ...string) (Program, error) {
	for _, dir := range dirs {
		l, err := wal.Open(dir, &o)
		if err != nil {
			return nil, errors.Join(err, p.Close())
		}
		p.all = append(p.all, l)
	}
	return p, nil
}

func (p *logs) Do(log int, o oracle.Op) error {
	_, err := o.Call(p.all[log])
	return err
}

func (p *logs) Read(log int) (oracle.View, error) { return oracle.Read(p.all[log]) }
func (p *logs) Logs() []*wal.Log                  { return p.all }
func (p *logs) Set() *streams.Set                 { return nil }

func (p *logs) Checkpoint(dir string) error {
	_, err := p.all[0].Checkpoint(dir)
	return err
}

func (p *logs) Close() (err error) {
	for _, l := range p.all {
		err = errors.Join(err, l.Close())
	}
	if p.journal != nil {
		err = errors.Join(err, p.journal.Close())
	}
	return err
}

type set struct{ set *streams.Set }

func openSet(at Place) (Program, error) {
	s, err := streams.Open(at.Dir, &streams.Options{Log: at.Options})
	if err != nil {
		return nil, err
	}
	if len(s.Streams()) == 0 {
		var b streams.Batch
		b.Create("0", 1)
		b.Create("1", 1)
		if err := s.AppendBatch(&b); err != nil {
			return nil, errors.Join(err, s.Close())
		}
	}
	return set{s}, nil
}

func (p set) Do(log int, o oracle.Op) error {
	st := p.set.Streams()[log]
	switch o.Kind {
	case oracle.TruncateFront:
		return st.TruncateFront(o.LSN)
	case oracle.TruncateBack:
		return st.TruncateBack(o.LSN)
	case oracle.Reset:
		return st.Reset(o.LSN)
	}
	var b streams.Batch
	part := b.Stream(st)
	if o.HasMeta {
		part.SetMeta([]byte(o.Meta))
	}
	for _, record := range o.Data {
		part.Add([]byte(record))
	}
	return p.set.AppendBatch(&b)
}

func (p set) Read(log int) (oracle.View, error) { return oracle.Read(p.set.Streams()[log]) }
func (p set) Logs() []*wal.Log                  { return []*wal.Log{p.set.Log()} }
func (p set) Set() *streams.Set                 { return p.set }
func (p set) Checkpoint(dir string) error       { return p.set.Checkpoint(dir) }
func (p set) Close() error                      { return p.set.Close() }
