package operator

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"net"
	"path"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kmsg"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/cluster"
	"github.com/tidemark/tidemark/service/internal/engine"
	"github.com/tidemark/tidemark/service/internal/entry"
	"github.com/tidemark/tidemark/service/internal/sockets"
	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/waltest"
)

// A kind says how a server has run, and how it has ended.
type kind struct {
	name                        string
	isKilled, hasKeys, isMember bool

	rarity int // a sample has so many times fewer of its damages
}

var kinds = []kind{
	{name: "stopped", rarity: 2},
	{name: "killed", isKilled: true, rarity: 1},
	{name: "keys", isKilled: true, hasKeys: true, rarity: 5},
	{name: "member", isKilled: true, isMember: true, rarity: 3},
}

// members has the names in a cluster. The last member gets the damage.
var members = []string{"a", "b", "c"}

// The age of a copy.
type age int

const (
	none   age = iota
	older      // from the last stop
	oldest     // from before the first append
)

// logNames has the logs by their ids, from 1 on.
var logNames = []string{"default", "narrow", "wide", "table", "late"}

const group = "billing"

type partition struct {
	log string
	n   uint32
}

func (p partition) String() string { return fmt.Sprint(p.log, "/", p.n) }

func (p partition) dir() string {
	return fmt.Sprintf("logs/%d/%d", slices.Index(logNames, p.log)+1, p.n)
}

var (
	transactional = partition{"default", 0}
	trimmed       = partition{"narrow", 0}
	added         = partition{"narrow", 1} // after the older copy
	consumed      = partition{"wide", 3}
	fresh         = partition{"wide", 5} // is empty in the older copy
	compacted     = partition{"table", 0}
	created       = partition{"late", 0} // after the older copy

	filled = []partition{transactional, trimmed, added, consumed, fresh, compacted, created}
)

// A record is one that the server has acknowledged.
type record struct {
	partition
	offset     uint64
	key, value string // each value is unique
	at         time.Time

	isDropped   bool // by a trim or a compaction
	isAborted   bool
	isJournaled bool // only the journal has it
}

// A site is a data directory with its past.
type site struct {
	kind
	files    tree
	copies   map[age]tree
	copiedAt map[age]time.Time
	others   []tree // the other members
	backup   string // the directory of a backup of the older copy
	keys     string // the file, if it has keys
	records  []*record
	groups   map[partition]uint64 // the committed offsets
}

// history makes a site, on simulated disks.
type history struct {
	*site
	t       *testing.T
	disks   []*waltest.Disk
	engines []*engine.Engine
	stops   []func()
	mu      sync.Mutex // for records
}

func newSite(t *testing.T, k kind, programs Programs) *site {
	s := &site{kind: k, copies: map[age]tree{}, copiedAt: map[age]time.Time{}, groups: map[partition]uint64{}, backup: path.Join("..", k.name+".backup")}
	h := &history{site: s, t: t}
	defer h.close()
	sh := newShell(t, programs, s)
	defer sh.close()
	if k.hasKeys {
		s.keys = path.Join("..", k.name+".keys")
		sh.must("tidemark keys add " + s.keys)
	}

	h.start()
	h.create("default", &pb.LogConfig{})
	h.create("narrow", &pb.LogConfig{})
	h.create("wide", &pb.LogConfig{Partitions: 17})
	h.create("table", &pb.LogConfig{Compact: true})
	h.keepCopy(oldest)

	h.start()
	h.work(trimmed, consumed, compacted)
	h.trim(trimmed, 1)
	h.keepCopy(older)
	if !k.isMember {
		s.copies[older].write(t, dataDir, ".")
		require.True(t, sh.start().isUp(), sh)
		sh.must("tidemark backup " + s.backup)
		sh.stop()
	}

	time.Sleep(time.Second)
	h.start()
	h.create("late", &pb.LogConfig{})
	_, err := h.engines[0].UpdateLog("narrow", &pb.LogConfig{Partitions: 2})
	require.NoError(t, err)
	h.work(filled[1:]...)
	h.commitOffsets(trimmed, consumed)
	if k.isKilled {
		h.crash(trimmed, consumed, fresh, compacted)
	} else {
		s.files = h.stop()
	}
	return s
}

