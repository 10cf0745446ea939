package main

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"time"

	"github.com/tidemark/tidemark/service/internal/auth"
	"github.com/tidemark/tidemark/service/internal/engine"
	"github.com/tidemark/tidemark/service/internal/group"
	"github.com/tidemark/tidemark/service/internal/reach"
	"github.com/tidemark/tidemark/service/internal/server"
)

const (
	defaultData  = "./tidemark-data"
	defaultKafka = "127.0.0.1:9092"
)

// serveFlags are the flags of "serve" and of "config check". Each has an environment variable, and a
// key in the file of --config.
type serveFlags struct {
	Config     string `env:"TIDEMARK_CONFIG" placeholder:"FILE" predictor:"file" help:"Read flags from a JSON object, such as {\"listen\": \":8443\"}. Flags and environment variables override it. An unknown or repeated key is an error."`
	Listen     string `env:"TIDEMARK_LISTEN" default:"127.0.0.1:8080" help:"The address for gRPC and HTTP. Port 0 picks a free port. Beyond loopback it needs TLS or --insecure, and --tokens, --client-ca or --allow-anonymous."`
	AutoCreate *bool  `env:"TIDEMARK_AUTO_CREATE" negatable:"" help:"The first append to an unknown log creates it, and so may a Kafka client that asks for it, such as kcat -L -t. By default it is on only if both listeners are on loopback."`
	Reflection bool   `env:"TIDEMARK_REFLECTION" help:"Serve gRPC server reflection, for tools such as grpcurl."`
	LogLevel   string `env:"TIDEMARK_LOG_LEVEL" default:"info" enum:"debug,info,warn,error" help:"The lowest level of the lines on stderr: ${enum}. With debug, each request has a line."`
	LogFormat  string `env:"TIDEMARK_LOG_FORMAT" default:"text" enum:"text,json" help:"The format of the lines on stderr: ${enum}."`
	MetricsPer string `env:"TIDEMARK_METRICS_PER" default:"partition" enum:"partition,log,server" help:"Give each partition its own 50 series in /metrics, or merge them: ${enum}. A merged label has the value *. With server, the deletion of a log lowers the counters, which Prometheus takes for a restart."`

	KafkaListen    string `group:"Kafka" env:"TIDEMARK_KAFKA_LISTEN" placeholder:"ADDRESS" help:"The address for Kafka clients, or off. The default is 127.0.0.1:9092, or any free port if --listen has port 0. It is off for a member whose peers are beyond loopback."`
	KafkaAdvertise string `group:"Kafka" env:"TIDEMARK_KAFKA_ADVERTISE" mayBeEmpty:"" placeholder:"HOST:PORT" help:"The address that Kafka clients use after their first request. Set it if a port is forwarded. By default, each client gets the address that it has connected to."`
	NumPartitions  uint32 `group:"Kafka" env:"TIDEMARK_NUM_PARTITIONS" default:"1" placeholder:"N" help:"The number of partitions of a topic whose Kafka client names none, as with --auto-create. This is Kafka's num.partitions. The default is 1."`

	ConsumerSession time.Duration `group:"Kafka" env:"TIDEMARK_CONSUMER_SESSION" default:"45s" placeholder:"TIME" help:"A consumer with group.protocol=consumer loses its partitions after that time without a heartbeat. This is Kafka's group.consumer.session.timeout.ms. Give all members the same value. The default is 45s."`

	Data        string `group:"Storage" env:"TIDEMARK_DATA" default:"./tidemark-data" predictor:"dir" help:"The data directory. It is created if there is none."`
	Name        string `group:"Storage" env:"TIDEMARK_NAME" help:"The name of this server, which a cluster knows it by. A directory that was used under another name is refused."`
	Reserve     *space `group:"Storage" env:"TIDEMARK_RESERVE" placeholder:"SIZE" help:"Disk space that appends leave free, such as 10GiB or 5%; 0 for none. The default is 5 % of the disk, and at most 5GiB. A compacted log always leaves room for its compaction."`
	Keys        string `group:"Storage" env:"TIDEMARK_KEYS" placeholder:"FILE" predictor:"file" help:"Encrypt the data and its backups with the last key in this file. See \"tidemark keys add\"."`
	LostKeys    string `group:"Storage" env:"TIDEMARK_LOST_KEYS" mayBeEmpty:"" placeholder:"ID,..." help:"Start although records need these keys, and the file lacks them. Reads of those records fail."`
	Memory      bool   `group:"Storage" env:"TIDEMARK_MEMORY" help:"Keep the logs in memory only. They are lost when the server stops."`
	MemoryLimit size   `group:"Storage" env:"TIDEMARK_MEMORY_LIMIT" default:"1GiB" help:"With --memory, refuse appends above this size."`

	accessFlags
	clusterFlags

	ExpireGroups    period        `group:"Limits" env:"TIDEMARK_EXPIRE_GROUPS" placeholder:"DURATION" help:"Delete a group with its offsets after this time without a member or a commit, such as 30d. It must be 10m or more. By default groups stay."`
	MaxPartitions   uint32        `group:"Limits" env:"TIDEMARK_MAX_PARTITIONS" default:"10000" help:"Partitions of all logs together, up to 65536. A server that has more still starts, and refuses only new ones. Give all members the same value: that of the coordinator counts. Principals that hold little share one more eighth."`
	MaxConnections  uint32        `group:"Limits" env:"TIDEMARK_MAX_CONNECTIONS" placeholder:"N" help:"Open connections of both ports together; further ones are refused, except for probes. The default is 16384, or less if descriptors are short."`
	MaxCalls        uint32        `group:"Limits" env:"TIDEMARK_MAX_CALLS" default:"20000" help:"Requests and streams at one time. Principals that hold little share one more eighth."`
	RequestBudget   size          `group:"Limits" env:"TIDEMARK_REQUEST_BUDGET" default:"256MiB" help:"Memory for arriving requests. Each caller gets a share of it."`
	AnswerBudget    size          `group:"Limits" env:"TIDEMARK_ANSWER_BUDGET" default:"128MiB" help:"Memory for records on their way to clients. Each caller gets a share of it."`
	AppendRate      rate          `group:"Limits" env:"TIDEMARK_APPEND_RATE" placeholder:"SIZE" help:"Bytes a second that each principal, or each address without one, may append. The default is no limit."`
	ReadRate        rate          `group:"Limits" env:"TIDEMARK_READ_RATE" placeholder:"SIZE" help:"The same for reads."`
	StallTimeout    time.Duration `group:"Limits" env:"TIDEMARK_STALL_TIMEOUT" default:"30s" help:"End a call whose client stops within a message for this long."`
	ShutdownTimeout time.Duration `group:"Limits" env:"TIDEMARK_SHUTDOWN_TIMEOUT" default:"10s" help:"The time that running requests get when the server stops."`

	mistakes []error // in the flags, the variables and the file of --config; load reports them
}

