package conformance

import (
	"regexp"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// exception is a difference that may remain. It applies to the APIs that it names, or else to all.
// Its pattern must match the whole rest of the line of a difference:
//
//	API vVERSION [traits of the request] path: Kafka's value | Tidemark's value
type exception struct{ apis, pattern, why string }

var accepted = []exception{
	{"", `.*: UNKNOWN_SERVER_ERROR \| .*`, "Kafka has thrown an exception"},
	{"Metadata", `.*crash.* \.(Brokers\S*|ClusterID|ControllerID|Topics\S+): .*`, "after an exception, Kafka describes nothing"},

	// Tidemark has no controller.
	{"ApiVersions", `.* \.ApiKeys\[\d+\](: .* \| absent|\.MaxVersion: .*)`, "it serves fewer APIs and versions"},
	{"ApiVersions", `.* \.\w+Features\[(.*: .* \| absent|metadata.version\]\..*)`, "its only features are group.version, transaction.version, and the metadata.version of Kafka 4.0"},
	{"Metadata DescribeCluster DescribeGroups ConsumerGroupDescribe", `.*AuthorizedOperations: (8096 \| 5536|3400 \| 328)`, "nobody may alter the cluster's configs or act as a broker, and groups have no configs"},
	{"AlterClientQuotas", `.*ErrorCode: \w+ \| INVALID_REQUEST`, "its quotas are flags"},
	{"AlterUserSCRAMCredentials", `.*ErrorCode: \w+ \| POLICY_VIOLATION`, "its users are in the tokens file"},
	{"CreateTopics DescribeConfigs", `.*\.Configs\[min.insync.replicas\]\.(Source: (3|DYNAMIC_DEFAULT_BROKER_CONFIG) \| .*|ConfigSynonyms.*)`, "Kafka's controller sets a default for the cluster"},

	// Releases of Tidemark have behaved so.
	{"CreateTopics DescribeConfigs", `.*\.Configs\[(retention.ms|segment.ms|segment.bytes|message.timestamp.after.max.ms)\]\S*\.Value: "(604800000|1073741824|3600000)" \| .*`, "it has other defaults"},
	{"DescribeConfigs", `.*\.ConfigSynonyms\[log\.(retention|roll|roll.jitter|flush.interval)\.ms\]: absent \| .*`, "Kafka has these defaults under other names"},
	{"DescribeConfigs", `.* \.Resources\[BROKER\]\.Configs\S+: absent \| .*`, "the broker without a name has the configs of any broker"},
	{"IncrementalAlterConfigs DescribeGroups ConsumerGroupDescribe DeleteGroups OffsetFetch", `.*twice.*'\S*: .* \| absent`, "a repeated name gets one answer, so a small request cannot take much memory"},
	{"Produce Fetch DeleteRecords", `.*twice.*`, "it serves each mention of a partition; Kafka drops all but the last, even a batch"},
	{"DeleteTopics", `v6 .*twice.*`, "a request may have both the name and the id of a topic"},
	{"", `.*none.* \.Topics\[[^\]]*\]'*: absent \| \{(Topic=[^{]*)?Partitions=\{\}\}`, "it repeats a topic that has no partitions in the request"},
	{"", `.*illegal.*ErrorCode: \w+ \| INVALID_GROUP_ID`, "the name of a group must be printable, and not empty"},
	{"DescribeGroups ConsumerGroupDescribe", `.*\.ClientHost: "/127.0.0.1" \| "127.0.0.1"`, "the slash is Java's way to print an address"},
	{"Metadata", `.*creates.*\.ErrorCode: UNKNOWN_TOPIC_OR_PARTITION \| NONE`, "it creates a topic before it answers"},
	{"Produce", `v[012] .* : closed \| .*`, "it answers the versions that it lists"},
	{"Produce", `.*ErrorCode: UNKNOWN_TOPIC_OR_PARTITION \| INVALID_TOPIC_EXCEPTION`, "a producer with an illegal name gives up at once"},
	{"Produce", `.*\.ErrorRecords\S+: .* \| absent`, "its message names the bad record"},
	{"Produce", `.*keyless.*ErrorCode: INVALID_RECORD \| (NONE|OUT_OF_ORDER_SEQUENCE_NUMBER|UNKNOWN_PRODUCER_ID|INVALID_PRODUCER_EPOCH|INVALID_TIMESTAMP)`, "a compacted log takes records without a key"},
	{"Fetch", `.*\.(HighWatermark|LastStableOffset|LogStartOffset): -1 \| \d+`, "OFFSET_OUT_OF_RANGE comes with the range"},
	{"Fetch", `.*maxtime.*\.MaxTimestamp: .*`, "it stores a batch as the client has sent it"},
	{"ListOffsets", `v[1-6] .*newest.*ErrorCode: UNSUPPORTED_VERSION \| \w+`, "any version takes the timestamp -3"},
	{"DescribeProducers", `.*\.LastTimestamp: \d+ \| now`, "it keeps the time of a producer's last append"},
	{"OffsetFetch DescribeConfigs", `.*twice.* \.(Groups|Resources).*`, "a repeated group or resource gets the answer to its first mention"},
	{"ApiVersions", `.* \.ErrorCode: INVALID_REQUEST \| NONE`, "it ignores the name of the client's software"},
	{"Fetch", `.*none.* \.SessionID: 1 \| 0`, "it begins no session without a partition"},
	{"Fetch", `.*\bturned\b.*( \.Topics\S+: (absent \| \{.*FirstOffset=.*|\{.*FirstOffset=.* \| absent)|\.AbortedTransactions: (null \| .*|.* \| null))`, "the partitions of a session take turns from its first answer on, and Kafka's from the second"},
	{"Fetch", `v([7-9]|1[01]) .* \.ErrorCode: UNSUPPORTED_VERSION \| NONE`, "if a session goes back below version 12, Kafka cannot encode a diverging epoch"},
	{"AlterPartitionAssignments", `.*none.* \.AllowReplicationFactorChange: true \| false`, "it repeats the flag of a request without topics too, where Kafka answers the default"},
	{"Fetch", `.*deleted.*ErrorCode: NONE \| OFFSET_OUT_OF_RANGE`, "it tells a connection once that a topic of that name is new"},
	{"ListOffsets", `.*trimmed.*newest.*\.(Offset|Timestamp|LeaderEpoch): .*`, "the newest timestamp is never that of a deleted record"},
	{"Produce", `.*idempotent.*\.LogAppendTime: (\d+|now) \| -1`, "for a repeated batch, Kafka reports a timestamp of its records as that of the append"},
	{"Produce", `.*\b(magic|control|transactional)\b.*ErrorCode: \w+_\w+ \| \w+_\w+`, "it refuses an old format, a marker or a stray transactional batch with its own error, and only for that partition"},
	{"Produce", `.*\b(epoch|zero|stamp|offsets)\b.*ErrorCode: \w+ \| INVALID_RECORD`, "a batch may not have the epoch -1, the producer 0, the attribute LogAppendTime, or gaps in its offsets"},
	{"Produce", `.*\b(short|two)\b.*ErrorCode: INVALID_RECORD \| (UNSUPPORTED_COMPRESSION_TYPE|INVALID_REQUIRED_ACKS|MESSAGE_TOO_LARGE)`, "of two mistakes, it reports the one that is cheaper to find"},
	{"Produce", `.*refused.*ErrorCode: NONE \| OUT_OF_ORDER_SEQUENCE_NUMBER`, "if a producer's first batch fails, no later one may overtake it"},
	{"Produce", `.*\bbase\b.*ErrorCode: INVALID_RECORD \| \w+`, "it ignores the base offset of a batch"},
	{"Produce", `.*\btwo\b.*\.LogStartOffset: -1 \| \d+`, "it reports the start offset with any invalid batch"},
	{"OffsetCommit", `.*deleted.*ErrorCode: \w+ \| UNKNOWN_TOPIC_OR_PARTITION`, "it refuses a member's offset that may be from a deleted topic of that name"},
	{"OffsetDelete", `.*PreparingRebalance.*ErrorCode: GROUP_SUBSCRIBED_TO_TOPIC \| NONE`, "the topics of a member that has left no longer count"},
	{"SyncGroup", `v5 .*unnamed.* \.ErrorCode: INCONSISTENT_GROUP_PROTOCOL \| \w+`, "version 5 need not name the protocol"},
	{"Produce", `.*bumped.*ErrorCode: OUT_OF_ORDER_SEQUENCE_NUMBER \| UNKNOWN_PRODUCER_ID`, "if it wants sequence 0, it lets the producer begin again"},
	{"OffsetDelete", `.*garbage.* \.ErrorCode: NONE \| NON_EMPTY_GROUP`, "if it cannot read a member's topics, it refuses the whole request"},
	{"JoinGroup", `.*brief.* \.ErrorCode: INVALID_SESSION_TIMEOUT \| \w+`, "a session may be as short as 1 s"},
	{"JoinGroup", `.*switched.* \.ErrorCode: INCONSISTENT_GROUP_PROTOCOL \| NONE`, "a member need not support its own earlier protocols"},
	{"JoinGroup", `.*resubscribed.* \.(Generation|LeaderID|SkipAssignment|Members\S+): .*`, "a static member with other topics causes a rebalance"},
	{"CreateTopics", `.*\[x[._]y\]\.ErrorCode: INVALID_TOPIC_EXCEPTION \| \w+`, "two names may differ only in . and _"},
	{"SASLAuthenticate", `.*early.* : closed \| \{ErrorCode=ILLEGAL_SASL_STATE.*`, "it says why it closes the connection"},

	// Modern groups. modern_test.go explains the traits.
	{"ConsumerGroupHeartbeat", `.*\bgroupless\b.* \.ErrorCode: GROUP_ID_NOT_FOUND \| UNKNOWN_MEMBER_ID`, "the member of a missing or classic group joins again, and does not end"},
	{"ConsumerGroupHeartbeat", `.*\bwaits\b.* \.HeartbeatIntervalMillis: 5000 \| 500`, "a member that has not reached its target asks again soon"},
	{"ConsumerGroupHeartbeat", `.*\brebalancing\b.* \.ErrorCode: (NONE|GROUP_ID_NOT_FOUND) \| COORDINATOR_LOAD_IN_PROGRESS`, "during a classic rebalance, it does not know the owners of the partitions"},
	{"ConsumerGroupHeartbeat", `.*\bnameless\b.* \.ErrorCode: INVALID_REQUEST \| (NONE|UNKNOWN_MEMBER_ID)`, "a leave with -2 needs no instance id, since franz-go sends none"},
	{"ConsumerGroupHeartbeat", `.*\brepeated\b.* \.ErrorCode: UNRELEASED_INSTANCE_ID \| NONE`, "a static member may repeat its join"},
	{"ConsumerGroupHeartbeat", `.*\boutdated\b.* \.ErrorCode: NONE \| FENCED_MEMBER_EPOCH`, "the previous epoch counts only until the member has shown the present one"},
	{"ConsumerGroupHeartbeat", `.*\blost (twice|revoking)\b.* \.ErrorCode: FENCED_MEMBER_EPOCH \| NONE`, "the previous epoch also counts after two lost answers, and with revoking partitions"},
	{"ConsumerGroupHeartbeat", `.*\bclassic\b.* \.ErrorCode: (NONE|FENCED_MEMBER_EPOCH) \| UNKNOWN_MEMBER_ID`, "a member cannot change its protocol and keep its id"},
	{"ConsumerGroupHeartbeat", `.*\bunresolved\b.* \.(MemberEpoch|Assignment\.Topics\S+|HeartbeatIntervalMillis): .*`, "it resolves a new pattern before it answers"},
	{"ConsumerGroupHeartbeat JoinGroup", `.*\brevokesAgain\b.* \.(MemberEpoch|Generation): \d+ \| \d+`, "the epoch rises between two revocations, so a late commit for the first one fails"},
	{"ConsumerGroupDescribe", `.*\bforgetful\b.*\.RackID: "r" \| null`, "a join without a rack has none, and does not inherit one"},
	{"OffsetCommit OffsetFetch", `.*\baway\b.*ErrorCode: NONE \| STALE_MEMBER_EPOCH`, "a member that has left with -2 has no valid epoch"},
	{"OffsetCommit", `.*\bolder inherited\b.*ErrorCode: NONE \| (STALE_MEMBER_EPOCH|ILLEGAL_GENERATION)`, "a partition keeps the epoch of its assignment when a static member restarts"},
	{"JoinGroup", `.*\binvented\b.* \.(ErrorCode: NONE \| UNKNOWN_MEMBER_ID|MemberID: "" \| "invented")`, "a classic member of a modern group needs an id from the server, and a refusal repeats the id"},
	{"Heartbeat SyncGroup", `.*\bAssigning\b.* \.ErrorCode: NONE \| REBALANCE_IN_PROGRESS`, "a classic member does not wait for a modern one to start the next assignment"},
	{"ConsumerGroupDescribe", `.*\bgenerations\b.*ErrorCode: GROUP_ID_NOT_FOUND \| NONE`, "a group becomes classic only once its members have the same generation"},
	{"DescribeGroups", `.*\bdowngraded\b.*\.MemberAssignment: ".*"\S*( bytes, \w+\))? \| ""`, "after a downgrade, members have no assignment until their rebalance ends"},
	{"JoinGroup", `.*\breplaced\b.* \.Generation: \d+ \| \d+`, "a classic member does not inherit the assignor of the modern one that it replaces"},
	{"SyncGroup", `.*\botherType\b.* \.ErrorCode: (UNKNOWN_MEMBER_ID|FENCED_INSTANCE_ID|ILLEGAL_GENERATION) \| INCONSISTENT_GROUP_PROTOCOL`, "a modern group checks the protocol type before the member"},
	{"JoinGroup", `.*\bbehind\b.* \.Generation: \d+ \| \d+`, "a downgraded group has the generation of its members, so their commits still pass"},

	// Transactions. transactions_test.go explains the traits.
	{"Produce TxnOffsetCommit", `.*ErrorCode: (TRANSACTION_ABORTABLE \| INVALID_TXN_STATE|INVALID_TXN_STATE \| TRANSACTION_ABORTABLE)`, "Kafka checks many requests together, and the version of another one may choose the error"},
	{"Produce", `.*\b(foreign|unknown)\b.*ErrorCode: \w+ \| INVALID_PRODUCER_ID_MAPPING`, "it checks the transactional id of every batch, and Kafka only that of a transaction's first in a partition"},
	{"Produce", `.*\b(negative|foreign)\b.*ErrorCode: \w+ \| INVALID_RECORD`, "a transactional batch needs a producer id and an epoch"},
	{"Produce", `.*\banonymous\b.*ErrorCode: TRANSACTIONAL_ID_AUTHORIZATION_FAILED \| \w+_\w+`, "without a transactional id, it checks each partition first"},
	{"Produce", `.*\bbare\b.*ErrorCode: (INVALID_TXN_STATE|INVALID_PRODUCER_EPOCH) \| NONE`, "a batch outside a transaction is an ordinary one, even with the id of a transactional producer"},
	{"Produce", `.*\b(Empty|Ongoing|Complete\w+|transactional)\b.*\.LogStartOffset: -1 \| \d+`, "it reports the start offset with a refused transactional batch too"},
	{"Produce", `.*\b(Empty|Ongoing|Complete\w+)\b.*\b(refused|duplicated)\b.*ErrorCode: OUT_OF_ORDER_SEQUENCE_NUMBER \| NONE`, "Kafka remembers the sequence of a refused or repeated batch, and then refuses the right one"},
	{"AddPartitionsToTxn", `.*twice.*'\S*: absent \| .*`, "it answers each mention of a partition"},
	{"Produce AddPartitionsToTxn TxnOffsetCommit", `.*\bunknown\b.*ErrorCode: \w+ \| INVALID_REQUEST`, "it refuses an empty transactional id before anything else"},
	{"TxnOffsetCommit", `.*\b(foreign|unknown)\b.*ErrorCode: \w+ \| INVALID_PRODUCER_ID_MAPPING`, "it checks the transactional id of every commit, and Kafka only that of a transaction's first"},
	{"TxnOffsetCommit", `v[0-4] .*\bOngoing unadded\b.*ErrorCode: \w+ \| (INVALID_TXN_STATE|TRANSACTION_ABORTABLE)`, "AddOffsetsToTxn adds one group, and in Kafka all groups that share its partition of __consumer_offsets"},
	{"TxnOffsetCommit", `.*ErrorCode: (INVALID_PRODUCER_\w+|INVALID_TXN_STATE|TRANSACTION_ABORTABLE) \| (ILLEGAL_GENERATION|UNKNOWN_MEMBER_ID|FENCED_INSTANCE_ID)`, "it checks the member before the producer"},
	{"DescribeTransactions", `.*\bafterTxnOffsetCommit\b.*\.(State: "Ongoing" \| "(Empty|Complete\w+)"|StartTimestamp: now \| -1)`, "a refused TxnOffsetCommit begins no transaction"},
	{"InitProducerID DescribeTransactions", `.*\bresumes Ongoing\b.*\b(stale|ahead)\b.*(\bafterInitProducerID\b.*\.(State: "CompleteAbort" \| "Ongoing"|ProducerEpoch: .*|Topics\S+: absent \| .*)| \.ErrorCode: NONE \| (PRODUCER_FENCED|INVALID_PRODUCER_EPOCH))`, "InitProducerId checks the epoch before it aborts a transaction, and in Kafka after that"},
	{"DescribeTransactions", `.*\bdeleted\b.*\.Topics\[b\]: \{.*\} \| absent`, "it does not list the partitions of a deleted topic"},
	{"OffsetFetch", `.*\bovertaken\b.*\.(Offset|Metadata|LeaderEpoch|ErrorCode): .*`, "the offsets of a transaction count from its commit, and in Kafka from their TxnOffsetCommit"},
	{"DescribeProducers", `.*\.CoordinatorEpoch: 0 \| -1`, "its coordinator has no epoch"},
	{"DescribeProducers", `.*\bmarked\b.*(\.ProducerEpoch: \d+ \| \d+|\.LastSequence: -1 \| \d+|: \{.* LastSequence=-1 .*CurrentTxnStartOffset=-1\} \| absent)`, "it describes the last batch of a producer, and not a later marker"},
	{"ListOffsets", `.*\bmarkerTime\b.*\.(Timestamp: (now|-1) \| .*|(Offset|LeaderEpoch): .*)`, "a search by time finds only records, and no marker"},
	{"Fetch", `.*\brelaxed\b.* \.Topics\S+: (absent \| \{.*FirstOffset=.*|\{.*FirstOffset=.* \| absent)`, "a session that waits at the last stable offset notices another isolation level only when the partition changes"},
	{"Fetch ListOffsets", `.*\bsevered\b.*\.(LastStable)?Offset: \d+ \| \d+`, "its last stable offset is never below the start offset, even if that is inside a batch"},
	{"EndTxn", `v5 .*\bComplete\w+\b.*\bstale\b.* \.ErrorCode: NONE \| PRODUCER_FENCED`, "only the epoch that has ended a transaction may repeat that, and Kafka takes any epoch that is one behind"},
	{"EndTxn", `v5 .*\bComplete\w+\b.*\bstale\b.* \.ErrorCode: INVALID_TXN_STATE \| PRODUCER_FENCED`, "a producer survives a commit that comes after its abort, as after a timeout (KAFKA-20785)"},
	{"ListTransactions", `v2 .* \.UnknownStateFilters: null \| .*`, "it reports unknown states with an invalid pattern too"},
	{"InitProducerID", `.*\bresumes Complete\w+\b.*\bstale\b.* \.ErrorCode: NONE \| (PRODUCER_FENCED|INVALID_PRODUCER_EPOCH)`, "a producer may repeat InitProducerId only until its next transaction begins"},
	{"WriteTxnMarkers", `.*\bcommits\b.*ErrorCode: NONE \| INVALID_REQUEST`, "only its producer can commit a transaction"},
}

// neverSucceed has the APIs that Tidemark always answers with an error.
var neverSucceed = []kmsg.Key{kmsg.DescribeACLs, kmsg.CreateACLs, kmsg.DeleteACLs, kmsg.AlterClientQuotas, kmsg.AlterUserSCRAMCredentials}

var patterns = func() (all []*regexp.Regexp) {
	for _, a := range accepted {
		all = append(all, regexp.MustCompile("^(?s:"+a.pattern+")$"))
	}
	return all
}()

// acceptance returns the exception for a difference, or nil.
func acceptance(api, rest string) *exception {
	for i, a := range accepted {
		if (a.apis == "" || strings.Contains(" "+a.apis+" ", " "+api+" ")) && patterns[i].MatchString(rest) {
			return &accepted[i]
		}
	}
	return nil
}
