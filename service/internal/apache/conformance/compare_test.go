package conformance

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"maps"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

var started = time.Now()

// walk calls visit for each field of a message, at any depth. A list comes before its elements.
func walk(v reflect.Value, visit func(name string, field, parent reflect.Value)) {
	switch v = reflect.Indirect(v); {
	case v.Kind() == reflect.Struct && v.Type() != reflect.TypeFor[kmsg.Tags]():
		for i := range v.NumField() {
			visit(v.Type().Field(i).Name, v.Field(i), v)
			walk(v.Field(i), visit)
		}
	case v.Kind() == reflect.Slice && v.Type().Elem().Kind() == reflect.Struct:
		for i := range v.Len() {
			walk(v.Index(i), visit)
		}
	}
}

// textOf returns the first of the named fields that has a text.
func textOf(v reflect.Value, names ...string) string {
	for _, name := range names {
		if f := reflect.Indirect(v.FieldByName(name)); f.Kind() == reflect.String && f.String() != "" {
			return f.String()
		}
	}
	return ""
}

// translate returns a copy of req with the ids of this server.
func (s *side) translate(req kmsg.Request) kmsg.Request {
	own := onTheWire(req)
	walk(reflect.ValueOf(own), func(name string, f, _ reflect.Value) {
		switch {
		case name == "TopicID":
			alias := idText(f.Interface().([16]byte))
			f.Set(reflect.ValueOf(idOf(cmp.Or(s.ids[alias], alias))))
		case name == "MemberID" && reflect.Indirect(f).Kind() == reflect.String:
			f = reflect.Indirect(f)
			f.SetString(cmp.Or(s.ids[f.String()], f.String()))
		case name == "SessionID" && f.Int() == 1:
			f.SetInt(int64(s.session))
		case !s.mapsProducers:
		case name == "ProducerID":
			f.SetInt(s.ownProducer(f.Int()))
		case name == "ProducerIDFilters":
			for i := range f.Len() {
				f.Index(i).SetInt(s.ownProducer(f.Index(i).Int()))
			}
		case name == "Records":
			f.SetBytes(withProducers(f.Bytes(), s.ownProducer))
		}
	})
	return own
}

// onTheWire returns a copy of req that has only the fields of its version.
func onTheWire(req kmsg.Request) kmsg.Request {
	own := kmsg.RequestForKey(req.Key())
	own.SetVersion(req.GetVersion())
	if err := own.ReadFrom(req.AppendTo(nil)); err != nil {
		panic(err)
	}
	return own
}

var foreign = regexp.MustCompile(`^(\w*e\d+s\d+-|__|default$|` + markerName + `$)`)

// unsorted matches the APIs that list the indexes of partitions in any order.
var unsorted = regexp.MustCompile(`^(ConsumerGroup|DescribeTransactions)`)

