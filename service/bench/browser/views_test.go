package browser

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"strings"
	"testing"
	"time"

	"github.com/chromedp/chromedp"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/engine"
	"github.com/tidemark/tidemark/service/internal/servertest"
)

func TestPageJumpsToAnOffsetOrATime(t *testing.T) {
	s := servertest.Start(t, servertest.Options{})
	var records []*pb.Record
	for n := range 400 { // one a minute, from 09:00 in the browser's zone
		records = append(records, pageOrder(n))
		records[n].TimestampMs = time.Date(2025, 3, 1, 0, n, 0, 7e6, time.UTC).UnixMilli()
	}
	pageAppend(t, s, "default", 0, records...)
	const first = "li:first-child .offset"
	tab := pageOpen(t, s.URL+"/#default/0@120")
	tab.wait(first, "120")
	tab.wait("li:first-child .time", "2025-03-01 11:00:00.007+09:00")
	tab.do(chromedp.SendKeys(chromedp.CSS("#later"), "\r"))
	tab.wait(first, "220")
	tab.do(chromedp.KeyEvent("\r")) // the button keeps the focus
	tab.wait(first, "320")
	tab.wait("[aria-disabled=true]", "Later")
	tab.do(chromedp.Click(chromedp.CSS("#earlier")))
	tab.wait(first, "220")

	for text, offset := range map[string]string{
		"007": "7", "2025-03-01": "0", "2025-03-01 9:30": "30", "2025-03-01T01:00:00.008Z": "61", "2025-03-01 03:00+01:00": "120", "15m": "399",
		"2025-03-01 11:10:00.007+09:00": "130",
	} {
		tab.enter("#place", text)
		tab.wait(first, offset)
	}
	tab.enter("#place", "2025-03-01 10:15")
	tab.wait(first, "75")
	tab.shot("jump")
	tab.enter("#place", "2025-02-30")
	tab.waitFor(`document.querySelector("#remark .bad")?.textContent.startsWith("Want an offset, a time such as")`)
	tab.enter("#place", "99,999,999,999,999,999,999")
	tab.wait("#remark", "Offset 99,999,999,999,999,999,999 has no record yet. The next record gets offset 400.")

	response, err := http.Post(s.URL+"/v1/logs/default/trim?before=50", "", nil)
	require.NoError(t, err)
	response.Body.Close()
	tab.enter("#place", "3")
	tab.wait("#remark", "Offset 3 is trimmed. The log starts at offset 50.")
	tab.wait("[aria-disabled=true]", "Earlier")

	tab.do(chromedp.Click(chromedp.CSS("#pause")))
	tab.wait("#state", "live")
	tab.wait(first, "350")
	tab.do(chromedp.Evaluate[chromedp.Void]("history.back()"))
	tab.wait(first, "50")
	tab.requireQuiet()
}

func TestPageSkipsNoLargeRecordWhenItGoesBack(t *testing.T) {
	s := servertest.Start(t, servertest.Options{})
	for range 6 {
		pageAppend(t, s, "default", 0, pageValues(strings.Repeat("x", 900_000))...)
	}
	tab := pageOpen(t, s.URL+"/#default/0@5")
	tab.wait(".offset", "5")
	tab.do(chromedp.Click(chromedp.CSS("#earlier")))
	tab.wait(".offset", "3", "4")
	tab.requireQuiet()
}

