package auth

import (
	"cmp"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"unicode"

	"github.com/tidemark/tidemark/service/internal/strictjson"
)

// The lengths of the longest names.
const (
	maxLogName         = 249  // characters
	maxGroupName       = 255  // bytes
	maxTransactionalID = 1024 // bytes
)

var logPattern = regexp.MustCompile(`^[a-zA-Z0-9._*-]+$`)

// ruleText is a rule as the file has it.
type ruleText struct {
	Principals       nameList `json:"principals"`
	Actions          nameList `json:"actions"`
	Logs             nameList `json:"logs"`
	Groups           nameList `json:"groups"`
	TransactionalIDs nameList `json:"transactional_ids"`
	Effect           string   `json:"effect"`
}

// A nameList is nil only if the rule lacks the field. It refuses null and [], since a missing field may mean all names.
type nameList []string

func (l *nameList) UnmarshalJSON(data []byte) error {
	err := strictjson.Unmarshal(data, (*[]string)(l))
	if err != nil || len(*l) == 0 {
		return errors.New("want a list of at least one string")
	}
	return nil
}

// parseACL is strict about the JSON, because a misspelt or repeated field could lose a deny rule.
func parseACL(data []byte) (*acl, error) {
	var file struct {
		Rules []ruleText `json:"rules"`
	}
	err := strictjson.Unmarshal(data, &file)
	switch {
	case errors.Is(err, strictjson.ErrUnknownField):
		return nil, fmt.Errorf(`%w, want "rules" with "principals", "actions", "logs", "groups", "transactional_ids" and "effect"`, err)
	case err != nil:
		return nil, err
	case len(file.Rules) == 0:
		return nil, errors.New(`got no rule, want {"rules": [...]} with at least one`)
	}
	a := new(acl)
	for i, text := range file.Rules {
		d, err := parseRule(text)
		if err != nil {
			return nil, fmt.Errorf("rule %d: %w", i+1, err)
		}
		if d.effect == "allow" {
			a.allow = append(a.allow, d.rule)
		} else {
			a.deny = append(a.deny, d.rule)
		}
	}
	a.digest = digestOf(a.entries())
	return a, nil
}

func parseRule(text ruleText) (*draft, error) {
	d := &draft{effect: text.Effect}
	for _, field := range []struct {
		name  string
		items nameList
		add   func(string) error
	}{
		{"principals", text.Principals, d.addPrincipal},
		{"actions", text.Actions, d.addAction},
		{"logs", text.Logs, d.addLog},
		{"groups", text.Groups, d.addGroup},
		{"transactional_ids", text.TransactionalIDs, d.addTransactionalID},
	} {
		for _, item := range field.items {
			if err := field.add(item); err != nil {
				return nil, fmt.Errorf("%s: got %q, %w", field.name, item, err)
			}
		}
	}
	return d, d.finish()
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
	case d.effect != "allow" && d.effect != "deny":
		return fmt.Errorf(`effect: got %q, want "allow" or "deny"`, d.effect)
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