var metricsDetails = map[string]server.MetricsDetail{"partition": server.PerPartition, "log": server.PerLog, "server": server.PerServer}

// settings are the flags in the form that the packages take.
type settings struct {
	address *net.TCPAddr
	kafka   *net.TCPAddr  // nil: off
	peers   *peerSettings // nil: a single server
	keys    string        // the file of engine.Codec, which load sets
	auth    auth.Config
	engine  engine.Options
	server  server.Config // without Engine; load sets Guard

	onOpen func(*engine.Engine) // openEngine calls it before it waits for a cluster
}

// settings checks the flags against each other. It reads no file.
func (f *serveFlags) settings(logs io.Writer) (*settings, error) {
	switch {
	case f.Memory && f.Data != defaultData:
		return nil, errors.New("got --memory and --data, want one of them")
	case f.MemoryLimit == 0 || f.MaxCalls == 0 || f.RequestBudget == 0 || f.AnswerBudget == 0 || f.ShutdownTimeout <= 0:
		return nil, errors.New("--memory-limit, --max-calls, --request-budget, --answer-budget and --shutdown-timeout must be above 0")
	case f.ExpireGroups != 0 && f.ExpireGroups < period(10*time.Minute):
		return nil, fmt.Errorf("--expire-groups is %v, want 10m or more", f.ExpireGroups)
	case f.MaxPartitions == 0 || f.MaxPartitions > engine.MaxPartitionLimit:
		return nil, fmt.Errorf("--max-partitions is %d, want 1 to %d", f.MaxPartitions, engine.MaxPartitionLimit)
	case f.NumPartitions == 0 || uint64(f.NumPartitions) > uint64(f.MaxPartitions):
		return nil, fmt.Errorf("--num-partitions is %d, want 1 to --max-partitions, %d", f.NumPartitions, f.MaxPartitions)
	case f.ConsumerSession < group.MinSession || f.ConsumerSession > group.MaxSession:
		return nil, fmt.Errorf("--consumer-session is %v, want %v to %v", f.ConsumerSession, group.MinSession, group.MaxSession)
	case f.StallTimeout < time.Second:
		return nil, fmt.Errorf("--stall-timeout is %v, want 1s or more", f.StallTimeout)
	}
	address, err := net.ResolveTCPAddr("tcp", f.Listen)
	if err != nil {
		return nil, fmt.Errorf("--listen: %w; want an address such as 127.0.0.1:8080", err)
	}
	kafka, err := f.kafkaAddress(address)
	if err != nil {
		return nil, err
	}
	lostKeys, err := parseLostKeys(f.LostKeys)
	if err != nil {
		return nil, err
	}
	logger, loopback := f.logger(logs), address.IP.IsLoopback() && (kafka == nil || kafka.IP.IsLoopback())
	s := &settings{
		address: address, kafka: kafka, keys: f.Keys,
		auth: auth.Config{
			CertFile: f.TLSCert, KeyFile: f.TLSKey, ClientCAFile: f.ClientCA, CommonName: f.CommonName,
			TokensFile: f.Tokens, ACLFile: f.ACL, Logger: logger,
		},
		engine: engine.Options{
			Dir: f.Data, Name: f.Name, Logger: logger, ExpireGroups: time.Duration(f.ExpireGroups), PartitionLimit: int(f.MaxPartitions), LostKeys: lostKeys,
		},
		server: server.Config{
			AutoCreate: *cmp.Or(f.AutoCreate, &loopback),
			Reflection: f.Reflection, Insecure: f.Insecure, Version: version(), Logger: logger, KafkaAdvertise: f.KafkaAdvertise,
			Metrics: metricsDetails[f.MetricsPer], NumPartitions: int(f.NumPartitions),
			ConsumerSession: f.ConsumerSession, AllowAnonymous: f.AllowAnonymous, KafkaAllowAnonymous: f.KafkaAllowAnonymous,
			Limits: server.Limits{
				Connections: int(f.MaxConnections), Calls: int(f.MaxCalls),
				RequestBytes: int64(f.RequestBudget), AnswerBytes: int64(f.AnswerBudget),
				AppendRate: int64(f.AppendRate), ReadRate: int64(f.ReadRate),
				Stall: f.StallTimeout, Shutdown: f.ShutdownTimeout,
			},
		},
	}
	if err := s.server.CheckKafkaAdvertise(); err != nil {
		return nil, fmt.Errorf("--kafka-advertise: %w", err)
	}
	if f.Memory {
		s.engine.Dir, s.engine.Memory = "", int64(f.MemoryLimit)
	}
	if f.Reserve != nil {
		s.engine.Reserve = cmp.Or(int64(f.Reserve.bytes), -1) // for the engine, 0 is the default
		s.engine.ReservePercent = f.Reserve.percent
	}
	return s, f.addCluster(s)
}

