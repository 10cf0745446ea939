package operator

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// This file takes the outputs apart. advice.go has the sentences in them.

var (
	logLine = regexp.MustCompile(`(?m)^time=.*\n`)

	// The parts of verify's output.
	tableRow  = regexp.MustCompile(`(?m)^(\S+) +(\d+) +\S+ +\S+ +(?:sound|doubtful|unreadable|damaged)$`)
	paragraph = regexp.MustCompile(`(?m)^(\S.*) (?:is|are) (?:doubtful|unreadable|damaged):\n((?:  .*\n)+)`)
	finding   = regexp.MustCompile(`((?:  (?:Problem|Affects)  .*\n(?:           .*\n)*)+)  To do    (.*\n(?:           .*\n)*)`)

	// The parts of the status.
	health  = regexp.MustCompile(`(?m)^Health +(.*\n(?: .*\n)*)`)
	remarks = regexp.MustCompile(`(?m)^Notices +(.*\n(?: .*\n)*)`)
	moves   = regexp.MustCompile(`(?m)^Moves `)

	// The two ways to name a partition. A path may also name a whole log.
	byName = regexp.MustCompile(`\b[Ll]og (` + strings.Join(logNames, "|") + `|#\d+)(?:, partition (\d+)|, in the partitions ([\d to,]+),)?`)
	aRange = regexp.MustCompile(`(\d+)(?: to (\d+))?`)
	byPath = regexp.MustCompile(`\blogs/(\d+)(?:/(\d+))?`)

	dataPath = regexp.MustCompile(`\b` + dataDir + `/([\w./-]*\w)`)
)

// A notice is a problem with its advice.
type notice struct {
	problem, advice string
	about           []partition // none: the whole server

	isProse     bool        // the first line of the advice also describes the problem
	table       []partition // of verify, with the names that it prints
	warnsOfTorn bool
}

func noticesOfVerify(text string) (notices []notice) {
	var table []partition
	for _, row := range tableRow.FindAllStringSubmatch(text, -1) {
		table = append(table, partition{row[1], number(row[2])})
	}
	for _, p := range paragraph.FindAllStringSubmatch(text, -1) {
		heading, body := p[1], p[2]
		lastResort := finding.ReplaceAllString(body, "")
		for _, f := range finding.FindAllStringSubmatch(body, -1) {
			notices = append(notices, notice{
				problem: heading + ": " + strings.Join(strings.Fields(f[1]), " "), advice: f[2] + lastResort,
				about: partitionsIn(cmp.Or(byName.FindString(heading), f[1])), table: table, warnsOfTorn: warnsOfTorn.MatchString(text),
			})
		}
	}
	if notices == nil {
		return []notice{noticeOfError(text)}
	}
	return notices
}

func noticesOfStatus(text string) []notice {
	if found := health.FindStringSubmatch(text); found != nil {
		return noticesOfLines(found[1])
	}
	return []notice{noticeOfError(text)}
}

func noticesOfLines(text string) (notices []notice) {
	for line := range strings.Lines(text) {
		notices = append(notices, noticeOfError(line))
	}
	return notices
}

func noticeOfError(text string) notice {
	problem, _, _ := strings.Cut(strings.TrimSpace(text), "\n")
	return notice{problem: problem, advice: text, about: partitionsIn(problem), isProse: true}
}

// partitionsIn returns the partitions that a text names.
func partitionsIn(text string) (all []partition) {
	if m := byName.FindStringSubmatch(text); m != nil {
		for _, r := range aRange.FindAllStringSubmatch(cmp.Or(m[2], m[3], "0"), -1) {
			for n := number(r[1]); n <= number(cmp.Or(r[2], r[1])); n++ {
				all = append(all, partition{logName(m[1]), n})
			}
		}
		return all
	}
	for _, m := range byPath.FindAllStringSubmatch(text, -1) {
		log := logName("#" + m[1])
		if m[2] != "" {
			all = append(all, partition{log, number(m[2])})
		} else {
			all = append(all, partitionsOf(log)...)
		}
	}
	return all
}

// partitionsOf returns those that have records.
func partitionsOf(log string) []partition {
	return slices.DeleteFunc(slices.Clone(filled), func(p partition) bool { return p.log != log })
}

// logName also takes "#" and an id.
func logName(word string) string {
	for i, name := range logNames {
		if word == fmt.Sprint("#", i+1) {
			return name
		}
	}
	return word
}

// number returns 0 for an empty text.
func number(digits string) uint32 {
	n, _ := strconv.ParseUint(digits, 10, 32)
	return uint32(n)
}

// path returns the first one in the problem, relative to the data directory.
func (n notice) path() string {
	if m := dataPath.FindStringSubmatch(n.problem); m != nil {
		return m[1]
	}
	return ""
}

// A step is a sentence of advice that has a remedy.
type step struct {
	*sentence
	at    int      // in the advice
	words []string // the match of the sentence, with its groups
}

// key is the same for two steps that do the same.
func (s step) key(n notice) string {
	if len(s.words) > 1 {
		return s.words[0]
	}
	return fmt.Sprint(s.words[0], n.about, n.path())
}

// stepsOf returns the steps in their order, and the text that the operator does not understand.
func stepsOf(n notice) (steps []step, unknown string) {
	first, rest, _ := strings.Cut(strings.TrimSpace(n.advice), "\n")
	text := first
	for line := range strings.Lines(rest) {
		text += "\n" + strings.TrimSpace(line)
	}
	for _, s := range sentences {
		for _, at := range s.pattern.FindAllStringIndex(text, -1) {
			if s.do != nil {
				steps = append(steps, step{s, at[0], s.pattern.FindStringSubmatch(text[at[0]:at[1]])})
			}
			text = text[:at[0]] + strings.Repeat(" ", at[1]-at[0]) + text[at[1]:]
		}
	}
	slices.SortFunc(steps, func(a, b step) int { return cmp.Compare(a.at, b.at) })
	if n.isProse {
		text = text[len(first):]
	}
	return steps, strings.Trim(strings.Join(strings.Fields(text), " "), ". ")
}
