package auth

import (
	"encoding/json"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/service/reason"
)

// ruleOf returns the JSON of a rule. Each list is separated by spaces; empty logs are left out.
func ruleOf(effect, principals, actions, logs string) string {
	list := func(s string) string { return "[" + quoteAll(strings.Fields(s)) + "]" }
	if logs != "" {
		logs = `"logs":` + list(logs) + ","
	}
	return fmt.Sprintf(`{"principals":%s,"actions":%s,%s"effect":%q}`,
		list(principals), list(actions), logs, effect)
}

// aclOf puts rule n into line n+1.
func aclOf(rules ...string) string { return "{\"rules\":[\n" + strings.Join(rules, ",\n") + "]}" }

func guardOf(t *testing.T, text string) *Guard {
	rules, err := parseACL([]byte(text))
	require.NoError(t, err)
	g := &Guard{guardFiles: new(guardFiles)}
	g.acl.Store(rules)
	return g
}

func TestExampleOfThePackageCommentGivesTheseRights(t *testing.T) {
	doc, err := os.ReadFile("doc.go")
	require.NoError(t, err)
	example := regexp.MustCompile(`(?s)\{"rules".*\t\]\}`).Find(doc)
	g := guardOf(t, strings.ReplaceAll(string(example), "\n//", "\n"))
	for p, want := range map[Principal]string{
		"spiffe://prod/a/b":   "append:orders append:audit-1 read:orders read:audit-1",
		"user:ann":            "append:orders read:orders group:audit-1",
		"dns:prometheus.prod": "monitor:",
		"spiffe://prod2/a":    "",
		"user:anna":           "",
		"cn:user:ann":         "",
		Anonymous:             "",
	} {
		var got []string
		for _, a := range actions {
			for _, log := range []string{"", "orders", "Orders", "orders2", "audit", "audit-1"} {
				if err := g.Allow(p, a, log); err == nil {
					got = append(got, string(a)+":"+log)
				} else {
					require.Equal(t, reason.Denied, reason.Of(err))
				}
			}
		}
		require.Equal(t, want, strings.Join(got, " "), p)
	}
}

func TestDenyWinsInAnyOrder(t *testing.T) {
	allow, deny := ruleOf("allow", "user:ann", "read", "a b"), ruleOf("deny", "*", "r*", "a*")
	for _, text := range []string{aclOf(allow, deny), aclOf(deny, allow)} {
		g := guardOf(t, text)
		require.NoError(t, g.Allow("user:ann", Read, "b"))
		require.EqualError(t, g.Allow("user:ann", Read, "a"),
			`the ACL does not allow "user:ann" the action read on log "a" (DENIED)`)
	}
}

func TestRightsOnSomeLogsDoNotCoverTheServer(t *testing.T) {
	g := guardOf(t, aclOf(ruleOf("allow", "user:ann", "*", "a*"), ruleOf("allow", "user:root", "*", "*")))
	for _, a := range []Action{Monitor, Cluster} {
		require.Error(t, g.Allow("user:ann", a, ""))
		require.Error(t, g.AllowSome("user:ann", a))
		require.NoError(t, g.Allow("user:root", a, ""))
		require.NoError(t, g.AllowSome("user:root", a))
	}
	require.Error(t, g.Allow("user:ann", Monitor, "a"))
	require.Error(t, g.Allow("user:root", Read, ""))
}

func TestGroupsHaveTheirOwnPatterns(t *testing.T) {
	on := func(groups, rule string) string { return strings.Replace(rule, "{", `{"groups":[`+groups+`],`, 1) }
	g := guardOf(t, aclOf(
		ruleOf("allow", "user:root", "*", "*"),
		ruleOf("allow", "user:logs", "*", "a*"),
		on(`"a*"`, ruleOf("allow", "user:some", "*", "*")),
		on(`"é b","ab"`, ruleOf("allow", "user:ann user:banned", "read group", "b")),
		on(`"ab"`, ruleOf("deny", "*", "group", "")),
		ruleOf("deny", "*", "*", "a"),
		ruleOf("deny", "user:banned", "*", "*")))
	for p, want := range map[Principal][]string{
		"user:root": {"a", "b", "é b"}, "user:logs": {}, "user:some": {"a"}, "user:ann": {"é b"}, "user:banned": {},
	} {
		got := slices.DeleteFunc([]string{"", "a", "ab", "b", "é b"}, func(group string) bool { return g.Allow(p, Group, group) != nil })
		require.Equal(t, want, got, p)
		require.Equal(t, len(want) > 0, g.AllowSome(p, Group) == nil, p)
	}
	require.NoError(t, g.Allow("user:root", Read, "ab"), "a denied group is no denied log")
	require.EqualError(t, g.Allow("user:ann", Group, "b"), `the ACL does not allow "user:ann" the action group on group "b" (DENIED)`)
}