// start starts the server, or all members.
func (h *history) start() {
	names := members[:1]
	if h.isMember {
		names = members
	}
	isNew := h.disks == nil
	h.engines = nil
	for i, name := range names {
		if isNew {
			h.disks = append(h.disks, waltest.New(4096))
		}
		h.open(name, h.disks[i])
	}
	for _, name := range names[1:] {
		if isNew {
			h.settle()
			require.NoError(h.t, h.engines[0].AddMember(h.t.Context(), &pb.AddMemberRequest{Id: name, PeerAddress: peerAddress(name).String()}))
		}
	}
	h.settle()
}

func (h *history) open(name string, disk *waltest.Disk) {
	options := engine.Options{Dir: dataDir, Disk: &engine.Disk{Files: disk, Logs: disk.FS()}}
	var err error
	if h.hasKeys {
		options.Codec, err = wal.NewCodec(wal.CodecOptions{Keys: wal.KeyFile(h.keys), AcceptPlain: true})
		require.NoError(h.t, err)
	}
	var peers *cluster.Transport
	if h.isMember {
		listener, err := sockets.Listen(peerAddress(name))
		require.NoError(h.t, err)
		peers = cluster.New(cluster.Config{Listener: listener})
		options.Name = name
		options.Cluster = &engine.Cluster{
			Network: peers, PeerAddress: peerAddress(name).String(), ClientAddress: "http://" + clientAddress(name).String(), Bootstrap: name == members[0],
		}
	}
	e, err := engine.Open(options)
	require.NoError(h.t, err)
	h.engines = append(h.engines, e)
	h.stops = append(h.stops, func() { require.NoError(h.t, e.Close()) })
	if peers != nil {
		peers.Start(e)
		h.stops = append(h.stops, peers.Close)
	}
}

// The addresses exist only in memory.
func clientAddress(name string) *net.TCPAddr { return addressOf(name, 8080) }
func peerAddress(name string) *net.TCPAddr   { return addressOf(name, 7070) }

func addressOf(name string, firstPort int) *net.TCPAddr {
	return &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1), Port: firstPort + slices.Index(members, name)}
}

// settle waits for the elections and for the journal's checkpoint. The first member then leads everything.
func (h *history) settle() {
	time.Sleep(5 * time.Second)
	if h.isMember {
		require.NoError(h.t, h.engines[0].TransferLeadership(h.t.Context(), members[0]))
	}
}

// stop stops all servers, and returns the files of the last one.
func (h *history) stop() tree {
	h.settle()
	h.close()
	h.others = nil
	last := len(h.disks) - 1
	for _, disk := range h.disks[:last] {
		h.others = append(h.others, h.filesOn(disk))
	}
	return h.filesOn(h.disks[last])
}

func (h *history) keepCopy(a age) {
	h.copies[a] = h.stop()
	h.copiedAt[a] = time.Now()
}

func (h *history) close() {
	for _, stop := range h.stops {
		stop()
	}
	h.stops = nil
}

func (h *history) filesOn(disk *waltest.Disk) tree {
	files := durableTree(h.t, disk)
	if h.isMember { // a simulated disk gets none, and each start would write it
		files["ballast"] = node{size: 9 << 20}
	}
	return files
}

// crash appends to the partitions at once, so that they share the syncs of the journal. It then cuts the power of the last server.
func (h *history) crash(partitions ...partition) {
	h.settle()
	last := h.disks[len(h.disks)-1]
	last.SetSyncTime(time.Millisecond)
	var appends sync.WaitGroup
	for _, p := range partitions {
		appends.Go(func() {
			h.append(p, "")
			h.append(p, "").isJournaled = true
			h.append(p, "").isJournaled = true
		})
	}
	appends.Wait()
	h.files = h.filesOn(last)
	h.stop()

	if h.isMember || h.hasKeys {
		return
	}
	for _, r := range h.records {
		holders := h.files.filesWith(r.value)
		isJournaled := len(holders) == 1 && isWithin(holders[0], journalDir)
		require.True(h.t, isJournaled || !r.isJournaled, "%s is in %s", r.value, holders)
	}
}

func (h *history) create(name string, config *pb.LogConfig) {
	_, err := h.engines[0].CreateLog(name, config)
	require.NoError(h.t, err)
}

// work appends to the partitions, commits a transaction, aborts one, and compacts.
func (h *history) work(partitions ...partition) {
	h.settle()
	for _, p := range partitions {
		h.append(p, "twice")
		h.append(p, "twice")
		h.append(p, "")
	}
	h.transact(true)
	h.transact(false).isAborted = true
	h.append(transactional, "")

	h.settle()
	for _, e := range h.engines {
		require.NoError(h.t, e.CompactLog(h.t.Context(), compacted.log))
	}
	isReplaced := map[string]bool{}
	for _, r := range slices.Backward(h.records) {
		if r.partition == compacted {
			r.isDropped = isReplaced[r.key]
			isReplaced[r.key] = true
		}
	}
}

