package check

import (
	"errors"
	"log/slog"
	"os"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/rulefmt"
	"github.com/prometheus/prometheus/promql"
	"github.com/prometheus/prometheus/template"
	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/queue"
	"github.com/tidemark/tidemark/wal/streams"
	"github.com/tidemark/tidemark/wal/waltest"
)

// A story happens to a new log. It fires its alerts and no other one, and ends with all alerts off.
type story struct {
	name, alert string // the alerts are in the order of the rules, with spaces between them
	run         func(p *program)
}

var stories = []story{
	{"idle", "", func(p *program) { p.watch(time.Hour) }},
	{"busy for 13 hours", "", func(p *program) { busy(p); p.watch(13 * time.Hour) }},
	{"killed", "", func(p *program) { busy(p); p.restart(); busy(p) }},
	{"closed for a moment", "", func(p *program) { closeFor(p, 2*time.Minute) }},
	{"slow for a moment", "", func(p *program) { slowFor(p, time.Second, 2*time.Minute) }},
	{"syncs of 250 ms", "", func(p *program) { slowFor(p, 250*time.Millisecond, 20*time.Minute) }},
	{"held for an hour", "", func(p *program) { holdFor(p, time.Hour) }},

	{"closed", "TidemarkLogClosed", func(p *program) { closeFor(p, 10*time.Minute) }},
	{"syncs of 300 ms", "TidemarkSyncsSlow", func(p *program) { slowFor(p, 300*time.Millisecond, 20*time.Minute) }},
	{"sync of a lone writer hangs", "TidemarkAppendsStuck", func(p *program) {
		p.repeat(30*time.Second, func() { _, _ = p.log.Append(record) })
		p.watch(3 * time.Minute)
		p.disk.SetSyncTime(8 * time.Minute)
		p.watch(2 * time.Minute)
		p.disk.SetSyncTime(0)
		p.watch(10 * time.Minute)
	}},
	{"background sync hangs", "TidemarkAppendsStuck", func(p *program) {
		p.opts.Sync = wal.SyncInterval
		p.restart()
		_, _ = p.log.Append(record)
		p.watch(3 * time.Minute)
		p.disk.SetSyncTime(4 * time.Minute)
		_, _ = p.log.Append(record)
		p.watch(3 * time.Minute)
		require.Empty(p.t, p.query(`tidemark_wal_queued_bytes > 0`))
		p.disk.SetSyncTime(0)
	}},
	{"held for 3 hours", "TidemarkLogGrowing", func(p *program) { holdFor(p, 3*time.Hour) }},
	{"sync fails", "TidemarkLogFailed", func(p *program) {
		busy(p)
		p.fail(waltest.Sync, syscall.EIO)
		p.watch(10 * time.Minute)
		p.restart()
	}},
	{"too many open files", "TidemarkLogNotReady", func(p *program) {
		p.fail(waltest.Create, syscall.EMFILE)
		busy(p)
		p.watch(10 * time.Minute)
		p.disk.Heal()
	}},
	{"full before the first scrape", "TidemarkDiskFull", func(p *program) {
		overflow(p)
		p.watch(10 * time.Minute)
		p.disk.SetLimit(0)
		busy(p)
	}},
	{"full between two scrapes", "TidemarkDiskFull", fullBetweenScrapes},
	{"old record damaged", "TidemarkLogDamaged", func(p *program) {
		p.appendDamaged()
		p.hold()
		busy(p)
		p.watch(time.Hour)
		p.restart()
		require.NoError(p.t, p.log.TruncateFront(p.log.LastLSN()))
		p.restart()
	}},
	{"read fails before the first scrape", "TidemarkLogUnreadable", func(p *program) { failOneRead(p); p.watch(time.Hour) }},
	{"newest record damaged", "TidemarkRecoveryAmbiguous", func(p *program) {
		p.appendDamaged()
		p.restart()
		p.watch(time.Hour)
	}},

	{"item waits for 50 minutes", "", func(p *program) { itemWaitsFor(p, 50*time.Minute) }},
	{"item waits for 70 minutes", "TidemarkConsumerLagging", func(p *program) { itemWaitsFor(p, 70*time.Minute) }},
	{"item expires", "TidemarkQueueLostItems", itemExpires},
	{"item is damaged", "TidemarkQueueLostItems", itemIsDamaged},
	{"item is unreadable for a moment", "TidemarkLogUnreadable", itemIsUnreadableForAMoment},
	{"unreadable item is given up", "TidemarkLogUnreadable TidemarkQueueUnreadable TidemarkQueueLostItems", unreadableItemIsGivenUp},
	{"unreadable item has no consumer that runs", "TidemarkLogUnreadable TidemarkQueueUnreadable", func(p *program) {
		c := p.queueItem(queue.Options{})
		p.fail(waltest.Read, syscall.EIO)
		p.watch(10 * time.Minute)
		require.NoError(p.t, c.DropBefore(2))
		p.disk.Heal()
		p.watch(time.Hour)
	}},

	{"archived", "", func(p *program) { p.archive(0); busy(p); p.watch(time.Hour) }},
	{"archived and idle", "", func(p *program) { p.archive(0); p.watch(time.Hour) }},
	{"archive down for a moment", "", func(p *program) { archiveDownFor(p, 0, 4*time.Minute) }},
	{"archive down", "TidemarkArchiveLagging", func(p *program) { archiveDownFor(p, 0, 20*time.Minute) }},
	{"archive taken by another log", "TidemarkArchiveStopped", archiveOfAnotherLog},
	{"closed with its archive", "TidemarkLogClosed", func(p *program) {
		require.NoError(p.t, p.archive(0).Close(p.t.Context()))
		closeFor(p, 10*time.Minute)
		p.archive(0)
	}},
	{"archive loses a piece", "TidemarkArchiveDamaged", func(p *program) {
		const name = "piece-000000000001"
		ctx := p.t.Context()
		require.NoError(p.t, p.archive(0).Sync(ctx))
		data, _, err := p.store.Get(ctx, name, 0, nil)
		require.NoError(p.t, errors.Join(err, p.store.Delete(ctx, name)))
		p.watch(15 * time.Minute)
		_, err = p.store.Put(ctx, name, data, "")
		require.NoError(p.t, err)
		p.watch(15 * time.Minute)
	}},
	{"gap before the first scrape", "TidemarkArchiveGap", func(p *program) { gap(p); p.watch(time.Hour) }},
	{"archive down beyond MaxHeld", "TidemarkArchiveGap", func(p *program) {
		archiveDownFor(p, 1, 2*time.Minute)
		p.watch(time.Hour)
	}},
}

