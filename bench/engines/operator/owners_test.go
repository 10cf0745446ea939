package operator

import (
	"errors"
	"fmt"
	"log/slog"
	"strconv"
	"strings"

	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/queue"
)

// An owner is a program with one kind of log.
type owner struct {
	row  string // the ID of its kind
	name string
	log  string // the directory that gets the damage; a pattern of path.Match
	open func(s start) (program, error)

	streams     []string // walctl's names for the sequences of records; nil: the records are those of the log
	encrypted   bool
	onlySectors bool   // it differs from another owner only in where its bytes are
	onlyPairs   bool   // it differs from another owner only in its keys, so it gets only two damages at once
	votes       bool   // its meta is a term and a vote
	consent     string // the option or command without which it may refuse a repaired log
}

var owners = []owner{
	{row: "plain", name: "log", log: dataDir, open: openPlain},
	{row: "plain", name: "grouped", log: dataDir, open: openGrouped, onlySectors: true},
	{row: "plain", name: "encrypted", log: dataDir, open: openPlain, encrypted: true, onlyPairs: true},
	{row: "plain", name: "below-journal", log: dataDir + "/" + journaled, open: openJournaled},
	{row: "journal", name: "own-log", log: dataDir + "/journal", open: openJournaled, streams: []string{journaled}, consent: "AcceptLoss"},
	{row: "journal", name: "encrypted", log: dataDir + "/journal", open: openJournaled, streams: []string{journaled}, consent: "AcceptLoss",
		encrypted: true, onlyPairs: true},
	{row: "set", name: "streams", log: dataDir, open: openStreams, streams: []string{"a", "b"}},
	{row: "set", name: "encrypted", log: dataDir, open: openStreams, streams: []string{"a", "b"}, encrypted: true},
	{row: "set", name: "shard", log: dataDir, open: openShard, streams: []string{"shard"}},
	{row: "set", name: "unsaved", log: dataDir, open: openUnsaved, streams: []string{"shard"}},
	{row: "set", name: "groups", log: dataDir, open: openGroups, streams: []string{"a", "b"}, votes: true, consent: acceptRestored},
	{row: "machine", name: "snapshot", log: dataDir, open: openMachine},
	{row: "machine", name: "encrypted", log: dataDir, open: openMachine, encrypted: true},
	{row: "machine", name: "reserve", log: dataDir, open: openReserving, onlySectors: true},
	{row: "machine", name: "store", log: dataDir + "/log", open: openStore},
	{row: "queue", name: "outbox", log: dataDir, open: openQueue},
	{row: "queue", name: "encrypted", log: dataDir, open: openQueue, encrypted: true, onlySectors: true},
	{row: "etcdraft", name: "node", log: dataDir, open: openEtcd, votes: true, consent: acceptRestored},
	{row: "etcdraft", name: "encrypted", log: dataDir, open: openEtcd, votes: true, consent: acceptRestored, encrypted: true, onlyPairs: true},
	{row: "hashiraft", name: "node", log: dataDir, open: openHashi, votes: true, consent: acceptRestored},
	{row: "hashiraft", name: "encrypted", log: dataDir, open: openHashi, votes: true, consent: acceptRestored, encrypted: true},
	{row: "pebblewal", name: "db", log: dataDir + "/log", open: openPebble, consent: "LogIsLost"},
	{row: "pebblewal", name: "encrypted", log: dataDir + "/log", open: openPebble, consent: "LogIsLost", encrypted: true, onlyPairs: true},
	{row: "tidwall", name: "log", log: dataDir, open: openTidwall, consent: "AllowEmpty"},
	{row: "otel", name: "exporter", log: dataDir + "/exporter*", open: openCollector},
}

const acceptRestored = "walctl accept"

// A start has the arguments of a program.
type start struct {
	dir      string
	streams  []string
	log      wal.Options
	limits   queue.Options
	consents bool // the operator has set the owner's consent

	renumbered bool // a record may have a lower LSN than its number
}

// A program is an owner that runs.
type program interface {
	add(r record) error           // makes the record durable
	setMeta(version uint64) error // if it has a meta of its own
	trim(before uint64) error     // frees the space of older records, by a truncation or a save
	read(s *state) error          // an error is a refusal
	Close() error
}

// A record is the n-th one of its stream. A stream begins with 1.
type record struct {
	stream string
	n      uint64
}

var padding = strings.Repeat(" ", 300)

func (r record) String() string { return fmt.Sprintf("<%s#%d>", r.stream, r.n) }

func (r record) data() []byte { return []byte(r.String() + padding) }

// A state is what a program has found at its start.
type state struct {
	refusal error
	damage  error // the first that it has met, although it runs
	wrong   error // a wrong record, a panic or a hang

	records map[record]wal.LSN // with the LSN that walctl shows
	metas   map[string]uint64  // by stream: a version, which the history only raises
	last    wal.LSN            // of the last sequence, even if it is empty
	saved   wal.LSN            // the last record in a machine's store

	nameless []string // the streams that the set no longer knows by their names
	blank    bool     // a machine has started without any record

	renumbered bool   // see start
	newest     uint64 // the number of the last record that a renumbered log has had

	files tree // after the run, if it had a bad sector
}

func newState() state { return state{records: map[record]wal.LSN{}, metas: map[string]uint64{}} }

// found notes the result of reading r.
func (s *state) found(r record, lsn wal.LSN, data []byte, err error) {
	if m := label.FindSubmatch(data); m != nil && s.renumbered {
		n, _ := strconv.ParseUint(string(m[2]), 10, 64) // it has only digits
		r.n = max(n, s.newest+1)
		s.newest = r.n
	}
	switch {
	case err != nil:
		s.damaged(err)
	case string(data) != string(r.data()):
		s.wrong = fmt.Errorf("record %v is %.40q", r, data)
	default:
		s.records[r] = lsn
	}
}

func (s *state) damaged(err error) {
	if s.damage == nil {
		s.damage = err
	}
}

var quiet = slog.New(slog.DiscardHandler)

// key is that of the encrypted logs, as a key file has it.
var key = strings.Repeat("a1", 32)

// run starts the owner's program in dir, and passes it to use.
func (o owner) run(s start, use func(program) error) (err error) {
	if s.streams == nil {
		s.streams = o.sequences()
	}
	s.log = wal.Options{SegmentSize: 16 << 10, Logger: quiet}
	if o.encrypted {
		s.log.Codec, err = wal.NewCodec(wal.CodecOptions{Keys: wal.KeyFile(keyFile)})
		if err != nil {
			return err
		}
	}
	p, err := o.open(s)
	if err != nil {
		return err
	}
	return errors.Join(use(p), p.Close())
}

// sequences returns the streams, or "" for the log itself.
func (o owner) sequences() []string {
	if o.streams == nil {
		return []string{""}
	}
	return o.streams
}
