package main

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/testkit/scale"
	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/engine"
	"github.com/tidemark/tidemark/service/internal/servertest"
	"github.com/tidemark/tidemark/service/internal/sockets"
	"github.com/tidemark/tidemark/service/internal/sockets/memnet"
	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/files"
)

// A history is a random life of one log, with transactions, trims, compactions, backups, restores, kills and forced
// promotions. Some have keys. The commands run in this process, on real files. The network is in memory, and the clock
// is that of synctest. Real files give no full disk: TestTransactions of package cluster has those.
//
//	historymodel_test.go    which records a reader must get
//	historyreaders_test.go  read, dump and Kafka's consumers
//	historykafka_test.go    the transactional producers
//	historybackup_test.go   the runs of a backup
//	historyclaims_test.go   the sentences of a restore
//	historyrestore_test.go  whether those are true
//	historypromote_test.go  forced promotions, and the files that they leave

var historySeed = flag.Uint64("history.seed", 0, "run only the history with this seed")

// aloneInProcess is set in the environment of the process that runs the histories. They replace its network.
// All its files also share a pool of descriptors, and nothing outside of a bubble may touch the files of that bubble.
const aloneInProcess = "RUN_HISTORIES"

const seedBegins = "the last seed: "

func TestHistoriesShowExactlyTheCommittedRecords(t *testing.T) {
	t.Parallel()
	if os.Getenv(aloneInProcess) == "" {
		runAlone(t)
		return
	}
	defer sockets.Replace(new(memnet.Network))()
	reached := tally{}
	if *historySeed != 0 {
		runHistory(t, *historySeed, reached)
		return
	}
	histories := scale.Pick[uint64](t, 48, 48, 5000, 100_000)
	for n := range histories {
		runHistory(t, n+1, reached) // the first failure ends the test
	}
	t.Logf("%d histories have reached:", histories)
	for _, kind := range situations {
		t.Logf("%6d %s", reached[kind], kind)
		assert.NotZero(t, reached[kind], "no history has reached %s", kind)
	}
}

func runAlone(t *testing.T) {
	program, err := os.Executable()
	require.NoError(t, err)
	child := exec.Command(program, "-test.v", "-test.cpu", "1", "-test.run", "^"+t.Name()+"$", "-scale", scale.Of(t).String(), "-history.seed", fmt.Sprint(*historySeed))
	if deadline, ok := t.Deadline(); ok { // the child times out first, and prints its goroutines
		child.Args = append(child.Args, "-test.timeout", (time.Until(deadline) * 9 / 10).String())
	}
	child.Env = append(os.Environ(), aloneInProcess+"=1")
	output, err := child.CombinedOutput()
	text := string(output)
	if last := strings.LastIndex(text, seedBegins); last >= 0 { // a crash has no other hint at its seed
		text = text[last:]
	}
	t.Log(text)
	require.NoError(t, err)
	require.Contains(t, text, "--- PASS: "+t.Name())
	t.Logf("processor time: %v", child.ProcessState.UserTime()+child.ProcessState.SystemTime())
}

// A situation is one that the histories must reach. Otherwise their checks prove little.
type situation string

const (
	restoredCompactedMarker situation = "compacted markers of aborts in a restored log"
	commitWithoutMarker     situation = "committed batches without a marker in a restored log"
	undoneCommit            situation = "commits before the time of --at that a restore has aborted"
	overtakenPartition      situation = "partitions that a restore has ended early"
	mergedTransaction       situation = "partitions in which compaction has merged a transaction during a run"
	divergedCommitted       situation = "diverged committed records"
	divergedAborted         situation = "diverged aborted records"
	divergedUndecided       situation = "diverged undecided records"
	wholeConsumer           situation = "reads by a whole Kafka client"
	killedWhileOpen         situation = "kills with an open transaction"
	encryptedRestore        situation = "restores with keys"
)

var situations = []situation{
	restoredCompactedMarker, commitWithoutMarker, undoneCommit, overtakenPartition, mergedTransaction,
	divergedCommitted, divergedAborted, divergedUndecided, wholeConsumer, killedWhileOpen, encryptedRestore,
}

// tally counts the situations of all histories.
type tally map[situation]int