// setStories happen to a new set.
var setStories = []story{
	{"set moves records", "", func(p *program) { p.churn(); p.watch(time.Hour) }},
	{"set cannot read for a moment", "TidemarkLogUnreadable", func(p *program) { unreadableFor(p, 4*time.Minute) }},
	{"set cannot read", "TidemarkLogUnreadable TidemarkReclaimFailing", func(p *program) { unreadableFor(p, 15*time.Minute) }},
	{"sync fails in a set that cannot read", "TidemarkLogFailed TidemarkLogUnreadable", func(p *program) {
		p.churn()
		p.fail(waltest.Read, syscall.EIO)
		p.watch(4 * time.Minute)
		p.fail(waltest.Sync, syscall.EIO)
		p.watch(10 * time.Minute)
		require.NotEmpty(p.t, p.query(`tidemark_wal_set_reclaim_failing offset 1m == 1`))
		p.openSet(streams.Options{})
	}},
	{"set loses a record", "TidemarkSetLostData", func(p *program) {
		p.damageIdleRecord()
		p.churn()
		p.watch(10 * time.Minute)
		p.openSet(streams.Options{})
	}},
	{"set loses a change", "TidemarkSetLostData", func(p *program) {
		p.loseChange()
		p.openSet(streams.Options{AcceptLoss: true})
		p.watch(10 * time.Minute)
		p.openSet(streams.Options{})
	}},
}

func unreadableFor(p *program, d time.Duration) {
	p.churn()
	p.fail(waltest.Read, syscall.EIO)
	p.watch(d)
	require.NotEmpty(p.t, p.query(`tidemark_wal_set_reclaim_failing == 1`))
	p.disk.Heal()
	p.watch(time.Hour)
}

func failOneRead(p *program) {
	lsn, err := p.log.Append(record)
	require.NoError(p.t, err)
	p.fail(waltest.Read, syscall.EIO)
	_, err = p.log.Read(lsn, nil)
	require.ErrorIs(p.t, err, wal.ErrUnreadable)
	p.disk.Heal()
}

func busy(p *program) {
	p.load(10, 35*time.Second)
	p.watch(3 * time.Minute)
}

func closeFor(p *program, d time.Duration) {
	require.NoError(p.t, p.log.Close())
	p.watch(d)
	p.open()
}

func slowFor(p *program, syncTime, d time.Duration) {
	busy(p)
	p.disk.SetSyncTime(syncTime)
	p.watch(d)
	p.disk.SetSyncTime(0)
}

func holdFor(p *program, d time.Duration) {
	busy(p)
	p.watch(7 * time.Hour) // the rule compares with the past
	h := p.hold()
	p.watch(d)
	h.Release()
}

func fullBetweenScrapes(p *program) {
	p.watch(5 * time.Minute)
	overflow(p)
	p.disk.SetLimit(0)
	busy(p)
	require.Empty(p.t, p.query(`tidemark_wal_state{state="ok"} == 0`))
}

func overflow(p *program) {
	p.disk.SetLimit(1)
	_, err := p.log.Append(make([]byte, 1<<20))
	require.ErrorIs(p.t, err, wal.ErrNoSpace)
}

// loadRules checks the file as "promtool check rules" does.
func loadRules(t *testing.T) []rulefmt.Rule {
	file, errs := rulefmt.ParseFile("../alerts.yml", false, model.LegacyValidation, promQL, slog.Default())
	require.Empty(t, errs)
	require.Len(t, file.Groups, 1)
	return file.Groups[0].Rules
}

