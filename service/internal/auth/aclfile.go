package auth

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"unicode"
)

// The lengths of the longest names.
const (
	maxLogName         = 249  // characters
	maxGroupName       = 255  // bytes
	maxTransactionalID = 1024 // bytes
)

var logPattern = regexp.MustCompile(`^[a-zA-Z0-9._*-]+$`)

// An aclParser walks the tokens of an ACL file. json.Unmarshal is too lenient for this file. It
// ignores case, accepts null and lets the last of two equal fields win: a deny rule could get lost.
type aclParser struct {
	decoder *json.Decoder
	rule    int // the number of the current rule, from 1; 0 outside the rules
	acl     acl
}

func parseACL(data []byte) (*acl, error) {
	if err := checkSyntax(data); err != nil {
		return nil, err
	}
	p := &aclParser{decoder: json.NewDecoder(bytes.NewReader(data))}
	p.decoder.UseNumber()
	if err := p.file(); err != nil {
		line := lineAt(data, p.decoder.InputOffset())
		if p.rule > 0 {
			return nil, fmt.Errorf("line %d, rule %d: %w", line, p.rule, err)
		}
		return nil, fmt.Errorf("line %d: %w", line, err)
	}
	p.acl.digest = digestOf(p.acl.entries())
	return &p.acl, nil
}

// checkSyntax returns nil if data is exactly one JSON value.
func checkSyntax(data []byte) error {
	decoder := json.NewDecoder(bytes.NewReader(data))
	err := decoder.Decode(new(json.RawMessage))
	if syntax, ok := errors.AsType[*json.SyntaxError](err); ok {
		return fmt.Errorf("line %d: %w, want JSON", lineAt(data, syntax.Offset-1), err)
	}
	if err == io.EOF {
		return errors.New(`the file is empty, want {"rules": [...]}`)
	}
	if err != nil {
		return fmt.Errorf("line %d: the file ends too early, want the rest of the JSON",
			lineAt(data, int64(len(data)-1)))
	}
	if rest := bytes.TrimLeft(data[decoder.InputOffset():], " \t\r\n"); len(rest) > 0 {
		return fmt.Errorf("line %d: got %.20q after the JSON, want the end of the file",
			lineAt(data, int64(len(data)-len(rest))), rest)
	}
	return nil
}

func lineAt(data []byte, off int64) int { return 1 + bytes.Count(data[:off], []byte("\n")) }

func (p *aclParser) file() error {
	err := p.object([]string{"rules"}, func(field string) error {
		if err := p.list(field, p.nextRule); err != nil {
			return err
		}
		p.rule = 0
		return nil
	})
	if err == nil && len(p.acl.allow)+len(p.acl.deny) == 0 {
		return errors.New(`got no field "rules", want {"rules": [...]}`)
	}
	return err
}

func (p *aclParser) nextRule() error {
	p.rule++
	var d draft
	err := p.object([]string{"principals", "actions", "logs", "groups", "transactional_ids", "effect"}, func(field string) error {
		switch field {
		case "principals":
			return p.texts(field, d.addPrincipal)
		case "actions":
			return p.texts(field, d.addAction)
		case "logs":
			return p.texts(field, d.addLog)
		case "groups":
			return p.texts(field, d.addGroup)
		case "transactional_ids":
			return p.texts(field, d.addTransactionalID)
		}
		return p.text(field, d.setEffect)
	})
	if err != nil {
		return err
	}
	if err := d.finish(); err != nil {
		return err
	}
	if d.effect == "allow" {
		p.acl.allow = append(p.acl.allow, d.rule)
	} else {
		p.acl.deny = append(p.acl.deny, d.rule)
	}
	return nil
}

// object reads an object. It calls value to read the value of each field.
func (p *aclParser) object(known []string, value func(field string) error) error {
	if t := p.next(); t != json.Delim('{') {
		return fmt.Errorf("got %s, want an object with %s", describeToken(t), quoteAll(known))
	}
	var seen []string
	for p.decoder.More() {
		field, _ := p.next().(string)
		if !slices.Contains(known, field) {
			return fmt.Errorf("got the unknown field %q, want one of %s", field, quoteAll(known))
		}
		if slices.Contains(seen, field) {
			return fmt.Errorf("got the field %q twice, want it once", field)
		}
		seen = append(seen, field)
		if err := value(field); err != nil {
			return err
		}
	}
	p.next()
	return nil
}

