package kafka_test

import (
	"bufio"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/tidemark/tidemark/internal/testkit/need"
)

var oldValues, newValues = strings.Fields("old0 old1 old2"), strings.Fields("new0 new1 new2 new3 new4")

func withOldLog(t *testing.T) *rig {
	r := simulate(t)
	r.dial().put("default", batchOf(oldValues...))
	return r
}

// recreate replaces the log with a longer one.
func (r *rig) recreate() { r.replaceLog(newValues) }

func (r *rig) replaceLog(values []string) {
	r.http("DELETE", "/v1/logs/default", "", "")
	r.create("default", nil)
	r.dial().put("default", batchOf(values...))
}

func TestAFetchFromARecreatedLogIsOutOfRangeOnce(t *testing.T) {
	r := withOldLog(t)
	w, atStart := r.dial(), r.dial()
	w.ask(fetching("default", 0))
	atStart.ask(fetching("default", 0))
	r.recreate()
	requireCode(t, kerr.OffsetOutOfRange, fetched(w.ask(fetching("default", 3)))[0].ErrorCode, "the consumer would skip records")
	requireCode(t, nil, fetched(w.ask(fetching("default", 3)))[0].ErrorCode)
	require.Equal(t, newValues, valuesIn(t, fetched(atStart.ask(fetching("default", 0)))[0]))
}

func TestAMembersOffsetOfADeletedLogStaysOutOfTheNewOne(t *testing.T) {
	r := withOldLog(t)
	member := r.franz(kgo.ConsumeTopics("default"), kgo.ConsumerGroup("g"), kgo.DisableAutoCommit())
	require.NoError(t, member.PollFetches(r.ctx).Err())
	member.PauseFetchTopics("default")
	id, generation := member.GroupMetadata()
	w := r.dial()
	commit := func(offset int64) int16 {
		return w.ask(&kmsg.OffsetCommitRequest{Version: 8, Group: "g", MemberID: id, Generation: generation, Topics: []kmsg.OffsetCommitRequestTopic{
			{Topic: "default", Partitions: []kmsg.OffsetCommitRequestTopicPartition{{Offset: offset}}},
		}}).(*kmsg.OffsetCommitResponse).Topics[0].Partitions[0].ErrorCode
	}
	requireCode(t, nil, commit(2))
	r.recreate()
	for range 2 {
		requireCode(t, kerr.UnknownTopicOrPartition, commit(3), "the group would skip records")
	}
	require.Empty(t, r.Engine.Group("g").GetOffsets())
	r.dial().ask(fetching("default", 0))
	requireCode(t, nil, commit(3))
}

func TestFranzReportsARecreatedLog(t *testing.T) {
	r := withOldLog(t)
	c := r.franz(kgo.ConsumeTopics("default"), kgo.KeepRetryableFetchErrors(), kgo.MetadataMinAge(10*time.Millisecond))
	require.Len(t, c.PollFetches(r.ctx).Records(), len(oldValues))
	r.recreate()
	for !errors.Is(c.PollFetches(r.ctx).Err(), kerr.UnknownTopicID) { // its session gets other errors first
		require.NoError(t, r.ctx.Err())
	}
}

func TestFranzWithoutTopicIDsReadsARecreatedLogFromItsStart(t *testing.T) {
	t.Parallel()
	for name, group := range map[string][]kgo.Opt{"alone": nil, "in a group": {kgo.ConsumerGroup("g")}} {
		t.Run(name, func(t *testing.T) {
			r := withOldLog(t)
			c := r.franz(append(group, kgo.MaxVersions(kversion.V2_7_0()), kgo.ConsumeTopics("default"), kgo.FetchMaxWait(50*time.Millisecond), kgo.MetadataMinAge(10*time.Millisecond))...)
			until := func(last string) (values []string) {
				for len(values) == 0 || values[len(values)-1] != last {
					c.PollFetches(r.ctx).EachRecord(func(record *kgo.Record) { values = append(values, string(record.Value)) })
					require.NoError(t, r.ctx.Err())
				}
				return values
			}
			until("old2")
			r.recreate()
			require.Equal(t, newValues, until("new4"))
		})
	}
}

// kcat ends if it asks for a topic between its deletion and its creation, as it does with any missing
// topic. Such an attempt shows nothing, so the test begins again.
func TestKcatReadsARecreatedLogFromItsStart(t *testing.T) {
	t.Parallel()
	need.Programs(t, "kcat")
	missing := regexp.MustCompile(`Local: Unknown (partition|topic)|Broker: Unknown topic or partition`)
	for name, args := range map[string]string{"alone": "-C -t default", "in a group": "-G GROUP default"} {
		t.Run(name, func(t *testing.T) {
			r := withOldLog(t)
			for attempt := range 20 {
				values, stderr := r.recreateBesideKcat(strings.Replace(args, "GROUP", fmt.Sprint("g", attempt), 1))
				if len(values) > 0 || !missing.MatchString(stderr) {
					require.Equal(t, newValues, values, stderr)
					return
				}
				r.replaceLog(oldValues)
			}
			t.Fatal("kcat has found the topic missing in each attempt")
		})
	}
}

// recreateBesideKcat lets kcat read the old log, and returns what it prints after the log was replaced.
func (r *rig) recreateBesideKcat(args string) (values []string, stderr string) {
	flags := " -u -q -E -X auto.offset.reset=earliest -X topic.metadata.refresh.interval.ms=200 "
	kcat := exec.CommandContext(r.ctx, "kcat", strings.Fields("-F "+os.DevNull+" -b "+r.KafkaAddr+flags+args)...)
	var errs strings.Builder
	kcat.Stderr = &errs
	stdout, err := kcat.StdoutPipe()
	require.NoError(r.t, err)
	require.NoError(r.t, kcat.Start())
	lines := bufio.NewScanner(stdout)
	read := func(n int) (values []string) {
		for len(values) < n && lines.Scan() {
			values = append(values, lines.Text())
		}
		return values
	}

	before := read(len(oldValues))
	r.recreate()
	values = read(len(newValues))
	kcat.Process.Kill()
	kcat.Wait()
	require.Equal(r.t, oldValues, before, errs.String())
	return values, errs.String()
}
