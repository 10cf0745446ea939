package combined

import (
	"context"
	"errors"
	"io"
	"math/rand/v2"
	"slices"

	"github.com/tidemark/tidemark/internal/testkit/oracle"
	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/machine"
	"github.com/tidemark/tidemark/wal/streams"
)

// The shapes of package machine. Each of their logs is the state of a machine.
var (
	OneMachine        = machineShape("a machine", 1, nil, (*machines).openOne)
	JournaledMachines = machineShape("machines with a journal", 2, OneMachine, (*machines).openJournaled)
	MachinesInSet     = machineShape("machines in a set", 2, nil, (*machines).openSet)
	MachineWithStore  = machineShape("a machine with a store", 1, nil, (*machines).openStore)
)

const largestChunk = segmentSize / 4

func machineShape(name string, logs int, ofCopy *Shape, open func(*machines, Place) error) *Shape {
	shape := &Shape{Name: name, Logs: logs, Kinds: []oracle.Kind{oracle.TruncateFront}, Copy: ofCopy, hasMachines: true}
	shape.Open = func(at Place) (Program, error) {
		random := rand.New(rand.NewPCG(at.seed, 0))
		p := &machines{options: machine.Options{
			Log:        at.Options,
			SaveAfter:  1 << (8 + random.IntN(9)),
			MaxUnsaved: []int64{0, 0, 16 << 10}[random.IntN(3)],
			ChunkSize:  largestChunk - random.IntN(largestChunk/2),
		}}
		p.options.Log.Logger = quiet
		if err := open(p, at); err != nil {
			return nil, errors.Join(err, p.Close())
		}
		return p, nil
	}
	return shape
}

// machines is a Program.
type machines struct {
	options machine.Options
	saves   saves
	all     []anyMachine
	below   io.Closer // the set or the journal; may be nil

	copyStore func(string) error // nil without a store
}

// anyMachine is a machine with either engine.
type anyMachine interface {
	Do(context.Context, []byte) (oracle.View, error)
	DoBatch(context.Context, ...[]byte) ([]oracle.View, error)
	Shrink(context.Context, ...[]byte) ([]oracle.View, error)
	Save(context.Context) error
	Sync(context.Context) error
	Stats() machine.Stats
	Log() *wal.Log
	Checkpoint(dir string, copyStore func(string) error) error
	Close() error
	read() (oracle.View, error)
}

type readable[S interface{ now() oracle.View }] struct {
	*machine.Machine[S, oracle.View]
}

func (m readable[S]) read() (v oracle.View, err error) {
	err = m.View(func(s S) { v = s.now() })
	return v, err
}

func (p *machines) openOne(at Place) error { return p.open(at.Dir) }

func (p *machines) openJournaled(at Place) error {
	j, err := openJournal(at)
	if err != nil {
		return err
	}
	p.below = j
	p.options.Log.FS = j.FS()
	return p.open(at.Dir, secondDir)
}

func (p *machines) openSet(at Place) error {
	s, err := streams.Open(at.Dir, &streams.Options{Log: at.Options})
	if err != nil {
		return err
	}
	p.below = s
	p.options.Set = s
	p.options.Log = wal.Options{Logger: quiet}
	return p.open("0", "1")
}

func (p *machines) open(names ...string) error {
	for _, name := range names {
		m, err := machine.Open(name, func() *state { return &state{view: emptyView, saves: &p.saves} }, &p.options)
		if err != nil {
			return err
		}
		p.all = append(p.all, readable[*state]{m})
	}
	return nil
}

// openStore loads the newest version. A copy of the log gets the newest version that the machine accepts.
func (p *machines) openStore(at Place) (err error) {
	p.copyStore = func(string) error { return nil } // all versions stay
	for _, v := range slices.Backward(*at.versions) {
		var m readable[*stored]
		m.Machine, err = machine.OpenStore(at.Dir, &stored{state{saves: &p.saves}, at, v}, &p.options)
		if err == nil {
			p.all = append(p.all, m)
		}
		if !at.isCopy() || !errors.Is(err, machine.ErrGap) {
			break
		}
	}
	return err
}

// call makes o, and returns the result of its last record.
func (p *machines) call(ctx context.Context, log int, o oracle.Op) (oracle.View, error) {
	m, records := p.all[log], recordsOf(o)
	defer clear(records[0]) // the machine must not keep it
	do := m.DoBatch
	switch {
	case o.Kind == oracle.TruncateFront:
		do = m.Shrink
	case len(records) == 1:
		return m.Do(ctx, records[0])
	}
	results, err := do(ctx, records...)
	if err != nil {
		return oracle.View{}, err
	}
	return results[len(records)-1], nil
}

func (p *machines) Do(log int, o oracle.Op) error {
	ctx := context.Background()
	_, err := p.call(ctx, log, o)
	if !errors.Is(err, machine.ErrBehind) {
		return err
	}
	if err := p.all[log].Save(ctx); err != nil {
		return err
	}
	_, err = p.call(ctx, log, o)
	return err
}

func (p *machines) Read(log int) (oracle.View, error) { return p.all[log].read() }
func (p *machines) Set() *streams.Set                 { return p.options.Set }

func (p *machines) Logs() (list []*wal.Log) {
	for _, m := range p.all {
		list = append(list, m.Log())
	}
	return list
}

func (p *machines) Checkpoint(dir string) error { return p.all[0].Checkpoint(dir, p.copyStore) }

func (p *machines) Close() (err error) {
	for _, m := range p.all {
		err = errors.Join(err, m.Close())
	}
	if p.below != nil {
		err = errors.Join(err, p.below.Close())
	}
	return err
}