// list reads a list that is not empty. It calls item to read each item.
func (p *aclParser) list(field string, item func() error) error {
	if t := p.next(); t != json.Delim('[') {
		return fmt.Errorf("%s: got %s, want a list", field, describeToken(t))
	}
	if !p.decoder.More() {
		return fmt.Errorf("%s: got an empty list, want at least one item", field)
	}
	for p.decoder.More() {
		if err := item(); err != nil {
			return err
		}
	}
	p.next()
	return nil
}

func (p *aclParser) texts(field string, use func(string) error) error {
	return p.list(field, func() error { return p.text(field, use) })
}

func (p *aclParser) text(field string, use func(string) error) error {
	t := p.next()
	s, ok := t.(string)
	if !ok {
		return fmt.Errorf("%s: got %s, want a string", field, describeToken(t))
	}
	if err := use(s); err != nil {
		return fmt.Errorf("%s: got %q, %w", field, s, err)
	}
	return nil
}

func (p *aclParser) next() json.Token {
	t, _ := p.decoder.Token() // checkSyntax has ruled out errors
	return t
}

func describeToken(t json.Token) string {
	switch t {
	case nil:
		return "null"
	case json.Delim('{'):
		return "an object"
	case json.Delim('['):
		return "a list"
	}
	if s, ok := t.(string); ok {
		return strconv.Quote(s)
	}
	return fmt.Sprint(t)
}

func quoteAll[S ~string](list []S) string {
	quoted := make([]string, len(list))
	for i, s := range list {
		quoted[i] = strconv.Quote(string(s))
	}
	return strings.Join(quoted, ", ")
}

// A draft is a rule while it is parsed. It refuses patterns that can never match: in a deny rule,
// such a typing error would leave a door open.
type draft struct {
	rule
	effect      string
	serverWide  Action // an action without a log that the rule names in full, if any
	namesGroup  bool   // the rule names the action group in full
	namesBackup bool   // the action "backup" is there by its name

	namesTransaction bool // as namesGroup
}

func (d *draft) addPrincipal(s string) error {
	source, name, _ := strings.Cut(s, ":")
	named := name != "" && (source == sourceToken || source == sourceDNS || source == sourceCN)
	switch {
	case s == "*" || s == string(Anonymous):
	case !named && !uriPrincipal(s):
		return errors.New(`want "user:NAME", "dns:NAME", "cn:NAME", ` +
			`a URI such as "spiffe://prod/*", "anonymous" or "*"`)
	case !printable(name) || strings.ContainsRune(name, '\uFFFD'):
		return errors.New("want printable characters in UTF-8")
	case source != sourceCN && strings.Contains(name, " "):
		return errors.New("want no spaces")
	case source == sourceToken && !tokenName.MatchString(strings.ReplaceAll(name, "*", "x")):
		return errors.New("want a name of " + wantTokenName)
	case source == sourceDNS && name != strings.ToLower(name):
		return errors.New("want a DNS name in lower case")
	}
	d.principals = append(d.principals, newPattern(s))
	return nil
}

func (d *draft) addAction(s string) error {
	p, before := newPattern(s), len(d.actions)
	for _, a := range actions {
		if p.match(string(a)) {
			d.actions = append(d.actions, a)
		}
	}
	if len(d.actions) == before {
		return fmt.Errorf(`want one of %s or "*"`, quoteAll(actions))
	}
	if a := Action(s); a.serverWide() {
		d.serverWide, d.namesBackup = a, d.namesBackup || a == Backup
	} else if a == Group {
		d.namesGroup = true
	} else if a == Transaction {
		d.namesTransaction = true
	}
	return nil
}

func (d *draft) addLog(s string) error {
	if !logPattern.MatchString(s) {
		return errors.New("want a name of a-z A-Z 0-9 . _ - with * as the only wildcard")
	}
	if len(s)-strings.Count(s, "*") > maxLogName {
		return fmt.Errorf("want a name of at most %d characters", maxLogName)
	}
	d.logs = append(d.logs, newPattern(s))
	return nil
}

func (d *draft) addGroup(s string) error { return d.groups.addName(s, maxGroupName) }