// kafkaAddress returns the address of the Kafka listener, or nil. The default is on loopback even
// if the other listener is not, so that a second port opens to the network only if the operator
// asks for it.
func (f *serveFlags) kafkaAddress(other *net.TCPAddr) (*net.TCPAddr, error) {
	standard := defaultKafka
	if other.Port == 0 {
		standard = "127.0.0.1:0"
	}
	if f.KafkaListen == "off" {
		return nil, nil
	}
	address, err := net.ResolveTCPAddr("tcp", cmp.Or(f.KafkaListen, standard))
	if err != nil {
		return nil, fmt.Errorf("--kafka-listen: %w; want off, or an address such as %s", err, defaultKafka)
	}
	return address, nil
}

func (f *serveFlags) logger(w io.Writer) *slog.Logger {
	var level slog.Level
	level.UnmarshalText([]byte(f.LogLevel)) // the parser has checked it
	if f.LogFormat == "json" {
		return slog.New(slog.NewJSONHandler(w, &slog.HandlerOptions{Level: level}))
	}
	return slog.New(slog.NewTextHandler(w, &slog.HandlerOptions{Level: level}))
}

// load returns the settings with their keys, certificates, tokens and ACL. It changes no file.
// Its error lists all that it can find, so that an upgrade needs one round. If the files are good,
// it returns the settings beside that error.
func (f *serveFlags) load(logs io.Writer) (*settings, error) {
	refusal := errors.Join(f.mistakes...)
	s, err := f.settings(logs)
	if err != nil {
		return nil, errors.Join(refusal, err)
	}
	refusal = errors.Join(refusal, reach.Check(s.ports()))
	var keysErr error
	s.engine.Codec, keysErr = loadKeys(f.Keys)
	refusal = errors.Join(refusal, s.checkBootstrap())
	if err := errors.Join(keysErr, s.loadGuards()); err != nil {
		return nil, errors.Join(refusal, err)
	}
	if s.peers != nil {
		s.advertise()
	}
	return s, refusal
}