func TestPageShowsGroupsWithTheirLag(t *testing.T) {
	const odd = `<img src=x onerror=alert(1)> ../a+b&c=%41#`
	s := servertest.Start(t, servertest.Options{})
	_, err := s.Engine.CreateLog("orders", &pb.LogConfig{Partitions: 2})
	require.NoError(t, err)
	pageAppend(t, s, "orders", 0, pageValues(pageNumbers(0, 1500)...)...)
	tab := pageOpen(t, s.URL+"/#groups")
	tab.wait("h2", "There is no group that you may see")

	pageCommit(t, s, "billing", "orders", 200)
	require.NoError(t, s.Engine.CommitOffsets(odd, []*pb.GroupOffset{{Log: "default", Metadata: "<b>\u202e"}}))
	consumer, err := kgo.NewClient(kgo.SeedBrokers(s.KafkaAddr), kgo.ClientID("<i>till"), kgo.ConsumerGroup("billing"), kgo.ConsumeTopics("orders"), kgo.DisableAutoCommit())
	require.NoError(t, err)
	defer consumer.Close()
	tab.wait("#group-rows td:is(:first-child, :nth-child(3), :last-child)", odd, "no members", "0", "billing", "stable", "1,300")
	tab.do(chromedp.SendKeys(chromedp.CSS("#group-rows tr:last-child a"), "\r"))
	tab.wait("#commits td:is(:first-child, :last-child)", "orders / 0", "1,300", "orders / 1", "–")
	tab.wait("#consumer-rows td:nth-child(2)", "<i>till")
	pageAppend(t, s, "orders", 0, pageValues("more")...)
	tab.wait(".lag", "1,301", "1,301")
	tab.wait(":focus", "billing")
	tab.shot("groups")

	tab.enter("#filter", "DEFAULT") // a log of the group
	tab.wait("#group-title", odd)
	tab.wait("#commits td:nth-child(3)", `<b>\u202e`)
	tab.waitFor(`!document.querySelector("main :is(img, b, i)")`)
	tab.enter("#filter", "bill")
	tab.wait("#group-title", "billing")
	tab.fitsPhone("groups-phone")
	tab.do(chromedp.Click(chromedp.CSS("#commits td:nth-child(4) a")))
	tab.wait("li:first-child .value", "200")
	tab.requireQuiet()
}

func TestPageShowsTheSettingsOfALog(t *testing.T) {
	s := servertest.Start(t, servertest.Options{})
	_, err := s.Engine.UpdateLog("default", &pb.LogConfig{
		Delete: true, RetentionMs: 36 * 3600_000, RetentionBytes: 1<<63 - 1, Compression: "zstd",
		SegmentMs: new(uint64(600_000)), MinDirtyRatio: new(0.07), AppendTime: new(true), MaxAheadMs: new(uint64(0)),
		KafkaConfigs: map[string]string{"segment.ms": "600000", "retention.bytes": "-1", "cleanup.policy": "<b>delete", "min.cleanable.dirty.ratio": "0.07"},
	})
	require.NoError(t, err)
	tab := pageOpen(t, s.URL)
	tab.do(chromedp.SendKeys(chromedp.CSS("#configure"), " "))
	for key, want := range map[string]string{
		"delete": "on", "compact": "off", "retention_ms": "1 d 12 h", "retention_bytes": "no limit", "segment_bytes": "64.0 MiB", "compression": "zstd",
		"segment_ms": "10 min", "min_dirty_ratio": "7 %", "append_time": "on", "max_ahead_ms": "0 ms",
		"segment.ms": "10 min", "retention.bytes": "no limit", "cleanup.policy": "<b>delete",
	} {
		tab.waitFor(fmt.Sprintf(`[...document.querySelectorAll("dt")].find(e => e.checkVisibility() && e.textContent == %q)?.nextSibling.lastChild.textContent == %q`, key, want))
	}
	tab.shot("settings")
	tab.fitsPhone("settings-phone")
	tab.requireQuiet()
}