func (d *draft) addTransactionalID(s string) error {
	return d.transactionalIDs.addName(s, maxTransactionalID)
}

func (ps *patterns) addName(s string, maxSize int) error {
	unprintable := func(r rune) bool { return !unicode.IsPrint(r) || r == '\uFFFD' }
	if s == "" || strings.ContainsFunc(s, unprintable) {
		return errors.New("want a name of printable characters in UTF-8, with * as the only wildcard")
	}
	if len(s)-strings.Count(s, "*") > maxSize {
		return fmt.Errorf("want a name of at most %d bytes", maxSize)
	}
	*ps = append(*ps, newPattern(s))
	return nil
}

func (d *draft) setEffect(s string) error {
	if s != "allow" && s != "deny" {
		return errors.New(`want "allow" or "deny"`)
	}
	d.effect = s
	return nil
}

func (d *draft) finish() error {
	needsLogs := slices.ContainsFunc(d.actions, Action.hasLog)
	if i := slices.IndexFunc(d.actions, Action.serverWide); !needsLogs && i >= 0 {
		d.serverWide = d.actions[i]
	}
	switch {
	case d.principals == nil:
		return errors.New(`got no field "principals", want a list such as ["user:ann"]`)
	case d.actions == nil:
		return errors.New(`got no field "actions", want a list such as ["read"]`)
	case d.effect == "":
		return errors.New(`got no field "effect", want "allow" or "deny"`)
	case d.logs == nil && needsLogs:
		return errors.New(`got no field "logs", want a list such as ["orders"] or ["*"]`)
	case d.logs != nil && d.serverWide != "" && !d.logs.match(""):
		return fmt.Errorf(`got the action %q for some logs, but it concerns the whole server: `+
			`want it in a rule without "logs"`, d.serverWide)
	}
	if err := cmp.Or(d.finishGroups(), d.finishTransactionalIDs()); err != nil {
		return err
	}
	if d.logs == nil {
		d.logs = patterns{newPattern("*")}
	}
	if d.effect == "allow" && !d.namesBackup { // a backup would pass the rules that deny a log
		d.actions = slices.DeleteFunc(d.actions, func(a Action) bool { return a == Backup })
	}
	return nil
}

// finishGroups checks the field "groups". Without that field, a rule for all logs covers all
// groups.
func (d *draft) finishGroups() error {
	hasGroup, allLogs := slices.Contains(d.actions, Group), d.logs.match("")
	onlyGroup := !slices.ContainsFunc(d.actions, Action.hasLog)
	switch {
	case d.groups != nil && !hasGroup:
		return errors.New(`got the field "groups" without the action "group", want both or neither`)
	case d.groups == nil && allLogs:
		d.groups = patterns{newPattern("*")}
	case d.groups == nil && hasGroup && (d.namesGroup || onlyGroup):
		return errors.New(`got no field "groups", want a list such as ["billing"] or ["*"]`)
	case onlyGroup && hasGroup && d.logs != nil && !allLogs:
		return errors.New(`got the field "logs", which does not limit the action "group": ` +
			`want it in a rule with an action on logs, such as "read"`)
	}
	return nil
}

// finishTransactionalIDs is finishGroups for the field "transactional_ids".
func (d *draft) finishTransactionalIDs() error {
	onlyTransaction := !slices.ContainsFunc(d.actions, func(a Action) bool { return a != Transaction })
	allLogs := d.logs.match("")
	switch {
	case d.transactionalIDs != nil && !slices.Contains(d.actions, Transaction):
		return errors.New(`got the field "transactional_ids" without the action "transaction", want both or neither`)
	case d.transactionalIDs == nil && allLogs:
		d.transactionalIDs = patterns{newPattern("*")}
	case d.transactionalIDs == nil && (d.namesTransaction || onlyTransaction):
		return errors.New(`got no field "transactional_ids", want a list such as ["billing-*"] or ["*"]`)
	case d.transactionalIDs != nil && d.logs != nil && !allLogs && !slices.ContainsFunc(d.actions, Action.hasLog):
		return errors.New(`got the field "logs", which does not limit the action "transaction": ` +
			`want it in a rule with an action on logs, such as "append"`)
	}
	return nil
}
