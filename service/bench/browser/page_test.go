package browser

import (
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/chromedp/cdproto/emulation"
	"github.com/chromedp/chromedp"
	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/testkit/need"
	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/auth"
	"github.com/tidemark/tidemark/service/internal/auth/devcert"
	"github.com/tidemark/tidemark/service/internal/engine"
	"github.com/tidemark/tidemark/service/internal/servertest"
)

var (
	pagePicture = flag.String("page-picture", "", "write a screenshot of the page to this file, such as ../../page.png")
	pageShots   = flag.String("page-shots", "", "write screenshots of all views to this directory")
)

func TestPageListsLogsAndTailsTheChosenOne(t *testing.T) {
	s := servertest.Start(t, servertest.Options{})
	tab := pageOpen(t, s.URL)
	tab.wait("#append", "curl -d hello "+s.URL+"/v1/logs/default/records")
	pageAppend(t, s, "default", 0, pageValues("hello")...)
	tab.wait(".value", "hello")
	tab.wait("#append")

	_, err := s.Engine.CreateLog("orders", &pb.LogConfig{Partitions: 2})
	require.NoError(t, err)
	pageAppend(t, s, "orders", 1, pageValues("a", "b")...)
	tab.wait("td a", "default", "orders / 0", "orders / 1")
	tab.wait("td:nth-child(3)", "1", "0", "2")
	tab.do(chromedp.SendKeys(chromedp.CSS(`a[href="#orders/1"]`), "\r"))
	tab.wait(".value", "a", "b")

	require.NoError(t, s.Engine.DeleteLog("orders"))
	require.NoError(t, s.Engine.DeleteLog("default"))
	tab.wait("h2", "There is no log that you may see")
	tab.requireQuiet("404")
}

func TestPageListsAPartOfManyPartitionsAndFindsTheOthers(t *testing.T) {
	s := servertest.Start(t, servertest.Options{Engine: engine.Options{Memory: 1 << 30}})
	_, err := s.Engine.CreateLog("wide", &pb.LogConfig{Partitions: 250})
	require.NoError(t, err)
	pageAppend(t, s, "wide", 240, pageValues("a")...)
	pageAppend(t, s, "wide", 249, pageValues("b")...)
	tab := pageOpen(t, s.URL)
	tab.wait("#shown", "200 of 251 partitions")
	tab.wait(".value", "a")
	tab.do(chromedp.SendKeys(chromedp.CSS("#filter"), "e/249"))
	tab.wait("td a", "wide / 249")
	tab.wait("#shown", "1 partition found")
	tab.wait(".value", "a")
	tab.do(chromedp.KeyEvent("\r"))
	tab.wait(".value", "b")
	tab.shot("filter")
	tab.enter("#filter", "WIDE 24")
	tab.wait("#shown", "13 partitions found")
	tab.requireQuiet()
}

func TestPageShowsHostileRecordsAsText(t *testing.T) {
	const attack = `<img src=x onerror="document.title='hacked'"><script>document.title='hacked'</script>`
	s := servertest.Start(t, servertest.Options{})
	pageAppend(t, s, "default", 0,
		&pb.Record{Key: []byte(attack), Value: []byte(attack), Headers: []*pb.Header{{Key: attack, Value: []byte(attack)}}},
		&pb.Record{Value: []byte("a\n\nevent: failure\u202e\u2028"), TimestampMs: math.MinInt64},
		&pb.Record{Value: []byte{0xff, 0}},
		&pb.Record{Key: []byte("gone")},
		&pb.Record{Value: []byte{}},
		&pb.Record{Value: []byte(strings.Repeat("x", 900_000))})
	tab := pageOpen(t, s.URL)
	tab.wait(".value", attack, `a\n\nevent: failure\u202e\u2028`, "/wA=", strings.Repeat("x", 1000))
	tab.wait(".key", attack, "gone")
	tab.wait("li:nth-child(2) .time", "-9223372036854775808 ms")
	tab.wait(".mark", "base64", "tombstone", "empty value", "899,000 more characters")
	tab.waitFor(`document.title == "Tidemark" && !document.querySelector("#records :is(img, script)")`)
	tab.shot("hostile")
	tab.fitsPhone("hostile-phone")
	tab.requireQuiet()
}