type history struct {
	t       *testing.T
	seed    uint64
	random  *rand.Rand
	root    string
	reached tally
	story   []string    // the steps so far
	pauses  []time.Time // the times between two steps
	names   int         // counts the names of values, members and directories

	compacts    bool // the log does
	pieceSize   int  // of a backup; above 0, the clients go on during its runs
	clientSteps deck

	keys  string     // the key file, or ""
	codec *wal.Codec // of that file

	model logModel

	server    *servertest.Server // the only one, or the leader
	kafka     kafkaLine          // to that server
	producers []*transactor
	backups   backupModel
	standby   *standby // nil on a single server
}

func runHistory(t *testing.T, seed uint64, reached tally) {
	fmt.Println(seedBegins + fmt.Sprint(seed))
	root, err := os.MkdirTemp("/dev/shm", "history") // there, a sync costs nothing
	if err != nil {
		root = t.TempDir()
	}
	defer os.RemoveAll(root)
	h := &history{seed: seed, random: rand.New(rand.NewPCG(seed, 0)), root: root, reached: reached}
	synctest.Test(t, func(t *testing.T) {
		h.t = t
		defer h.tell()
		defer h.kafka.hangUp()
		h.begin()
		h.live()
	})
}

func (h *history) tell() {
	if h.t.Failed() || *historySeed != 0 {
		const replay = "go test ./cmd/tidemark -v -run HistoriesShow -history.seed"
		h.t.Logf("%s %d replays these steps:\n%s", replay, h.seed, strings.Join(h.story, "\n"))
	}
}

func (h *history) begin() {
	if h.seed%3 == 0 {
		h.addKeys()
	}
	h.compacts = !h.oneIn(5)
	if h.oneIn(3) {
		h.pieceSize = 100 + h.random.IntN(300)
	}
	h.model = newLogModel(1 + h.random.IntN(2))
	h.moveTo(h.start(filepath.Join(h.root, h.name("data")), nil))
	_, err := h.server.Engine.UpdateLog("default", &pb.LogConfig{Partitions: uint32(len(h.model.partitions)), Compact: h.compacts})
	require.NoError(h.t, err)
	for range 1 + h.random.IntN(3) {
		h.producers = append(h.producers, &transactor{name: h.name("producer"), isClassic: h.oneIn(2)})
	}
	h.backups = backupModel{dir: filepath.Join(h.root, h.name("backups"))}
}

func (h *history) addKeys() {
	h.keys = filepath.Join(h.root, "keys")
	h.run("keys", "add", h.keys).ok(h.t)
	var err error
	h.codec, err = loadKeys(h.keys)
	require.NoError(h.t, err)
}

// A deck has each step as often as its weight says.
type deck []func()

// add varies the weight, so that some histories have many of a rare step.
func (d *deck) add(random *rand.Rand, weight int, step func()) {
	for range weight * (1 + random.IntN(3)) {
		*d = append(*d, step)
	}
}

func (d deck) take(random *rand.Rand) { d[random.IntN(len(d))]() }

func (h *history) live() {
	h.clientSteps.add(h.random, 30, h.produce)
	h.clientSteps.add(h.random, 13, func() { h.endTransaction(committed) })
	h.clientSteps.add(h.random, 7, func() { h.endTransaction(aborted) })
	h.clientSteps.add(h.random, 1, h.fence)
	h.clientSteps.add(h.random, 3, h.appendPlain)
	h.clientSteps.add(h.random, 2, h.trim)
	h.clientSteps.add(h.random, 6, h.compact)

	all := slices.Clone(h.clientSteps)
	all.add(h.random, 7, h.backUp)
	all.add(h.random, 1, h.restore)
	all.add(h.random, 1, h.restart)
	all.add(h.random, 1, h.checkReaders)
	if h.seed%8 == 0 { // a cluster costs several times as much
		all.add(h.random, 10, h.failOver)
	}
	for range 15 + h.random.IntN(20) {
		h.pause()
		all.take(h.random)
	}
	if h.standby != nil && h.standby.fork != nil {
		h.promoteStandby()
	}
	h.pause()
	h.backUp()
	h.pause()
	h.restore()
}