func TestEachAlertHasAStoryAndIsDocumented(t *testing.T) {
	for _, r := range loadRules(t) {
		require.True(t, slices.ContainsFunc(slices.Concat(stories, setStories), func(s story) bool { return strings.Contains(s.alert, r.Alert) }), r.Alert)
		require.Contains(t, []string{"critical", "warning", "info"}, r.Labels["severity"], r.Alert)
		require.NotEmpty(t, r.Annotations["description"], r.Alert)
		require.NotEmpty(t, r.Annotations["summary"], r.Alert)
	}
}

func TestAlertsOfTheManualExist(t *testing.T) {
	var alerts []string
	for _, r := range loadRules(t) {
		alerts = append(alerts, r.Alert)
	}
	for _, page := range []string{"library/operating.md", "library/archive.md", "library/queue.md", "adapters/prometheus.md"} {
		text, err := os.ReadFile("../../../docs/" + page)
		require.NoError(t, err)
		require.Subset(t, alerts, regexp.MustCompile(`Tidemark[A-Z]\w+`).FindAllString(string(text), -1), page)
	}
}

func TestAlertsFireOnTheirFaultAlone(t *testing.T) {
	rules := loadRules(t)
	for i, s := range slices.Concat(stories, setStories) {
		t.Run(s.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				m := newMonitor(t, time.Minute)
				m.startSet("bystander").archive(0)
				itemWaitsFor(m.start("outbox", wal.Options{}), 0)
				if i < len(stories) {
					s.run(m.start("orders", wal.Options{SegmentSize: wal.MinSegmentSize}))
				} else {
					s.run(m.startSet("orders"))
				}
				m.watch(10 * time.Minute)
				require.Equal(t, s.alert, m.fired(rules))
			})
		})
	}
}

func TestAlertFiresWhileItsFaultLastsOrReturns(t *testing.T) {
	for alert, run := range map[string]func(*program){
		"TidemarkDiskFull": func(p *program) { // only for large appends
			p.disk.SetLimit(512 << 10)
			p.repeat(10*time.Second, func() {
				_, _ = p.log.Append(make([]byte, 1<<20))
				_, _ = p.log.Append(record)
			})
		},
		"TidemarkArchiveGap": func(p *program) { // each of two Archivers has one gap
			a := gap(p)
			_, _ = p.log.Append(make([]byte, 10<<10))
			p.watch(3 * time.Hour)
			require.NoError(p.t, a.Close(p.t.Context()))
			gap(p)
		},
		"TidemarkLogUnreadable": func(p *program) { // each of two runs has as many errors
			failOneRead(p)
			_, _ = p.log.Append(make([]byte, 10<<10))
			p.watch(3 * time.Hour)
			p.restart()
			failOneRead(p)
		},
		"TidemarkRecoveryAmbiguous": func(p *program) {
			for range 2 {
				_, _ = p.log.Append(record)
				p.watch(3 * time.Hour)
				p.appendDamaged()
				p.restart()
			}
		},
	} {
		rules := loadRules(t)
		rule := rules[slices.IndexFunc(rules, func(r rulefmt.Rule) bool { return r.Alert == alert })]
		synctest.Test(t, func(t *testing.T) {
			m := newMonitor(t, time.Minute)
			run(m.start("orders", wal.Options{}))
			m.watch(20 * time.Minute)
			m.began = time.Now()
			require.Len(t, m.query(rule.Expr), 1, alert)
		})
	}
}

// fired returns the names of all alerts that have fired. Each must have ended, and name its log.
func (m *monitor) fired(rules []rulefmt.Rule) (names string) {
	for _, r := range rules {
		for _, s := range m.query(r.Expr) {
			points := m.firing(s.Floats, time.Duration(r.For))
			if len(points) == 0 {
				continue
			}
			names = strings.TrimSpace(names + " " + r.Alert)
			last := time.UnixMilli(points[len(points)-1].T)
			require.Greater(m.t, time.Since(last), m.every, "%s still fires", r.Alert)

			text := "{{$labels := .Labels}}{{$value := .Value}}" + r.Annotations["summary"]
			data := template.AlertTemplateData(s.Metric.Map(), nil, "", promql.Sample{F: points[0].F})
			summary, err := template.NewTemplateExpander(m.t.Context(), text, r.Alert, data, 0, nil, nil, nil).Expand()
			require.NoError(m.t, err)
			require.Contains(m.t, summary, "orders on "+instance)
			m.t.Logf("%s for %v: %s", r.Alert, time.Duration(len(points))*m.every, summary)
		}
	}
	return names
}

// firing applies the "for" of a rule: it returns the points that end a run of at least d.
func (m *monitor) firing(points []promql.FPoint, d time.Duration) (firing []promql.FPoint) {
	var since int64
	for i, p := range points {
		if i == 0 || p.T-points[i-1].T > m.every.Milliseconds() {
			since = p.T
		}
		if p.T-since >= d.Milliseconds() {
			firing = append(firing, p)
		}
	}
	return firing
}