func TestPageResumesWithoutLossOrRepeats(t *testing.T) {
	s := servertest.Start(t, servertest.Options{})
	want := pageNumbers(0, 150) // a new tail would show only the last 50
	pageAppend(t, s, "default", 0, pageValues(want[:10]...)...)
	tab := pageOpen(t, s.URL)
	tab.wait(".value", want[:10]...)

	s.Stop()
	tab.wait("#failure", "the server is stopping (STOPPING)")
	var err error
	s.Engine, err = engine.Open(s.Options.Engine)
	require.NoError(t, err)
	pageAppend(t, s, "default", 0, pageValues(want[10:80]...)...)
	require.NoError(t, s.Engine.Close())
	s.Restart()
	tab.wait(".value", want[:80]...)
	tab.wait(".problem")

	tab.do(chromedp.Click(chromedp.CSS("#pause")))
	pageAppend(t, s, "default", 0, pageValues(want[80:]...)...)
	tab.wait("td:nth-child(3)", "150")
	tab.wait(".value", want[:80]...)
	tab.do(chromedp.Click(chromedp.CSS("#pause")))
	tab.wait(".value", want...)
	tab.requireQuiet("net::ERR_", "503")
}

func TestPageKeepsOnlyTheNewestRecordsOfAFastWriter(t *testing.T) {
	s := servertest.Start(t, servertest.Options{})
	tab := pageOpen(t, s.URL)
	tab.wait("#state", "live")
	for n := 0; n < 100_000; n += 1000 {
		pageAppend(t, s, "default", 0, pageValues(pageNumbers(n, n+1000)...)...)
	}
	tab.wait("li:last-child .value", "99999")
	tab.waitFor(`document.querySelectorAll("#records li").length <= 200`)
	tab.requireQuiet()
}

func TestPageShowsTheErrorOfADamagedPartition(t *testing.T) {
	s := servertest.Start(t, servertest.Options{})
	s.Stop()
	files, err := filepath.Glob(filepath.Join(s.Options.Engine.Dir, "logs", "*", "0", "wal", "*"))
	require.NoError(t, err)
	for _, file := range files {
		require.NoError(t, os.WriteFile(file, []byte(strings.Repeat("damage", 1000)), 0o666))
	}
	s.Restart()
	damage := s.Engine.Logs()[0].Stats()[0].Err
	require.Error(t, damage)
	tab := pageOpen(t, s.URL)
	tab.wait("td .error", damage.Error())
	tab.wait("#failure", damage.Error())
	tab.requireQuiet("500")
}

func TestPageAsksForATokenAndKeepsItOutOfURLs(t *testing.T) {
	dir := t.TempDir()
	files := auth.Config{CertFile: dir + "/cert", KeyFile: dir + "/key", TokensFile: dir + "/tokens"}
	ca, err := devcert.NewCA()
	require.NoError(t, err)
	certificate, err := ca.Issue(devcert.Localhost())
	require.NoError(t, err)
	require.NoError(t, certificate.WriteFiles(files.CertFile, files.KeyFile))
	token, line, err := auth.NewToken("ann")
	require.NoError(t, err)
	require.NoError(t, os.WriteFile(files.TokensFile, []byte(line), 0o600))
	s := servertest.Start(t, servertest.Options{Auth: files})
	pageAppend(t, s, "default", 0, pageValues("secret")...)
	pageCommit(t, s, "spies", "default", 0)

	tab := pageOpen(t, s.URL)
	tab.wait("h2", "This server needs a token")
	tab.do(chromedp.KeyEvent("wrong\r")) // the field has the focus
	tab.wait("#problem", "the token is unknown or revoked (UNAUTHENTICATED)")
	tab.do(chromedp.KeyEvent(token + "\r"))
	tab.wait(".value", "secret")
	tab.wait("#readers a", "spies")
	tab.waitFor(fmt.Sprintf(`!JSON.stringify([location, performance.getEntries(), localStorage, document.body.outerHTML]).includes(%q)`, token))

	require.NoError(t, os.WriteFile(files.TokensFile, []byte("# none"), 0o600))
	tab.wait("h2", "This server needs a token")
	tab.waitFor(`!document.querySelector("#records li, td, dd, #readers a")`)
	tab.requireQuiet("401")
}

