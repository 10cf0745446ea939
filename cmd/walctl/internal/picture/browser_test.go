package picture

import (
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/testkit/need"
)

// browser is the program that shows the page.
const browser = "chromium"

// measure is a script that the test adds to the page. It writes into the page what the browser has
// laid out.
const measure = `<script>
const texts = [], shown = {}, walk = document.createTreeWalker(document.body, NodeFilter.SHOW_TEXT);
for (let n = walk.nextNode(); n; n = walk.nextNode()) {
	if (!n.data.trim() || n.parentElement.closest("title, script, style, pattern")) continue;
	const range = document.createRange();
	range.selectNodeContents(n);
	for (const r of range.getClientRects()) if (r.width > 0) texts.push([n.data.trim(), r]);
}
const overlaps = [];
for (const [i, [a, r]] of texts.entries()) for (const [b, s] of texts.slice(i + 1))
	if (Math.min(r.right, s.right) - Math.max(r.left, s.left) > 1 && Math.min(r.bottom, s.bottom) - Math.max(r.top, s.top) > 4)
		overlaps.push(a + " / " + b);
for (const e of document.querySelectorAll("section rect")) {
	const r = e.getBoundingClientRect();
	if (r.width > 0 && r.height > 0 && r.left >= 0 && r.right <= innerWidth && getComputedStyle(e).fill != "rgb(0, 0, 0)")
		for (const c of e.classList) shown[c] = (shown[c] || 0) + 1;
}
const out = document.createElement("pre");
out.id = "measured";
out.textContent = JSON.stringify({width: document.documentElement.clientWidth, content: document.documentElement.scrollWidth, texts: texts.length, overlaps, shown});
document.body.append(out);
</script></body>`

// measured is what the script writes.
type measured struct {
	Width, Content int // pixels
	Texts          int
	Overlaps       []string
	Shown          map[string]int // rectangles by class
}

// show opens page in the browser, with a window of that width.
func show(t *testing.T, page, width string) (m measured) {
	page = regexp.MustCompile(`<meta http-equiv="Content-Security-Policy".*>`).ReplaceAllString(page, "") // it forbids the script
	file := filepath.Join(t.TempDir(), "map.html")
	require.NoError(t, os.WriteFile(file, []byte(strings.Replace(page, "</body>", measure, 1)), 0o666))
	args := []string{"--headless", "--disable-gpu", "--disable-quic", "--no-first-run", "--disable-background-networking",
		"--disable-component-update", "--disable-sync", "--user-data-dir=" + t.TempDir(), "--window-size=" + width + ",1000",
		"--dump-dom", "file://" + file}
	if os.Getuid() == 0 {
		args = append([]string{"--no-sandbox"}, args...)
	}
	out, err := exec.Command(browser, args...).Output()
	require.NoError(t, err)
	found := regexp.MustCompile(`<pre id="measured">(.*)</pre>`).FindSubmatch(out)
	require.NotNil(t, found, "%s", out)
	text := strings.NewReplacer("&lt;", "<", "&gt;", ">", "&amp;", "&").Replace(string(found[1]))
	require.NoError(t, json.Unmarshal([]byte(text), &m))
	return m
}

func needBrowser(t *testing.T) {
	need.Night(t, "it needs Chromium")
	need.Programs(t, browser)
}

func TestBrowserShowsThePictureWithoutOverlaps(t *testing.T) {
	needBrowser(t)
	damaged := damagedLog(12, 60)
	damaged.Dir = "/var/lib/" + strings.Repeat("a-very-long-name", 20)
	for _, c := range []struct {
		name, width string
		log         *Log
	}{
		{"damaged", "1280", damaged},
		{"narrow", "700", damaged},
		{"large", "1280", damagedLog(500, 200)},
		{"empty", "700", &Log{Dir: "log", Verdict: "The log is sound."}},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			m := show(t, html(t, c.log), c.width)
			require.LessOrEqual(t, m.Content, m.Width, "the page scrolls sideways")
			require.Empty(t, m.Overlaps)
			require.GreaterOrEqual(t, m.Shown["file"], len(c.log.Segments)*3/4)
			for _, f := range c.log.Findings {
				require.NotZero(t, m.Shown[string(f.Kind)], f.Kind)
			}
		})
	}
}

// TestBrowserTestSeesBadLayout breaks the page and wants the script to notice.
func TestBrowserTestSeesBadLayout(t *testing.T) {
	needBrowser(t)
	const bad = ".row > * { grid-area: 1 / 1; text-align: left } dl { width: 2000px } .group { display: none }"
	m := show(t, strings.Replace(html(t, logOf(5, 40)), "</style>", bad+"</style>", 1), "1280")
	require.NotEmpty(t, m.Overlaps)
	require.Greater(t, m.Content, m.Width)
	require.Zero(t, m.Shown["group"])
	require.NotZero(t, m.Shown["head"])
}