// normalize replaces the values in an answer that two servers cannot agree on. It also drops the
// topics, groups and users of other scenes.
func (s *side) normalize(resp kmsg.Response) {
	s.noteProducer(resp)
	dropIdleAborts(resp)
	if list, ok := resp.(*kmsg.ListTransactionsResponse); ok {
		list.TransactionStates = slices.DeleteFunc(list.TransactionStates, func(t kmsg.ListTransactionsResponseTransactionState) bool {
			return !strings.HasPrefix(t.TransactionalID, s.prefix)
		})
		slices.Sort(list.UnknownStateFilters)
	}
	walk(reflect.ValueOf(resp), func(name string, f, parent reflect.Value) {
		switch name {
		case "ProducerID":
			f.SetInt(s.producerAlias(f.Int()))
		case "RecordBatches":
			f.SetBytes(withProducers(f.Bytes(), s.producerAlias))
		case "Topics", "Groups", "Results":
			kept := 0
			for i := range f.Len() {
				owner := textOf(f.Index(i), "Topic", "Group", "User")
				if (strings.HasPrefix(owner, s.prefix) || !foreign.MatchString(owner) && resp.Key() != kmsg.ListGroups.Int16()) && !merge(f.Slice(0, kept), f.Index(i)) {
					f.Index(kept).Set(f.Index(i))
					kept++
				}
			}
			f.SetLen(kept)
		case "TopicID":
			if id := idText(f.Interface().([16]byte)); len(id) > 12 { // the ids that generators invent are short
				f.Set(reflect.ValueOf(idOf(s.alias(textOf(parent, "Topic"), id))))
			}
		case "MemberID", "LeaderID":
			f = reflect.Indirect(f)
			if f.Kind() == reflect.String && f.Len() > 20 {
				f.SetString(s.alias("member", f.String()))
			}
		case "Partitions":
			if indexes, ok := f.Interface().([]int32); ok && unsorted.MatchString(kmsg.NameForKey(resp.Key())) {
				slices.Sort(indexes)
			}
		case "MemberAssignment":
			f.SetBytes(sortAssignment(f.Bytes()))
		case "SessionID":
			if f.Int() != 0 {
				s.session = int32(f.Int())
				f.SetInt(1)
			}
		case "Port":
			if strings.HasSuffix(s.plain, fmt.Sprint(":", f.Int())) {
				f.SetInt(9092)
			}
		case "AbortedTransactions":
			if parent.FieldByName("RecordBatches").Len() == 0 { // without records, Kafka has both null and an empty list
				f.SetZero()
			}
		case "Entries":
			if quotas, ok := resp.(*kmsg.DescribeClientQuotasResponse); ok {
				quotas.Entries = slices.DeleteFunc(quotas.Entries, func(q kmsg.DescribeClientQuotasResponseEntry) bool {
					return *cmp.Or(q.Entity[0].Name, new("")) == markerName
				})
			}
		case "SupportedMechanisms", "SubscribedTopics":
			slices.Sort(f.Interface().([]string))
		case "ErrorMessage", "Documentation":
			f.SetZero()
		case "ClusterID", "Dir":
			if f = reflect.Indirect(f); f.IsValid() && f.Len() > 0 {
				f.SetString("any")
			}
		case "Size", "TotalBytes", "UsableBytes", "FinalizedFeaturesEpoch": // only the sign counts
			f.SetInt(min(max(f.Int(), -1), 0))
		}
	})
}

// sortAssignment sorts the topics of a consumer's assignment. It also drops the version, since all versions have the same fields.
func sortAssignment(assignment []byte) []byte {
	var a kmsg.ConsumerMemberAssignment
	if a.ReadFrom(assignment) != nil {
		return assignment
	}
	a.Version = 0
	slices.SortFunc(a.Topics, func(a, b kmsg.ConsumerMemberAssignmentTopic) int { return cmp.Compare(a.Topic, b.Topic) })
	return a.AppendTo(nil)
}

// merge adds the partitions of a topic to an earlier entry of that topic, and reports whether there
// is one. An answer may list partitions in any order.
func merge(earlier, topic reflect.Value) bool {
	for i := range earlier.Len() {
		into := earlier.Index(i).FieldByName("Partitions")
		if into.IsValid() && !topic.FieldByName("ErrorCode").IsValid() && label(earlier.Index(i)) == label(topic) {
			into.Set(reflect.AppendSlice(into, topic.FieldByName("Partitions")))
			return true
		}
	}
	return false
}

// tree is a message, a list or a value.
type tree struct {
	text  string
	names []string // of the fields, or the labels of the elements in brackets
	parts map[string]*tree
}

func (t *tree) add(name string, part *tree) {
	for t.parts[name] != nil {
		name += "'"
	}
	t.names, t.parts[name] = append(t.names, name), part
}

func (t *tree) String() string {
	if t == nil {
		return "absent"
	} else if t.parts == nil {
		return t.text
	}
	var parts []string
	for _, name := range t.names {
		if text := t.parts[name].String(); text != "null" && text != `""` {
			parts = append(parts, strings.TrimPrefix(name, ".")+"="+text)
		}
	}
	return "{" + strings.Join(parts, " ") + "}"
}

func (t *tree) failed() bool {
	for name, part := range t.parts {
		if name == ".ErrorCode" && part.text != "NONE" || part.failed() {
			return true
		}
	}
	return false
}

// message is a request or an answer.
type message interface{ Key() int16 }