func (h *history) find(p partition) (*engine.Log, engine.Partition) {
	log, err := h.engines[0].Log(p.log)
	require.NoError(h.t, err)
	found, err := log.Partition(p.n)
	require.NoError(h.t, err)
	return log, found
}

// append appends a record. With an empty key, it gets one of its own.
func (h *history) append(p partition, key string) *record {
	r := h.newRecord(p, key)
	batch, err := entry.Pack([]*pb.Record{{Key: []byte(r.key), Value: []byte(r.value)}}, entry.None)
	require.NoError(h.t, err)
	_, target := h.find(p)
	ticket, err := target.Append(batch, engine.Conditions{})
	require.NoError(h.t, err)
	h.await(r, ticket)
	return r
}

func (h *history) newRecord(p partition, key string) *record {
	h.mu.Lock()
	defer h.mu.Unlock()
	n := strconv.Itoa(len(h.records))
	r := &record{partition: p, key: cmp.Or(key, n), value: fmt.Sprintf("record %s of %s %s", n, p, strings.Repeat("~", 100))}
	h.records = append(h.records, r)
	return r
}

func (h *history) await(r *record, ticket engine.Ticket) {
	require.NoError(h.t, ticket.Wait(h.t.Context()))
	r.offset = ticket.Result().Base
	r.at = time.Now()
}

// kafkaBatch returns the first batch of a producer's transaction.
func kafkaBatch(producer engine.TransactionProducer, value string) []byte {
	const isTransactional, lengthAt, checksumAt, checkedFrom = 1 << 4, 8, 17, 21
	r := kmsg.Record{Value: []byte(value)}
	r.Length = int32(len(r.AppendTo(nil)) - 1)
	b := kmsg.RecordBatch{
		Magic: 2, Attributes: isTransactional, FirstTimestamp: -1, NumRecords: 1, Records: r.AppendTo(nil),
		ProducerID: int64(producer.ID), ProducerEpoch: int16(producer.Epoch),
	}
	data := b.AppendTo(nil)
	binary.BigEndian.PutUint32(data[lengthAt:], uint32(len(data)-lengthAt-4))
	binary.BigEndian.PutUint32(data[checksumAt:], crc32.Checksum(data[checkedFrom:], crc32.MakeTable(crc32.Castagnoli)))
	return data
}

func (h *history) transact(commit bool) *record {
	ctx, transactions := h.t.Context(), engine.TransactionsOf(h.engines[0])
	producer, err := transactions.Init(ctx, engine.TransactionStart{Producer: engine.TransactionProducer{Name: "app"}, Timeout: time.Minute})
	require.NoError(h.t, err)
	log, _ := h.find(transactional)
	target := engine.TransactionPartition{Log: log}
	require.NoError(h.t, transactions.Join(ctx, producer, []engine.TransactionPartition{target}))

	r := h.newRecord(transactional, "")
	batch, by, err := entry.FromKafka(kafkaBatch(producer, r.value))
	require.NoError(h.t, err)
	ticket, err := transactions.Append(ctx, producer.Name, target, batch, engine.Conditions{Producer: by})
	require.NoError(h.t, err)
	h.await(r, ticket)

	_, err = transactions.End(ctx, engine.TransactionEnd{Producer: producer, Commit: commit, RaisesEpoch: true})
	require.NoError(h.t, err)
	time.Sleep(time.Second) // for the marker
	return r
}

func (h *history) trim(p partition, before uint64) {
	_, target := h.find(p)
	_, err := target.Trim(h.t.Context(), before)
	require.NoError(h.t, err)
	for _, r := range h.records {
		if r.partition == p && r.offset < before {
			r.isDropped = true
		}
	}
}

// commitOffsets lets a group consume all that the partitions have.
func (h *history) commitOffsets(partitions ...partition) {
	for _, p := range partitions {
		h.groups[p] = h.end(p)
		require.NoError(h.t, h.engines[0].CommitOffsets(group, []*pb.GroupOffset{{Log: p.log, Partition: p.n, Offset: h.groups[p]}}))
	}
}

// end returns the offset after the last acknowledged record.
func (s *site) end(p partition) (end uint64) {
	for _, r := range s.records {
		if r.partition == p {
			end = max(end, r.offset+1)
		}
	}
	return end
}