// pause lets the servers finish their work, and gives the next step a time of its own.
func (h *history) pause() {
	time.Sleep(5 * time.Millisecond)
	h.pauses = append(h.pauses, time.Now().Truncate(time.Millisecond))
	time.Sleep(5 * time.Millisecond)
}

func (h *history) oneIn(n int) bool { return h.random.IntN(n) == 0 }

func (h *history) anyPartition() int { return h.random.IntN(len(h.model.partitions)) }

func (h *history) name(prefix string) string {
	h.names++
	return fmt.Sprint(prefix, h.names)
}

func (h *history) note(format string, args ...any) {
	h.story = append(h.story, time.Now().UTC().Format("04:05.000  ")+fmt.Sprintf(format, args...))
}

// run runs a command.
func (h *history) run(args ...string) result {
	if h.keys != "" && (args[0] == "dump" || args[0] == "restore") {
		args = append(args, "--keys", h.keys)
	}
	h.note("tidemark %s", strings.ReplaceAll(strings.Join(args, " "), h.root+"/", ""))
	var stdout, stderr strings.Builder
	t := &tool{ctx: h.t.Context(), program: "tidemark", stdout: &stdout, stderr: &stderr, parserOptions: onlyCommand(args[0])}
	return result{t.run(args), stdout.String(), stderr.String()}
}

// call runs a command that needs the server.
func (h *history) call(args ...string) result { return h.run(append(args, "-s", h.server.Addr)...) }

func (h *history) start(dir string, member *engine.Cluster) *servertest.Server {
	options := servertest.Options{Engine: engine.Options{Dir: dir, Cluster: member, Codec: h.codec, BackupPieceSize: h.pieceSize}}
	options.Engine.Disk = &engine.Disk{Files: files.OS()} // without Space, a member writes no ballast
	if member != nil {
		options.Engine.Name = h.name("member")
	}
	return servertest.Start(h.t, options)
}

// moveTo makes all clients use another server.
func (h *history) moveTo(s *servertest.Server) {
	h.kafka.hangUp()
	h.server = s
}

// restart leaves the transactions open.
func (h *history) restart() {
	h.note("the server restarts")
	h.backups.restarted = time.Now()
	h.kafka.hangUp()
	isKill := h.seed%2 == 1
	if isKill {
		h.kill()
	}
	h.server.Restart()
	if isKill || h.standby != nil {
		h.awaitCoordinator()
	}
}

// kill leaves the files as they are while the server runs.
func (h *history) kill() {
	h.note("the server is killed")
	if len(h.model.open()) > 0 {
		h.reached[killedWhileOpen]++
	}
	dir := h.server.Options.Engine.Dir
	synctest.Wait()
	require.NoError(h.t, os.CopyFS(dir+".killed", os.DirFS(dir)))
	h.server.Stop()
	require.NoError(h.t, os.RemoveAll(dir))
	require.NoError(h.t, os.Rename(dir+".killed", dir))
}

// newRecord has one of few keys, so that compaction drops records.
func (h *history) newRecord() logRecord {
	return logRecord{Key: string(rune('a' + h.random.IntN(6))), Value: h.name("v")}
}

func (h *history) appendPlain() {
	n, r := h.anyPartition(), h.newRecord()
	h.call("append", "-p", fmt.Sprint(n), "--key", r.Key, r.Value).ok(h.t)
	h.model.append(n, noTransaction, r)
}

// trim may end within a batch, or pass an open transaction.
func (h *history) trim() {
	n := h.anyPartition()
	p := &h.model.partitions[n]
	before := p.start + h.random.Uint64N(p.end()-p.start+1)
	h.call("trim", "-p", fmt.Sprint(n), "--before", fmt.Sprint(before)).ok(h.t)
	h.model.trim(n, before)
}

func (h *history) compact() {
	if h.compacts {
		h.note("the server compacts the log")
		require.NoError(h.t, h.server.Engine.CompactLog(h.t.Context(), "default"))
		h.model.compact()
	}
}

// await waits on the clock of the bubble, which costs no real time.
func (h *history) await(what string, done func() bool) {
	h.t.Helper()
	deadline := time.Now().Add(time.Minute)
	for !done() {
		require.True(h.t, time.Now().Before(deadline), "waited a minute for %s", what)
		time.Sleep(50 * time.Millisecond)
	}
}