func TestPageOfAFollowerShowsTheMembersAndTheGroups(t *testing.T) {
	members := servertest.StartCluster(t, 3, servertest.Options{})
	leader := members.Leader("default", 0)
	require.NoError(t, leader.Engine.TransferLeadership(t.Context(), leader.Name()))
	pageAppend(t, leader, "default", 0, pageValues("hello")...)
	pageCommit(t, leader, "billing", "default", 0)
	tab := pageOpen(t, members.Others(leader)[0].URL)
	tab.wait(".value", "hello")
	tab.wait("#roster a", "a", "b", "c")
	members.Others(leader)[1].Stop()
	tab.wait("#roster .bad", "no answer")
	tab.do(chromedp.Click(chromedp.CSS("#readers a")))
	tab.wait("#commits td", "default / 0", "", "", "0", "1", "1")
	tab.shot("follower")
	tab.fitsPhone("follower-phone")
	tab.requireQuiet()
}

func TestPageLinksToAMemberThatHasThePartition(t *testing.T) {
	members := servertest.StartCluster(t, 2, servertest.Options{})
	_, err := members.Members[0].Engine.CreateLog("orders", &pb.LogConfig{ReplicationFactor: new(uint32(1))})
	require.NoError(t, err)
	holder := members.Leader("orders", 0)
	pageAppend(t, holder, "orders", 0, pageValues("hello")...)
	tab := pageOpen(t, members.Others(holder)[0].URL)
	tab.wait("#partitions td:nth-child(3)", "0", "1")
	tab.wait("#failure a", "Open it on "+holder.Name())
	tab.do(chromedp.Click(chromedp.CSS("#failure a")))
	tab.wait(".value", "hello")
	tab.requireQuiet("503")
}

func TestPageTellsSkippedRecordsFromCompactedOnes(t *testing.T) {
	s := servertest.Start(t, servertest.Options{})
	_, err := s.Engine.UpdateLog("default", &pb.LogConfig{Compact: true})
	require.NoError(t, err)
	for offset, key := range "abacbccddcdddd" {
		pageAppend(t, s, "default", 0, &pb.Record{Key: []byte{byte(key)}, Value: fmt.Append(nil, offset)})
	}
	require.NoError(t, s.Engine.CompactLog(t.Context(), "default"))
	tab := pageOpen(t, s.URL)
	tab.wait(".value", "2", "4", "9", "13")
	tab.wait(".gap")

	// A tail that has lost its place starts again near the end.
	tab.waitFor(`tail.paused = true, tail.connect(), tail.lastID = undefined, true`)
	pageAppend(t, s, "default", 0, slices.Repeat([]*pb.Record{{Key: []byte("e")}}, 57)...)
	tab.waitFor(`tail.paused = false, tail.connect(), true`)
	tab.wait(".gap", "7 not shown")

	tab.enter("#place", "5")
	tab.wait("#remark", "Offset 5 has no record: it is compacted, aborted, or the end of a transaction.")
	tab.wait("li:first-child .offset", "9")
	tab.do(chromedp.Click(chromedp.CSS("#earlier")))
	tab.wait("li:first-child .offset", "2")
	tab.requireQuiet()
}