func TestTransactionalIDsHaveTheirOwnPatterns(t *testing.T) {
	on := func(ids, rule string) string { return strings.Replace(rule, "{", `{"transactional_ids":[`+ids+`],`, 1) }
	g := guardOf(t, aclOf(
		ruleOf("allow", "user:root", "*", "*"),
		ruleOf("allow", "user:logs", "*", "a*"),
		on(`"a*"`, ruleOf("allow", "user:ann", "append transaction", "b")),
		on(`"ab"`, ruleOf("deny", "*", "transaction", ""))))
	for p, want := range map[Principal][]string{"user:root": {"a", "b"}, "user:logs": {}, "user:ann": {"a"}} {
		got := slices.DeleteFunc([]string{"", "a", "ab", "b"}, func(id string) bool { return g.Allow(p, Transaction, id) != nil })
		require.Equal(t, want, got, p)
	}
	require.NoError(t, g.Allow("user:root", Group, "ab"))
	require.ErrorContains(t, g.Allow("user:ann", Transaction, "b"), `the action transaction on transactional id "b"`)
}

func TestAllowSomeAgreesWithTryingEveryName(t *testing.T) {
	some := []string{"*", "a", "ab", "a*", "*a", "*a*", "a*b", "ab*", "a*a", "*a*b*", "b*"}
	names := []string{"a", "b", "x"}
	for i := 0; len(names[i]) < 4; i++ {
		names = append(names, names[i]+"a", names[i]+"b", names[i]+"x")
	}
	for _, allowed := range some {
		for i, denied := range some {
			denied += " " + some[(i+len(allowed))%len(some)]
			g := guardOf(t, aclOf(ruleOf("allow", "user:ann", "read", allowed), ruleOf("deny", "*", "*", denied)))
			want := slices.ContainsFunc(names, func(log string) bool { return g.Allow("user:ann", Read, log) == nil })
			require.Equal(t, want, g.AllowSome("user:ann", Read) == nil, "allow %s, deny %s", allowed, denied)
			require.Equal(t, reason.Denied, reason.Of(g.AllowSome("user:ann", Trim)))
			require.Equal(t, reason.Denied, reason.Of(g.AllowSome("user:bob", Read)))
		}
	}
}

var goodRule = ruleOf("allow", "user:ann", "read", "orders")

// typo returns a file whose second rule has a mistake.
func typo(right, wrong string) string {
	return aclOf(goodRule, strings.Replace(goodRule, right, wrong, 1), goodRule)
}

var badACLs = map[string]string{
	" \n":                          "the JSON is empty",
	`{}`:                           "got no rule",
	`null`:                         "got no rule",
	`[]`:                           "got a JSON array, want an object",
	`{"rules":[]}`:                 "got no rule",
	`{"rules":{}}`:                 `field "rules" cannot be a JSON object`,
	`{"rules":[null]}`:             `rule 1: got no field "principals"`,
	aclOf(goodRule) + "\n\n{}":     "line 4: invalid character '{' after top-level value",
	aclOf(goodRule, ""):            "invalid character ','",
	"{\n\"rules\":[\n":             "line 2: unexpected EOF",
	typo("}", `}],"rules":[{}`):    `line 3: the key "rules" is repeated`,
	typo("logs", "log"):            `line 3: unknown field "log", want "rules" with "principals"`,
	typo("effect", "Effect"):       `unknown field "Effect"`,
	typo("{", `{"effect":"deny",`): `line 3: the key "effect" is repeated`,
	typo("allow", "Deny"):          `rule 2: effect: got "Deny", want "allow" or "deny"`,
	typo(`"allow"`, "1e999"):       `effect" cannot be a JSON number`,
	typo(`"allow"`, "null"):        `rule 2: got no field "effect"`,
	typo("read", "write"):          `rule 2: actions: got "write", want one of "append", "read"`,
	typo("read", "w*"):             `actions: got "w*"`,
	typo(`["read"]`, `"read"`):     `line 3: field "rules/1/actions": want a list`,
	typo(`"read"`, ""):             `actions": want a list of at least one`,
	typo("{", `{"groups":null,`):   `groups": want a list of at least one`,
	typo(`"read"`, "null"):         `actions: got ""`,
	typo("read", "mon*"):           `got the action "monitor" for some logs`,
	typo("read", `read","cluster`): `got the action "cluster" for some logs`,
	typo("orders", ""):             `logs: got "", want a name`,
	typo("orders", "a/*"):          `logs: got "a/*", want a name`,
	typo("orders", "a?"):           `logs: got "a?", want a name`,
	typo("user:ann", "ann"):        `principals: got "ann", want "user:NAME"`,
	typo("user:ann", "usr:ann"):    `want "user:NAME"`,
	typo("user:ann", "user:"):      `want "user:NAME"`,
	typo("user:ann", "*.prod"):     `want "user:NAME"`,
	typo("user:ann", "*://a"):      `want "user:NAME"`,
	typo("user:ann", "user: a"):    "want no spaces",
	typo("user:ann", "user:a,b"):   "want a name of 1 to 128",
	typo("user:ann", "dns:A"):      "lower case",
	typo("user:ann", "cn:\xe4"):    "UTF-8",

	typo("orders", strings.Repeat("a", 250)): "at most 249 characters",
	typo(`"principals":["user:ann"],`, ""):   `rule 2: got no field "principals"`,
	typo(`"actions":["read"],`, ""):          `rule 2: got no field "actions"`,
	typo(`"logs":["orders"],`, ""):           `rule 2: got no field "logs"`,
	typo(`,"effect":"allow"`, ""):            `rule 2: got no field "effect"`,

	typo("read", `read","group`):                `got no field "groups"`,
	typo("read", "gr*"):                         `got no field "groups"`,
	typo(`"read"],"logs":["orders"`, `"group"`): `got no field "groups"`,
	typo("{", `{"groups":["a"],`):               `"groups" without the action "group"`,
	typo(`read"]`, `group"],"groups":["a"]`):    `does not limit the action "group"`,
	typo("{", `{"groups":[""],`):                `groups: got "", want a name`,
	typo("{", `{"groups":["a\n"],`):             "want a name of printable",
	typo("{", "{\"groups\":[\"\xe4\"],"):        "UTF-8",

	typo("{", `{"groups":["`+strings.Repeat("é", 128)+`"],`): "at most 255 bytes",

	typo("read", `read","transaction`):                        `got no field "transactional_ids"`,
	typo("{", `{"transactional_ids":["a"],`):                  `"transactional_ids" without the action "transaction"`,
	typo(`read"]`, `transaction"],"transactional_ids":["a"]`): `does not limit the action "transaction"`,
}

