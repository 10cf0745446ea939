package human

import (
	"cmp"
	"errors"
	"fmt"
	"math/big"
	"regexp"
	"slices"
	"strings"
	"time"
)

const day = 24 * time.Hour

var timeUnits = []struct {
	length time.Duration
	names  string
}{
	{time.Nanosecond, "ns"},
	{time.Microsecond, "us µs μs"},
	{time.Millisecond, "ms"},
	{time.Second, "s sec secs second seconds"},
	{time.Minute, "m min mins minute minutes"},
	{time.Hour, "h hr hrs hour hours"},
	{day, "d day days"},
	{7 * day, "w week weeks"},
	{365 * day, "y year years"},
}

var termForm = regexp.MustCompile(`^(` + decimal + `) *(\pL*) *`)

// Duration returns a duration such as 90s, 1d6h, 1.5d or 2 weeks. It accepts all that
// [time.ParseDuration] does, also a minus sign. A day has 24 hours, and a year 365 days.
func Duration(text string) (time.Duration, error) {
	rest, negative := strings.CutPrefix(strings.TrimSpace(text), "-")
	if !negative {
		rest = strings.TrimPrefix(rest, "+")
	}
	if rest == "0" {
		return 0, nil
	} else if strings.Contains(rest, ",") {
		return 0, fmt.Errorf("got %q, but %w", text, errComma)
	}
	sum := new(big.Rat)
	for more := true; more; more = rest != "" {
		m := termForm.FindStringSubmatch(rest)
		if m == nil {
			return 0, fmt.Errorf("got %q, want a duration such as 90s, 12h or 7d", text)
		}
		unit, err := timeUnit(m[2])
		if err != nil {
			return 0, fmt.Errorf("got %q, but %w", text, err)
		}
		sum.Add(sum, scale(m[1], int64(unit)))
		rest = rest[len(m[0]):]
	}
	if negative {
		sum.Neg(sum)
	}
	n, fits := floor(sum)
	if !fits {
		return 0, fmt.Errorf("got %q, want a duration of at most 292 years", text)
	}
	return time.Duration(n), nil
}

func timeUnit(name string) (time.Duration, error) {
	const want = "want ms, s, m, h, d, w or y"
	lower := strings.ToLower(name)
	switch {
	case name == "":
		return 0, fmt.Errorf("a number has no unit: %s", want)
	case name == "M":
		return 0, fmt.Errorf("%s may be minutes or months: write m for minutes, or 30d", name)
	case strings.HasPrefix(lower, "mo"):
		return 0, errors.New("months differ in length: write days, such as 30d")
	}
	for _, u := range timeUnits {
		if slices.Contains(strings.Fields(u.names), lower) {
			return u.length, nil
		}
	}
	return 0, fmt.Errorf("%q is no unit of time: %s", name, want)
}

var (
	timeForm = regexp.MustCompile(`(?i)^(\d{4}-\d\d-\d\d)` +
		`(?:[T ](\d\d?:\d\d)(:\d\d(?:[.,]\d+)?)?(?: ?(Z|UTC|GMT|([+-]\d\d)(?::?(\d\d))?(?: (?:[A-Z]{1,5}|[+-]\d{2,4}))?))?)?` +
		`(?: m=[+-]\d+\.\d+)?$`) // Go prints the name of the zone after the offset, and then the monotonic clock
	zoneNameForm = regexp.MustCompile(`:\d\d(?:\.\d+)? ?[A-Z]{3,5}$`)
	localForm    = regexp.MustCompile(`^\d\d?[./-]\d\d?[./-]\d\d`)
)

// Time returns a date, a time such as 2026-01-31 12:00 or 2026-01-31T12:00:00+0100, or the time of
// 13 digits of milliseconds since 1970. It also reads what Go and the command date print. It refuses a
// date or a time without a zone, unless this machine is in UTC.
func Time(text string) (time.Time, error) { return timeIn(text, time.Local) }

