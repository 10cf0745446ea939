package compat

import (
	"encoding/json"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// answer is what a script or a client sees of one step.
type answer struct {
	kind, result string // such as "exit code" and "0"
	unknown      bool   // the program does not know the command, flag, route or parameter
	output       string // all of it, for messages

	fields fields
	first  fields // of the first line alone, since a later line may have the same names
}

func newAnswer(kind, result, output string) *answer {
	return &answer{kind: kind, result: result, output: output, fields: fields{}, first: fields{}}
}

// fields has the values of each field, in their order. A path such as "error.reason" names a field.
// The elements of a list have the path of the list.
type fields map[string][]value

type value struct{ kind, text string }

// alwaysSame are the fields whose values count in each step.
var alwaysSame = []string{"error.reason", "stderr.error.reason", "header.Content-Type"}

func (f fields) addText(path, text string) { f[path] = append(f[path], value{"string", text}) }

// addJSON adds a JSON object, and reports whether line is one.
func (f fields) addJSON(path, line string) bool {
	var object map[string]json.RawMessage
	if json.Unmarshal([]byte(line), &object) != nil || object == nil {
		return false
	}
	for name, raw := range object {
		f.addValue(strings.TrimPrefix(path+"."+name, "."), "", raw)
	}
	return true
}

// addValue takes valid JSON. The prefix is "element " within a list.
func (f fields) addValue(path, prefix string, raw json.RawMessage) {
	v := value{"number", string(raw)}
	var elements []json.RawMessage
	switch raw[0] {
	case '{':
		v = value{kind: "object"}
		f.addJSON(path, string(raw))
	case '[':
		v = value{kind: "list"}
		json.Unmarshal(raw, &elements)
	case '"':
		v.kind = "string"
		json.Unmarshal(raw, &v.text)
	case 't', 'f':
		v.kind = "boolean"
	case 'n':
		v.kind = "null"
	}
	f[path] = append(f[path], value{prefix + v.kind, v.text})
	for _, element := range elements {
		f.addValue(path, "element ", element)
	}
}

// addOutput adds stdout or a body: JSON objects, one a line, or else a text.
func (a *answer) addOutput(output string) {
	var lines []string
	for line := range strings.Lines(output) {
		if strings.TrimSpace(line) != "" {
			lines = append(lines, line)
		}
	}
	for _, line := range lines {
		if !a.fields.addJSON("", line) {
			a.fields.addText("text", output)
			return
		}
	}
	if len(lines) > 0 {
		a.first.addJSON("", lines[0])
	}
}

func (a *answer) addEvents(stream string) {
	for line := range strings.Lines(stream) {
		name, text, ok := strings.Cut(strings.TrimSpace(line), ": ")
		if ok && !a.fields.addJSON("event."+name, text) {
			a.fields.addText("event."+name, text)
		}
	}
}

// within reports whether path is one of the fields, or lies in one.
func within(path string, names []string) bool {
	return slices.ContainsFunc(names, func(name string) bool {
		if name == "*" {
			return !within(path, []string{"header", "stderr"})
		}
		return path == name || strings.HasPrefix(path, name+".")
	})
}

func kinds(values []value) string {
	set := map[string]bool{}
	for _, v := range values {
		set[v.kind] = true
	}
	return strings.Join(slices.Sorted(maps.Keys(set)), ", ")
}

func texts(values []value) (all []string) {
	for _, v := range values {
		if !strings.HasSuffix(v.kind, "object") && !strings.HasSuffix(v.kind, "list") {
			all = append(all, v.text)
		}
	}
	return all
}

func (a *answer) hasForm(path, pattern string) bool {
	all, form := texts(a.fields[path]), regexp.MustCompile(`^(?:`+pattern+`)$`)
	return len(all) > 0 && !slices.ContainsFunc(all, func(text string) bool { return !form.MatchString(text) })
}

// addTo adds what must not change. The subject of each key is the name of the step.
func (a *answer) addTo(o offer, s *step) {
	result := a.result
	if slices.Contains(strings.Split(s.want, "|"), result) {
		result = s.want
	}
	o[s.name+": "+a.kind] = result
	for path, values := range a.fields {
		if within(path, s.ignore) {
			continue
		}
		o[s.name+": field "+path] = kinds(values)
		if a.first[path] != nil {
			o[s.name+": field "+path+" of the first line"] = kinds(a.first[path])
		}
		compared := within(path, s.same) || within(path, alwaysSame)
		if all := texts(values); compared && len(all) > 0 {
			o[s.name+": value of "+path] = fmt.Sprintf("%q", all)
		}
	}
	if slices.Contains(s.same, "*") && a.result == "0" {
		o[s.name+": output"] = "lines"
		if len(a.first) == 0 && a.fields["text"] == nil {
			o[s.name+": output"] = "nothing"
		}
	}
	for path, pattern := range s.forms {
		if a.hasForm(path, pattern) {
			o[s.name+": form of "+path] = pattern
		} else if a.fields[path] != nil {
			o[s.name+": form of "+path] = "another form"
		}
	}
}

// verify fails the test if the answer is not what the script says, or lacks a field that it names.
func (a *answer) verify(t *testing.T, s *step) {
	complain := func(format string, args ...any) {
		t.Errorf("%s: %s. The output is:\n%.2000s", s.name, fmt.Sprintf(format, args...), a.output)
	}
	if !slices.Contains(strings.Split(s.want, "|"), a.result) {
		complain("the %s is %s, and script.txt wants %s", a.kind, a.result, s.want)
	}
	if a.unknown != s.triesUnknown {
		complain("the program calls the step unknown: %t, and script.txt wants %t", a.unknown, s.triesUnknown)
	}
	paths := slices.Collect(maps.Keys(a.fields))
	for _, name := range s.same {
		if !slices.ContainsFunc(paths, func(path string) bool { return within(path, []string{name}) }) {
			complain("there is no field %s", name)
		}
	}
	for path, pattern := range s.forms {
		if !a.hasForm(path, pattern) {
			complain("%s is %q, and script.txt wants the form %s", path, texts(a.fields[path]), pattern)
		}
	}
}

func TestCoreLetsAnswersGrowButNotChange(t *testing.T) {
	s := newStep("0", "ls")
	require.True(t, s.addDetail("same limit"))
	require.True(t, s.addDetail(`form id \d+`))
	offerOf := func(output string) offer {
		a, o := newAnswer("exit code", "0", output), offer{}
		a.addOutput(output)
		a.addTo(o, s)
		return o
	}
	const released = `{"id":"7","limit":5,"size":1}` + "\n" + `{"size":2,"parts":[{"n":1}]}`
	for _, c := range []struct{ old, new, want string }{
		{`"size":1`, `"added":true,"size":9`, ""},
		{`"7"`, `"8"`, ""},
		{`"7"`, `"7.0"`, `ls: form of id: changed from \d+ to another form`},
		{`"limit":5`, `"limit":6`, `ls: value of limit: changed from ["5"] to ["6"]`},
		{`"size":1`, `"bytes":1`, "ls: field size of the first line: removed"},
		{`"n":1`, `"n":"1"`, "ls: field parts.n: changed from number to string"},
		{`"n":1`, `"m":1`, "ls: field parts.n: removed"},
	} {
		changes := offerOf(released).changesTo(offerOf(strings.Replace(released, c.old, c.new, 1)))
		assert.Equal(t, c.want, strings.Join(changes, "; "))
	}
}