// TestPageFitsOnOneScreen also makes the picture in docs/server/start.md. In the directory service:
//
//	TEST_NIGHT=true go test ./bench/browser -run PageFits -page-picture ../../page.png
func TestPageFitsOnOneScreen(t *testing.T) {
	s := servertest.Start(t, servertest.Options{})
	for name, partitions := range map[string]uint32{"audit": 1, "clicks": 2, "orders": 1} {
		_, err := s.Engine.CreateLog(name, &pb.LogConfig{Partitions: partitions})
		require.NoError(t, err)
	}
	tab := pageOpen(t, s.URL+"/#orders/0")
	ticks := 20
	if *pagePicture != "" {
		ticks = 320 // to fill the sparklines
	}
	for i, tick := 0, time.Tick(100*time.Millisecond); i < ticks; i++ {
		<-tick
		for n, wave := range []float64{math.Sin(float64(i) / 30), math.Cos(float64(i) / 19)} {
			pageAppend(t, s, "clicks", uint32(n), pageValues(pageNumbers(0, int(400+250*wave))...)...)
		}
		if i%70 < 15 {
			pageAppend(t, s, "audit", 0, pageValues("login")...)
		}
		for j := range 1 + i/40 + i%3 {
			pageAppend(t, s, "orders", 0, pageOrder(i*10+j))
		}
	}
	pageAppend(t, s, "orders", 0, &pb.Record{Key: []byte("order-4127")},
		&pb.Record{Key: []byte("label-4131"), Value: []byte("\x89PNG\r\n\x1a\n\x00\x00\x00\rIHDR")}, pageOrder(3203))
	pageCommit(t, s, "billing", "orders", uint64(ticks*5-60))
	pageCommit(t, s, "shipping", "orders", 12)
	tab.wait("#readers a", "shipping", "billing")
	tab.wait("li:last-child .key", "order-4203")
	tab.waitFor(`document.querySelector("tr:last-child td:nth-child(3)").textContent.replace(",", "") - 1
		== document.querySelector("li:last-child .offset").textContent`)
	tab.waitFor(`document.documentElement.scrollHeight <= innerHeight`)
	const newestIsInView = `document.querySelector("li:last-child").getBoundingClientRect().bottom < innerHeight`
	tab.waitFor(newestIsInView)
	if *pagePicture != "" {
		picture, err := chromedp.Run(tab.ctx, chromedp.CaptureScreenshot())
		require.NoError(t, err)
		require.Less(t, len(picture), 150_000)
		require.NoError(t, os.WriteFile(*pagePicture, picture, 0o666))
	}

	tab.shot("logs")
	tab.fitsPhone("logs-phone")
	tab.waitFor(newestIsInView)

	const background = `getComputedStyle(document.body).backgroundColor.match(/\d+/)[0]`
	tab.waitFor(background + " > 200")
	dark := []*emulation.MediaFeature{{Name: "prefers-color-scheme", Value: "dark"}}
	_, err := chromedp.Call(tab.ctx, emulation.SetEmulatedMedia, emulation.SetEmulatedMediaParams{Features: dark})
	require.NoError(t, err)
	tab.waitFor(background + " < 50")
	tab.do(chromedp.EmulateViewport(1080, 828))
	tab.shot("logs-dark")
	tab.requireQuiet()
}

func pageOrder(n int) *pb.Record {
	state := []string{"placed", "paid", "packed", "shipped"}[n%4]
	city := []string{"Lisbon", "Osaka", "Tromsø", "Valparaíso", "Mombasa", "Halifax", "Cork"}[n%7]
	return &pb.Record{
		Key:   fmt.Appendf(nil, "order-%d", 1000+n),
		Value: fmt.Appendf(nil, `{"state":%q,"items":%d,"total":%d.%d0,"to":%q}`, state, 1+n%5, 9+n*37%180, n%10, city),
	}
}

func pageNumbers(from, to int) (texts []string) {
	for n := from; n < to; n++ {
		texts = append(texts, fmt.Sprint(n))
	}
	return texts
}

func pageValues(values ...string) (records []*pb.Record) {
	for _, value := range values {
		records = append(records, &pb.Record{Value: []byte(value)})
	}
	return records
}

func pageAppend(t *testing.T, s *servertest.Server, name string, n uint32, records ...*pb.Record) {
	t.Helper()
	log, err := s.Engine.Log(name)
	require.NoError(t, err)
	partition, err := log.Partition(n)
	require.NoError(t, err)
	batch, err := log.Pack(records)
	require.NoError(t, err)
	ticket, err := partition.Append(batch, engine.Conditions{})
	require.NoError(t, err)
	require.NoError(t, ticket.Wait(t.Context()))
}

// pageCommit commits an offset in partition 0.
func pageCommit(t *testing.T, s *servertest.Server, group, log string, offset uint64) {
	t.Helper()
	require.NoError(t, s.Engine.CommitOffsets(group, []*pb.GroupOffset{{Log: log, Offset: offset}}))
}

// pageTab is the page in a headless browser.
type pageTab struct {
	t   *testing.T
	ctx context.Context

	mu      sync.Mutex
	console []chromedp.ConsoleMessage
}

// chromium is the context of the one browser, in which each test opens a tab.
var chromium context.Context

func TestMain(m *testing.M) {
	options := append(chromedp.DefaultExecAllocatorOptions[:], chromedp.ExecPath("chromium"), chromedp.DisableGPU,
		chromedp.IgnoreCertErrors, chromedp.Flag("disable-component-update", true), chromedp.Flag("disable-lcd-text", true),
		chromedp.Env("TZ=Asia/Tokyo")) // UTC+9 in all seasons
	ctx, stop := chromedp.NewExecAllocator(context.Background(), options...)
	defer stop()
	chromium, stop = chromedp.NewContext(ctx)
	defer stop()
	m.Run()
}