func (s *side) describe(m message) *tree {
	if req, ok := m.(kmsg.Request); ok {
		return treeOf("", reflect.ValueOf(onTheWire(req)), true)
	} else if m == nil {
		return &tree{text: "closed"}
	}
	return treeOf("", reflect.ValueOf(m), slices.Contains(ordered, kmsg.Key(m.Key())))
}

// ordered has the APIs whose lists Kafka returns in the order of the request.
var ordered = []kmsg.Key{kmsg.FindCoordinator, kmsg.LeaveGroup, kmsg.OffsetForLeaderEpoch, kmsg.CreateACLs, kmsg.DeleteACLs}

func treeOf(name string, v reflect.Value, inOrder bool) *tree {
	list := v.Kind() == reflect.Slice && v.Type().Elem().Kind() == reflect.Struct
	if (v.Kind() == reflect.Pointer || v.Kind() == reflect.Slice) && v.IsNil() && (!list || name == "AbortedTransactions") {
		return &tree{text: "null"}
	}
	t := &tree{parts: map[string]*tree{}}
	switch v = reflect.Indirect(v); {
	case name == "RecordBatches" || name == "Records" && v.Type() == reflect.TypeFor[[]byte]():
		return treeOf("", reflect.ValueOf(parseBatches(v.Bytes())), true)
	case v.Kind() == reflect.Struct:
		for i := range v.NumField() {
			if f := v.Type().Field(i); f.Name != "Version" && f.Name != "UnknownTags" {
				t.add("."+f.Name, treeOf(f.Name, v.Field(i), inOrder))
			}
		}
		return t
	case list:
		for i := range v.Len() {
			t.add("["+label(v.Index(i))+"]", treeOf("", v.Index(i), inOrder))
		}
		if !inOrder {
			t.sort()
		}
		return t
	case name == "ErrorCode" && v.Int() == 0:
		return &tree{text: "NONE"}
	case name == "ErrorCode":
		return &tree{text: kerr.TypedErrorForCode(int16(v.Int())).Message}
	case name == "TopicID":
		return &tree{text: fmt.Sprintf("%q", idText(v.Interface().([16]byte)))}
	case v.Kind() == reflect.Int64 && strings.Contains(name, "Time") && v.Int() >= started.UnixMilli() && v.Int() <= time.Now().UnixMilli():
		return &tree{text: "now"}
	case v.Kind() == reflect.String || v.Type() == reflect.TypeFor[[]byte]():
		if v.Len() > 100 {
			return &tree{text: fmt.Sprintf("%.20q(%d bytes, %x)", v, v.Len(), crc32.ChecksumIEEE(fmt.Appendf(nil, "%s", v)))}
		}
		return &tree{text: fmt.Sprintf("%q", v)}
	}
	return &tree{text: fmt.Sprint(v)}
}

// sort orders the elements of a list, also those with the same label.
func (t *tree) sort() {
	old, names := t.parts, t.names
	slices.SortFunc(names, func(a, b string) int {
		if byLabel := cmp.Compare(strings.TrimRight(a, "'"), strings.TrimRight(b, "'")); byLabel != 0 {
			return byLabel
		}
		return cmp.Compare(old[a].String(), old[b].String())
	})
	t.names, t.parts = nil, map[string]*tree{}
	for _, name := range names {
		t.add(strings.TrimRight(name, "'"), old[name])
	}
}

// label tells an element of a list from the others.
func label(v reflect.Value) string {
	if v.Kind() != reflect.Struct {
		return fmt.Sprint(v)
	}
	text := textOf(v, "Topic", "Group", "Name", "Key", "MemberID", "User", "TransactionalID", "ResourceName")
	if id := v.FieldByName("TopicID"); id.IsValid() && text == "" {
		return idText(id.Interface().([16]byte))
	}
	for _, name := range []string{"ResourceType", "Partition", "ApiKey", "FirstOffset", "ProducerID"} {
		if f := v.FieldByName(name); f.IsValid() {
			return strings.TrimSpace(fmt.Sprintf("%v %s", f, text))
		}
	}
	return text
}