func TestTypingErrorIsExplained(t *testing.T) {
	for text, want := range badACLs {
		_, err := parseACL([]byte(text))
		require.ErrorContains(t, err, want, text)
	}
}

func TestHalfWrittenACLIsRefused(t *testing.T) {
	text := aclOf(goodRule, goodRule)
	for n := range len(text) {
		_, err := parseACL([]byte(text[:n]))
		require.Error(t, err, text[:n])
	}
}

func FuzzACL(f *testing.F) {
	f.Add(readersACL)
	f.Add(aclOf(goodRule, ruleOf("deny", "*", "monitor", "")))
	for text := range badACLs {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		got, err := parseACL([]byte(text))
		if err != nil {
			require.Nil(t, got)
			return
		}
		var want struct{ Rules []struct{ Effect string } }
		require.NoError(t, json.Unmarshal([]byte(text), &want))
		effects := map[string]int{}
		for _, r := range want.Rules {
			effects[r.Effect]++
		}
		require.Len(t, got.allow, effects["allow"])
		require.Len(t, got.deny, len(want.Rules)-effects["allow"])
	})
}

func FuzzPatternAgreesWithRegexp(f *testing.F) {
	for _, p := range []string{"", "*", "a", "a*a", "a**b", "*ab*ab", "*b*a*", "a*/*"} {
		for _, s := range []string{"", "a", "aa", "ab", "abab", "a/b/c"} {
			f.Add(p, s)
		}
	}
	f.Fuzz(func(t *testing.T, p, s string) {
		p, s = strings.ToValidUTF8(p, "?"), strings.ToValidUTF8(s, "?")
		want := regexp.MustCompile(`(?s)^` + strings.ReplaceAll(regexp.QuoteMeta(p), `\*`, ".*") + `$`)
		require.Equal(t, want.MatchString(s), newPattern(p).match(s))
	})
}

// BenchmarkIdentifyAndAllow measures the checks of one request. Only the last rule allows it.
func BenchmarkIdentifyAndAllow(b *testing.B) {
	f := newFixture(b)
	callers := []Credentials{f.connect(issue(b, f.ca, uris(annURI))), {f.connect(nil).TLS, f.token}}
	for _, n := range []int{10, 1000} {
		others := slices.Repeat([]string{ruleOf("allow", "user:bob spiffe://test/*", "read", "*")}, n-1)
		f.replace(f.files.ACLFile, aclOf(append(others, ruleOf("allow", "*", "read", "ord*"))...))
		for i, name := range []string{"certificate", "token"} {
			b.Run(fmt.Sprintf("%s/rules=%d", name, n), func(b *testing.B) {
				b.ReportAllocs()
				for b.Loop() {
					p, _ := f.Identify(callers[i]) // after an error, Allow fails too
					if err := f.Allow(p, Read, "orders"); err != nil {
						b.Fatal(err)
					}
				}
			})
		}
	}
}