func pageOpen(t *testing.T, url string) *pageTab {
	need.Night(t, "it needs Chromium")
	need.Programs(t, "chromium")
	require.NoError(t, chromedp.Do(chromium)) // starts it, the first time
	ctx, stop := context.WithTimeout(chromium, 2*time.Minute)
	t.Cleanup(stop)
	ctx, stop = chromedp.NewContext(ctx)
	t.Cleanup(stop)

	tab, messages := &pageTab{t: t, ctx: ctx}, chromedp.Console(ctx)
	go func() {
		for message, err := range messages {
			if err != nil {
				return
			}
			tab.mu.Lock()
			tab.console = append(tab.console, message)
			tab.mu.Unlock()
		}
	}()
	tab.do(chromedp.EmulateViewport(1080, 828), chromedp.Navigate(url))
	return tab
}

func (tab *pageTab) do(steps ...chromedp.Action[chromedp.Void]) {
	tab.t.Helper()
	require.NoError(tab.t, chromedp.Do(tab.ctx, steps...))
}

// enter replaces the text of a field, and presses Enter.
func (tab *pageTab) enter(selector, text string) {
	tab.t.Helper()
	tab.waitFor(fmt.Sprintf(`(e => (e.focus(), e.value = %q, e.dispatchEvent(new Event("input")), e == document.activeElement))(document.querySelector(%q))`, text, selector))
	tab.do(chromedp.KeyEvent("\r"))
}

// fitsPhone narrows the window, and wants nothing to scroll sideways.
func (tab *pageTab) fitsPhone(shot string) {
	tab.t.Helper()
	tab.do(chromedp.EmulateViewport(340, 760))
	tab.shot(shot)
	tab.waitFor(`[document.documentElement, ...document.querySelectorAll(".card, .scroll")].every(e => e.scrollWidth <= e.clientWidth)`)
}

func (tab *pageTab) shot(name string) {
	if *pageShots != "" {
		picture, err := chromedp.Run(tab.ctx, chromedp.CaptureScreenshot())
		require.NoError(tab.t, err)
		require.NoError(tab.t, os.WriteFile(filepath.Join(*pageShots, name+".png"), picture, 0o666))
	}
}

// wait waits until the visible elements that match selector have exactly these texts.
func (tab *pageTab) wait(selector string, texts ...string) {
	tab.t.Helper()
	want, err := json.Marshal(append([]string{}, texts...))
	require.NoError(tab.t, err)
	tab.waitFor(fmt.Sprintf(`JSON.stringify([...document.querySelectorAll(%q)].filter(e => e.checkVisibility()).map(e => e.textContent))
		== JSON.stringify(%s)`, selector, want))
}

// waitFor waits until a JavaScript expression is true.
func (tab *pageTab) waitFor(condition string) {
	tab.t.Helper()
	for tick, deadline := time.Tick(20*time.Millisecond), time.Now().Add(30*time.Second); time.Now().Before(deadline); <-tick {
		holds, err := chromedp.Run(tab.ctx, chromedp.Evaluate[bool](condition))
		if require.NoError(tab.t, err); holds {
			return
		}
	}
	text, _ := chromedp.Run(tab.ctx, chromedp.Evaluate[string]("document.body.innerText"))
	tab.t.Fatalf("want %s\nthe page shows:\n%.1000q\nthe console has: %v", condition, text, tab.messages())
}

func (tab *pageTab) messages() []chromedp.ConsoleMessage {
	tab.mu.Lock()
	defer tab.mu.Unlock()
	return slices.Clone(tab.console)
}

// requireQuiet wants no error and no warning on the console. The browser itself reports each request
// that fails, and expected has parts of those reports.
func (tab *pageTab) requireQuiet(expected ...string) {
	tab.t.Helper()
	tab.do(chromedp.Evaluate[chromedp.Void](`console.log("end")`))
	require.Eventually(tab.t, func() bool {
		return slices.ContainsFunc(tab.messages(), func(m chromedp.ConsoleMessage) bool { return m.Text == "end" })
	}, 30*time.Second, 10*time.Millisecond)
	require.Empty(tab.t, slices.DeleteFunc(tab.messages(), func(m chromedp.ConsoleMessage) bool {
		return m.Text == "end" || m.Type == "debug" ||
			m.Source == "network" && slices.ContainsFunc(expected, func(part string) bool { return strings.Contains(m.Text, part) })
	}))
}