// timeIn is Time on a machine in the zone local.
func timeIn(text string, local *time.Location) (time.Time, error) {
	trimmed := strings.TrimSpace(text)
	if m := timeForm.FindStringSubmatch(trimmed); m != nil {
		t, err := time.Parse(time.RFC3339, m[1]+"T"+cmp.Or(m[2], "00:00")+cmp.Or(m[3], ":00")+cmp.Or(m[5], "+00")+":"+cmp.Or(m[6], "00"))
		if err != nil {
			return time.Time{}, fmt.Errorf("got %q, but the calendar has no such time", text)
		}
		if m[4] == "" && !keepsUTC(local, t) {
			here := time.Date(t.Year(), t.Month(), t.Day(), t.Hour(), t.Minute(), t.Second(), t.Nanosecond(), local)
			return time.Time{}, fmt.Errorf("got %q, which has no zone: write %s for the time of this machine, or %s for UTC",
				text, here.Format("2006-01-02T15:04:05.999999999-07:00"), t.UTC().Format(time.RFC3339Nano))
		}
		return t, nil
	}
	if t, ok, err := withZoneName(trimmed, local); ok {
		return t, err
	}
	cause := "want a time such as 2026-01-31T12:00:00Z"
	switch n := whole(trimmed); {
	case n != nil && n.IsInt64() && n.Int64() >= 1e12 && n.Int64() < 1e13:
		return time.UnixMilli(n.Int64()), nil
	case n != nil && n.IsInt64() && n.Int64() >= 1e9 && n.Int64() < 1e10:
		cause = "which looks like seconds since 1970: add 000 for milliseconds"
	case n != nil:
		cause = "but a number must be 13 digits of milliseconds since 1970; a duration needs a unit"
	case localForm.MatchString(trimmed):
		cause = "but the order of day and month is not certain: write the year first, as in 2026-01-31T12:00:00Z"
	case zoneNameForm.MatchString(trimmed):
		cause = unknownZone
	}
	return time.Time{}, fmt.Errorf("got %q, %s", text, cause)
}

// keepsUTC reports whether the clocks of a zone show UTC at t, and in each season after it. So a
// script that works in London's winter does not begin to fail in March.
func keepsUTC(zone *time.Location, t time.Time) bool {
	for months := 0; months < 12; months += 3 {
		if _, offset := t.AddDate(0, months, 0).In(zone).Zone(); offset != 0 {
			return false
		}
	}
	return true
}

const unknownZone = "but the name of a zone has several meanings: write an offset such as +01:00"

// namedLayouts are those of the command date in English, of mail and HTTP, and of systemd. ZONE stands for
// an offset or a name.
var namedLayouts = []string{
	"Mon Jan 2 15:04:05 ZONE 2006",
	"Mon Jan 2 3:04:05 PM ZONE 2006",
	"Mon Jan 2 15:04:05 2006 ZONE",
	"Mon 2 Jan 15:04:05 ZONE 2006",
	"Mon 2 Jan 2006 15:04:05 ZONE",
	"Mon 2 Jan 2006 3:04:05 PM ZONE",
	"Mon, 2 Jan 2006 15:04:05 ZONE",
	"Mon 2006-01-02 15:04:05 ZONE",
}

// withZoneName reads a time in one of namedLayouts. A name must be UTC, GMT, or one that local has. ok is
// false if no layout fits.
func withZoneName(text string, local *time.Location) (t time.Time, ok bool, err error) {
	for _, layout := range namedLayouts {
		for _, zone := range []string{"-0700", "-07", "MST"} {
			t, err = time.ParseInLocation(strings.Replace(layout, "ZONE", zone, 1), strings.Join(strings.Fields(text), " "), local)
			if err != nil {
				continue
			}
			if name, _ := t.Zone(); zone == "MST" && t.Location() != local && name != "UTC" && name != "GMT" {
				return time.Time{}, true, fmt.Errorf("got %q, %s", text, unknownZone)
			}
			return t, true, nil
		}
	}
	return time.Time{}, false, nil
}

// FutureWarning returns a warning if a restore is to go back to a time that has not come, or "".
func FutureWarning(t time.Time) string {
	ahead := time.Until(t).Round(time.Second)
	if ahead <= 0 {
		return ""
	}
	return fmt.Sprintf("%s is %v in the future, so the restore leaves nothing out", t.Format(time.RFC3339), ahead)
}
