// Bench compares "tidemark serve" with NATS JetStream, and says which bars it meets. Run it on
// Linux, in the directory service:
//
//	go run ./bench
//
// It builds both servers. Each measurement gets a new server process and an empty directory on the
// same disk. The clients run in the process of the bench, each with its own connection on loopback.
// In each round the measurements of a row take turns in a new random order. A ratio is always that
// of two results of the same round.
//
// After each measurement, the server must have exactly the records that it has acknowledged. It
// must then stop cleanly, and its files must be at least as large as the records. Otherwise the
// exit code is 1. A missed bar does not change the exit code.
//
// # Servers
//
// Tidemark and its client have their defaults: each append is idempotent, and durable before its
// acknowledgement. JetStream has one stream with file storage and one replica. Its messages have no
// ids, so it does not look for duplicates. With sync_always it syncs before each acknowledgement.
// Without, it syncs every two minutes, which is its default.
//
// # Rows
//
// Records have 256 random bytes, except in the row "disk". Work that is measured for a time first
// runs a fifth of that time as a warm-up. The CPU time is that of the server's process alone.
//
//	latency    One client appends a record and waits for the acknowledgement, again and again.
//	clients    64 clients do the same.
//	pipelined  Each of 4 clients keeps 16 batches of 64 records unacknowledged. Tidemark gets one
//	           AppendAsync for a batch, and its client merges batches that queue up. JetStream gets
//	           64 calls of PublishAsync; nats.go has no call for its batch protocols.
//	disk       64 clients append random records of 1 KiB, one at a time. After a clean stop, all
//	           files and directories in the data directory count, each with its length or its
//	           allocated blocks, whichever is more. The divisor is the bytes of the values.
//	idle       1,000 clients follow a log that gets no appends. They connect evenly over half of
//	           -idle, so that they do not all ask for their heartbeats at one moment.
//	tail       One client appends as in "latency", and another follows. The time runs from the call
//	           of Append until the follower has the record. The divisor is an append without a tail.
//
// The rows "disk" and "idle" take long, and run only once.
//
// # Kafka rows
//
// In these rows the client of Tidemark is franz-go, on a topic with one partition. To run only them:
//
//	go run ./bench -only kafka
//
// The producer is idempotent, with acks=all and up to 5 requests in flight; these are its defaults.
// Two settings differ from the defaults. Compression is off, because the records are random. The
// linger is 0 instead of 10 ms, because nats.go does not wait for more records either.
//
//	kafka-latency    As "latency", with ProduceSync.
//	kafka-pipelined  As "pipelined": on both sides, a client keeps 1,024 records unacknowledged and
//	                 makes one call for each record. franz-go forms its own batches from them. The
//	                 CPU times of the same measurements follow as a row. Its bar holds for both
//	                 modes of JetStream, and so for the cheaper one.
//	kafka-consume    4 producers fill a log as in "kafka-pipelined". Then each of 4 new consumers
//	                 reads another quarter of it, so each record counts once. The time includes
//	                 their connecting. They have the defaults of franz-go and no group, and check
//	                 each CRC, offset and length. The bench does not empty the page cache first.
//	kafka-old-reader 5 clients append with pauses of 1 ms, while a consumer reads such a filled log
//	                 again and again. In the second line it reads from another server. That takes
//	                 the same processors, so the ratio is what the server itself adds.
//
// # Clusters
//
// Another table compares three members with one server, with the write-ahead log alone, and with
// three servers each of JetStream and etcd. It needs strace:
//
//	go run ./bench -cluster
//
// Each member is a process. Their data lies in /dev/shm, and strace delays each fsync and fdatasync
// of each program by 4 ms. That models one disk for each member. On one real disk, their syncs
// would wait for each other. The members still share the processors with each other and with the
// clients.
//
// All clients talk to the leader, without TLS. The stream of JetStream has three replicas. Etcd is
// embedded in bench/etcd with its defaults, and each record is a Put with a new key of 8 bytes.
//
// The rows are "latency", "clients" and "disk" as above. In the row "shared", the 64 writers share
// one client and its connection. Each row exists for gRPC, and with "kafka-" for Kafka. The CPU
// time is the sum of the members', without that of strace. The row "disk" counts the largest
// member.
//
// # Many partitions
//
// Three more tables measure a topic with many partitions. The first has Apache Kafka as the rival,
// and needs mvn and Java 17 or later. Keep 25 GiB free in -dir.
//
//	go run ./bench -scale rates -svg FILE
//	go run ./bench -scale life -idle 65s
//	go run ./bench -scale elections -for 10m
//
// Clients and servers share the processors and one disk, and speak Kafka's protocol. Eight of a
// record's 256 bytes are its key, which chooses the partition. The producers have the settings of
// the Kafka rows. There are two loads:
//
//	closed     64 producers each send one record and wait for the answer. They use the messages of
//	           franz-go, but not its client. That client's cost grows with the partitions, so it
//	           would take the processors from the server.
//	pipelined  4 clients of franz-go each keep up to 10,240 records unacknowledged.
//
// # Rates
//
// The rows "closed" and "pipelined" have one server, and those with "members-" have three. The row
// "latency" has one closed loop, and "large" has four with records of 256 KiB.
//
// Each number of partitions has its own Tidemark server or cluster. All single servers of a row run at
// once, as one heat. Clusters have a heat for each number of partitions. The servers of a heat get the load
// in turns. Each first warms up until its rate stops rising. After a turn, the bench waits until the server
// is quiet, for at most the length of a turn. It then writes all dirty pages. So no server pays for
// work that another has put off. The wait counts for no rate and no CPU time, which favours a server
// that puts work off.
//
// The bytes written are write_bytes of /proc/PID/io, from the warm-up to the end of the row. The
// elections are the rise of all epochs, so a planned change of the leader counts too. The share of
// busy processors is from /proc/stat. It includes the clients, and counts a wait for the disk as idle.
//
// The journal puts writes off only on ext4 and XFS. With 1,000 partitions, a tmpfs loses more by that
// than it saves in syncs. So the figure of -ceiling is no upper bound there.
//
// The flag -minimal adds another ceiling. That broker appends each request to one file, and answers
// after a shared sync. It serves no reads. Only with -checks does it check and hash the batches.
//
// Apache Kafka runs in KRaft mode with its default settings: see apache.go. Maven gets it once, into
// tidemark-apache in the user's cache directory. Each number of partitions has one topic without a
// sync. A single broker has another with flush.messages=1. Beside three members run three brokers,
// with three replicas and min.insync.replicas=2.
//
// One broker has all topics of its row. Three brokers stay for all heats of both their rows, so only their
// first warm-up is long. As root, the bench raises the priority of their compilers. A warm-up takes at least
// -warm-up, and goes on until the rate is level: its last third must be less than 5 % faster than the
// third before, and the JVMs must spend less than a tenth of a core on compiling. It also ends at 20
// times -warm-up, or at a third of the free space. The table then has a warning.
//
// # Life
//
// One server, and then three members, go through these steps under "ulimit -n 1024":
//
//	create        The time runs from the request until each partition has a leader.
//	memory, disk  The largest member counts, with its resident set and its files as in "disk".
//	idle          The CPU time of all members counts for -idle, after a pause of the same length.
//	              A pause of over a minute leaves out the checkpoint of the journal.
//	scrape        One request reads all series in /metrics of a single server.
//	SIGKILL       For a single server, the time runs from its start until /readyz succeeds, with a
//	              warm page cache and no client. In a cluster, it runs from the kill of the member
//	              that leads most partitions until each partition has acknowledged a record.
//
// The client looks for a new leader every 50 ms. By default, franz-go would wait for up to 5 s.
//
// # Elections
//
// Three members get both loads together. Nothing fails, so the load alone causes each election.
// Segments and a retention of 1 MiB a partition bound the disk space.
//
// # Moves
//
// Six members get a log with a replication factor of 3, and -disk MiB. Then 64 Go clients append
// to random partitions in closed loops: during a rebalance to a seventh member, a restart and a drain.
//
//	go run ./bench -scale moves -for 10s -disk 400 -rate 16
//
// A step ends once nothing moves, and the leaders are within one of even. The usual p99 is the mean
// of those before and after all steps. Shares and moved bytes are those of the replicas' segments,
// without the zeros at their ends. The least possible move is a seventh of all replicas.
//
// All members share the machine, so the receivers of a step divide -rate among them. The run fails
// if a writer gets an error, or if an offset is not acknowledged exactly once.
//
// # Join
//
// A consumer joins a group of 200 on one server. They are clients of franz-go, and the topic has five partitions for each.
//
//	go run ./bench -scale join
//
// A partition pauses from the moment when its reader gives it up until a client gets it. The run fails if a partition
// has two readers. The servers have their default heartbeat intervals, and take their turns one after the other.
//
// # Transactions
//
// 64 producers, and then one, commit transactions in closed loops. They are clients of franz-go, and speak KIP-890.
//
//	go run ./bench -scale transactions -warm-up 4s
//
// A transaction has four records for a topic with one partition, and otherwise one for each partition, but at least four. One
// Tidemark server, three members and one broker of Apache Kafka take turns as in "rates". Tidemark syncs each step, and Kafka none.
//
// Kafka answers a commit before it has written the markers. If the next transaction comes too early, the broker pauses it for 20 ms.
// That pause may decide the rate of few producers. The flag -backoff shortens it.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"syscall"
	"time"

	"github.com/tidemark/tidemark/internal/testkit/rounds"
	"github.com/tidemark/tidemark/service/bench/internal/peer"
	"github.com/tidemark/tidemark/wal/files"
)