// A real server would need years for such offsets, so the test makes up its answers.
func TestPageTakesManyLogsHugeOffsetsAndAHugeRecord(t *testing.T) {
	const info = `{"log":"%s","config":{},"partitions":[{"partition":0,"start_offset":%d,"high_watermark":%d,"bytes":1,"segments":1,"error":""}]}`
	const offset = 1<<62 + 1
	logs := []string{fmt.Sprintf(info, "old", offset, offset+2)}
	for n := range 9999 {
		logs = append(logs, fmt.Sprintf(info, fmt.Sprint("log-", n), 0, 0))
	}
	record := func(n int64, value string) string {
		return fmt.Sprintf(`{"offset":%d,"timestamp_ms":8640000000000001,"value":%q}`, offset+n, value)
	}
	const lookalike = `{"offset":4611686018427387905,"a":1}`
	s, mux := servertest.Start(t, servertest.Options{}), http.NewServeMux()
	mux.Handle("/{$}", &httputil.ReverseProxy{Rewrite: func(r *httputil.ProxyRequest) { r.Out.URL.Scheme, r.Out.URL.Host = "http", s.Addr }})
	for path, answer := range map[string]string{
		"/v1/logs":             `{"logs":[` + strings.Join(logs, ",") + "]}",
		"/v1/groups":           fmt.Sprintf(`{"groups":[{"group":"g","partitions":[{"log":"old","partition":0,"lag":%d}]}]}`, offset),
		"/v1/transactions":     `{"transactions":[]}`,
		"/v1/logs/old/offsets": fmt.Sprintf(`{"start_offset":%d,"high_watermark":%d}`, offset, offset+2),
		"/v1/logs/old/tail":    "data: " + record(0, strings.Repeat("x", 16<<20)) + "\n\ndata: " + record(1, lookalike) + "\n\n",
		"/v1/logs/old/records": fmt.Sprintf(`{"records":[%s],"next_offset":%d,"high_watermark":%[2]d}`, record(1, "last"), offset+2),
	} {
		mux.HandleFunc(path, func(w http.ResponseWriter, r *http.Request) {
			if from := r.FormValue("from"); from != "" && from != fmt.Sprint(offset+1) {
				t.Errorf("the page reads from offset %s", from)
			}
			if io.WriteString(w, answer); strings.HasSuffix(path, "tail") {
				http.NewResponseController(w).Flush()
				<-r.Context().Done()
			}
		})
	}
	fake := httptest.NewServer(mux)
	t.Cleanup(fake.Close)

	tab := pageOpen(t, fake.URL)
	tab.wait("#shown", "200 of 10,000 partitions")
	tab.wait("#partitions tr:first-child td:nth-child(3)", "4,611,686,018,427,387,907")
	tab.wait("#readers span:last-child", "g 4,611,686,018,427,387,905")
	tab.wait(".offset", "4611686018427387905", "4611686018427387906")
	tab.wait("li:first-child .time", "8640000000000001 ms")
	tab.wait(".mark", "16,776,216 more characters")
	tab.wait("li:last-child .value", lookalike)
	tab.shot("huge")
	tab.do(chromedp.SendKeys(chromedp.CSS("#filter"), "g-9998\t\r\t\t\t")) // past the list, to the field
	tab.wait("td a", "log-9998")
	tab.do(chromedp.KeyEvent("4611686018427387906\r"))
	tab.wait(".value", "last")
	tab.wait("#remark")
	tab.requireQuiet()
}

func TestPageShowsTheOldestOpenTransactionAsText(t *testing.T) {
	s := servertest.Start(t, servertest.Options{})
	all := engine.TransactionsOf(s.Engine)
	log, err := s.Engine.Log("default")
	require.NoError(t, err)
	ids := []string{"<img src=x onerror=alert(1)>", "later"}
	for _, id := range ids {
		p, err := all.Init(t.Context(), engine.TransactionStart{Producer: engine.TransactionProducer{Name: id}, Timeout: 10 * time.Minute})
		require.NoError(t, err)
		require.NoError(t, all.Add(t.Context(), p, []engine.TransactionPartition{{Log: log}}))
	}
	tab := pageOpen(t, s.URL)
	tab.wait("#transactions .name", ids[0])
	tab.waitFor(`/^Oldest of 2 open transactions: .* old · readers of default may wait/.test(document.querySelector("#transactions").textContent)`)
	tab.shot("transaction")
	tab.fitsPhone("transaction-phone")
	for _, id := range ids {
		_, err := all.Abort(t.Context(), id)
		require.NoError(t, err)
	}
	tab.wait("#transactions", "No transaction is open.")
	tab.requireQuiet()
}