// batch is a batch of records, in the form in which the test compares it.
type batch struct {
	FirstOffset, MaxTimestamp, ProducerID                   int64
	LeaderEpoch, LastOffsetDelta, FirstSequence, NumRecords int32
	Attributes, ProducerEpoch                               int16
	Intact                                                  bool
	Records                                                 []record
}

type record struct {
	OffsetDelta int32
	Timestamp   int64
	Key, Value  []byte
	Headers     []kmsg.Header
}

var decompressor = kgo.DefaultDecompressor()

// parseBatches leaves out an incomplete batch at the end, as every client does.
func parseBatches(rest []byte) []batch {
	batches := []batch{}
	for b := new(kmsg.RecordBatch); b.ReadFrom(rest) == nil; rest = rest[12+b.Length:] {
		parsed := batch{b.FirstOffset, b.MaxTimestamp, b.ProducerID, b.PartitionLeaderEpoch, b.LastOffsetDelta, b.FirstSequence, b.NumRecords,
			b.Attributes, b.ProducerEpoch, b.Magic == 2 && uint32(b.CRC) == crc32.Checksum(rest[21:12+b.Length], castagnoli), nil}
		plain, _ := decompressor.Decompress(b.Records, kgo.CompressionCodecType(b.Attributes&7))
		for r := new(kmsg.Record); r.ReadFrom(plain) == nil && r.Length >= 0 && int(r.Length) < len(plain); r = new(kmsg.Record) {
			at := b.FirstTimestamp + r.TimestampDelta64
			if b.Attributes&appendTime != 0 {
				at = b.MaxTimestamp
			}
			parsed.Records = append(parsed.Records, record{r.OffsetDelta, at, r.Key, r.Value, r.Headers})
			plain = plain[len(binary.AppendVarint(nil, int64(r.Length)))+int(r.Length):]
		}
		batches = append(batches, parsed)
	}
	return batches
}

// difference is a place where the answers differ.
type difference struct{ path, kafka, ours string }

// compare returns the differences. If two parts differ in their error, it looks no further.
func compare(path string, kafka, ours *tree) (found []difference) {
	if kafka == nil || ours == nil || kafka.parts == nil || ours.parts == nil {
		if kafka.String() != ours.String() {
			return []difference{{path, kafka.String(), ours.String()}}
		}
		return nil
	}
	if found := compare(path+".ErrorCode", kafka.parts[".ErrorCode"], ours.parts[".ErrorCode"]); found != nil {
		return found
	}
	all := maps.Clone(kafka.parts)
	maps.Copy(all, ours.parts)
	for _, name := range slices.Sorted(maps.Keys(all)) {
		found = append(found, compare(path+name, kafka.parts[name], ours.parts[name])...)
	}
	if found == nil && !slices.Equal(kafka.names, ours.names) {
		return []difference{{path + ".order", fmt.Sprint(kafka.names), fmt.Sprint(ours.names)}}
	}
	return found
}

var details = regexp.MustCompile(`\[[^\]]*\]+|\d+|\{.*`)

// kind is the same for differences that probably have one cause. A run reports one of each kind.
func (d difference) kind() string {
	return details.ReplaceAllString(d.path, "") + details.ReplaceAllString(d.kafka, "") + details.ReplaceAllString(d.ours, "")
}

// changesState reports whether only one of the servers may have carried out req.
func (d difference) changesState(req kmsg.Request) bool {
	name := kmsg.NameForKey(req.Key())
	if dry := reflect.ValueOf(req).Elem().FieldByName("ValidateOnly"); dry.IsValid() && dry.Bool() || readOnly.MatchString(name) {
		return false
	} else if start, ok := req.(*kmsg.InitProducerIDRequest); ok && start.TransactionalID == nil {
		return false
	}
	return outcome.MatchString(d.kafka) || outcome.MatchString(d.ours) || name == "Fetch" && d.path == ".SessionID"
}

var (
	readOnly = regexp.MustCompile(`^(Metadata|ConsumerGroupDescribe|Describe|List|Find|Api|SASL|Elect|Heartbeat|OffsetFetch|OffsetFor)`)
	outcome  = regexp.MustCompile(`NONE|MEMBER_ID_REQUIRED|^closed`)
)