// plan says where and how long to measure.
type plan struct {
	dir     string
	rounds  int
	period  time.Duration // of one measurement
	idle    time.Duration // of the row "idle"
	diskMiB int           // of the row "disk"
	window  int           // batches of one pipelined client without an acknowledgement
	only    string        // a regular expression that selects rows by name
	cluster bool          // measure the table of clusters instead
	sync    time.Duration // the delay of each sync in that table

	scale      string        // the table about many partitions to measure instead; "": none
	rateMiB    int           // a second, of the moves
	partitions []int         // empty: the default of that table
	apache     bool          // measure Apache Kafka too
	flush      bool          // and a single broker also with syncs
	warmUp     time.Duration // the least of Apache Kafka, in each row
	backoff    time.Duration // of Apache Kafka, while the last transaction of a producer ends; 0: its default
	minimal    bool          // measure the minimal broker too
	checks     bool          // it checks and hashes the batches
	ceiling    string        // a directory on a tmpfs; "": none
	baseline   string        // another tidemark program; "": none
	svg        string        // the file for the chart; "": none
	profile    string        // the directory for profiles; "": none
}

func main() {
	var p plan
	flag.StringVar(&p.dir, "dir", "", "a `directory` on the disk to measure (default: this one, or /dev/shm with -cluster)")
	flag.IntVar(&p.rounds, "rounds", 5, "how often to repeat each measurement")
	flag.DurationVar(&p.period, "for", time.Second, "how long one measurement takes")
	flag.DurationVar(&p.idle, "idle", 10*time.Second, "how long to measure the idle tails")
	flag.IntVar(&p.diskMiB, "disk", 100, "how many `MiB` the row disk appends, or -scale moves before it measures")
	flag.IntVar(&p.window, "window", 16, "how many `batches` of 64 records a pipelined client keeps unacknowledged")
	flag.StringVar(&p.only, "only", "", "measure only the rows that match this `regexp`: latency, clients, pipelined, disk, idle, tail, "+
		"kafka-latency, kafka-pipelined, kafka-consume, kafka-old-reader")
	flag.BoolVar(&p.cluster, "cluster", false, "measure clusters of three: the rows latency, clients, shared and disk, also with kafka-")
	flag.DurationVar(&p.sync, "sync", 4*time.Millisecond, "with -cluster, how long strace delays each sync; 0: no strace")
	flag.StringVar(&p.scale, "scale", "", "measure a `table` about many partitions: rates, life, elections, moves, join or transactions.\n"+
		"The rows of rates are closed, pipelined, members-closed, members-pipelined, large and latency; those of life are single and members")
	flag.Func("partitions", "with -scale, the `numbers` of partitions (default: 1,12,100,1000 for rates, 10000 for life, 1000 for elections, 42 for moves, 1,12 for transactions)", p.setPartitions)
	flag.IntVar(&p.rateMiB, "rate", 4, "with -scale moves, the `MiB` a second that all members together take for new replicas")
	flag.BoolVar(&p.apache, "apache", true, "with -scale rates, join or transactions, measure Apache Kafka too")
	flag.DurationVar(&p.warmUp, "warm-up", 30*time.Second, "with -scale rates or transactions, the least time for which Apache Kafka warms up in each heat")
	flag.DurationVar(&p.backoff, "backoff", 0, "with -scale transactions, Apache Kafka's add.partitions.to.txn.retry.backoff.ms; 0: its default")
	flag.BoolVar(&p.flush, "flush", true, "with -scale rates, measure a single Apache Kafka also with flush.messages=1")
	flag.BoolVar(&p.minimal, "minimal", false, "with -scale rates, also measure a broker that only writes and syncs its requests")
	flag.BoolVar(&p.checks, "checks", false, "with -minimal, that broker also checks and hashes each batch, as Tidemark must")
	flag.StringVar(&p.baseline, "baseline", "", "with -scale rates, another tidemark `program` to compare with")
	flag.StringVar(&p.ceiling, "ceiling", "", "with -scale rates, also measure Tidemark in this `directory` on a tmpfs, where a sync costs nothing")
	flag.StringVar(&p.svg, "svg", "", "with -scale rates, draw a chart into this `file`")
	flag.StringVar(&p.profile, "profile", "", "with -scale rates or transactions, let perf record Tidemark in one more turn, into this `directory`")
	flag.Parse()
	if p.dir == "" && p.cluster {
		p.dir = "/dev/shm"
	} else if p.dir == "" {
		p.dir = "."
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	if err := p.run(ctx, os.Stdout); err != nil {
		fmt.Fprintln(os.Stderr, "bench:", err)
		os.Exit(1)
	}
}

// run measures the rows, and writes them as a Markdown table.
func (p plan) run(ctx context.Context, w io.Writer) error {
	table, err := p.table()
	if err != nil {
		return err
	}
	root, err := os.MkdirTemp(p.dir, ".bench-")
	if err == nil {
		root, err = filepath.Abs(root)
	}
	if err != nil {
		return err
	}
	defer os.RemoveAll(root)
	bin, err := os.MkdirTemp("", "bench-") // /dev/shm may forbid to run programs
	if err != nil {
		return err
	}
	defer os.RemoveAll(bin)
	if err := p.build(ctx, bin); err != nil {
		return err
	}

	fmt.Fprintln(w, rounds.Machine(p.dir))
	return table(ctx, w, bin, root)
}

// table measures and prints. The programs are in bin, and the data goes to root.
type table func(ctx context.Context, w io.Writer, bin, root string) error

// table checks the flags, and returns the table that they choose.
func (p plan) table() (table, error) {
	if p.rounds < 1 || p.period <= 0 || p.idle <= 0 || p.diskMiB < 1 || p.window < 1 {
		return nil, errors.New("-rounds, -for, -idle, -disk and -window must be above 0")
	}
	if p.scale != "" {
		return p.scaleTable()
	}
	rows := p.rows()
	if p.cluster {
		rows = p.clusterRows()
	}
	rows, err := only(p.only, rows, func(r row) string { return r.name })
	return func(ctx context.Context, w io.Writer, bin, root string) error {
		return p.compare(ctx, w, bin, root, rows)
	}, err
}

func (p plan) compare(ctx context.Context, w io.Writer, bin, root string, selected []row) error {
	if p.cluster && p.sync != 0 {
		fmt.Fprintf(w, "The data lies in %s. Strace delays each fsync and fdatasync by %v.\n", p.dir, p.sync)
	}
	fmt.Fprintf(w, "Medians of %d rounds of %v. In brackets: the lowest and the highest round.\n\n%s", p.rounds, p.period, head)
	for _, r := range selected {
		results, err := measure(ctx, bin, root, r)
		if err != nil {
			return err
		}
		r.print(w, results)
		if b, ok := cpuBars[r.name]; ok {
			r.printCPU(w, results, b)
		}
	}
	return nil
}

func (p plan) build(ctx context.Context, bin string) error {
	if p.scale != "" {
		return peer.Build(ctx, bin, peer.Tidemark, peer.Minimal)
	} else if !p.cluster {
		return peer.Build(ctx, bin, peer.Tidemark, peer.NATS)
	}
	if _, err := exec.LookPath("strace"); err != nil && p.sync != 0 {
		return fmt.Errorf("-cluster needs strace: %w", err)
	}
	if err := peer.Build(ctx, bin, peer.Tidemark, peer.NATS, peer.Bare); err != nil {
		return err
	}
	return peer.BuildEtcd(ctx, bin)
}

// only returns the rows with a name that matches the flag -only.
func only[Row any](expression string, rows []Row, name func(Row) string) ([]Row, error) {
	pattern, err := regexp.Compile(expression)
	if err != nil {
		return nil, fmt.Errorf("-only: %w", err)
	}
	rows = slices.DeleteFunc(rows, func(r Row) bool { return !pattern.MatchString(name(r)) })
	if len(rows) == 0 {
		return nil, fmt.Errorf("-only: no row matches %q", expression)
	}
	return rows, nil
}

// measure returns the results by line and round. The programs are in bin, and the data goes to
// root.
func measure(ctx context.Context, bin, root string, r row) ([][]result, error) {
	return rounds.Measure(rounds.Plan{Contestants: len(r.lines), Rounds: r.rounds}, func(i int) (result, error) {
		dir, err := os.MkdirTemp(root, "round-")
		if err != nil {
			return result{}, err
		}
		measured, err := r.lines[i].measure(ctx, bin, dir)
		if err := errors.Join(err, os.RemoveAll(dir), settle(root)); err != nil {
			return result{}, fmt.Errorf("%s, %s: %w", r.name, r.lines[i].name, err)
		}
		return measured, nil
	})
}

// settle keeps the next measurement from paying for the garbage and the removed files of the last.
func settle(dir string) error {
	runtime.GC()
	return files.OS().SyncDir(dir)
}
