package access

import (
	"cmp"
	"fmt"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/reason"
)

const groupACL = `{"rules": [
  {"principals": ["user:ops"], "actions": ["*"], "logs": ["*"], "effect": "allow"},
  {"principals": ["user:ann"], "actions": ["read", "group"], "logs": ["orders"], "groups": ["shop*"], "effect": "allow"},
  {"principals": ["user:bob"], "actions": ["read", "append", "trim", "admin"], "logs": ["*"], "effect": "allow"},
  {"principals": ["*"], "actions": ["group"], "groups": ["audit"], "effect": "deny"}
]}`

// groupOffsets has the logs in which each group has an offset. The group shop-new does not exist.
var groupOffsets = map[string][]string{"audit": {"orders"}, "shop": {"orders"}, "shop-all": {"orders", "secret"}}

var groupColumns = []string{"audit", "shop", "shop-all", "shop-new"}

var groupOperations = []operation{
	commit(`"offsets":[{"log":"orders","offset":1}]`),
	commit(`"offsets":[{"log":"orders","offset":1},{"log":"secret","offset":0}]`),
	commit(`"offsets":[{"log":"ghost","offset":0}]`),
	{request: request{adminService + "FetchOffsets", `{"group":"{group}"}`, "GET /v1/groups/{group}/offsets", ""}},
	{request: request{adminService + "DescribeGroup", `{"group":"{group}"}`, "GET /v1/groups/{group}", ""}},
	{request: request{adminService + "DeleteGroup", `{"group":"{group}"}`, "DELETE /v1/groups/{group}", ""}},
	{request: request{adminService + "ListGroups", `{"prefix":"{group}"}`, "GET /v1/groups?prefix={group}", ""}},
}

func commit(offsets string) operation {
	return operation{request: request{adminService + "CommitOffsets", `{"group":"{group}",` + offsets + "}", "POST /v1/groups/{group}/offsets", "{" + offsets + "}"}}
}

// groupTable has, for each token, a line for each of groupOperations with a cell for each of
// groupColumns. D is Denied, U Unauthenticated, L NoSuchLog and G NoSuchGroup. "!" is a success that
// changes a group, and "." an empty answer. Otherwise the cell has the names in the answer.
var groupTable = map[string][]string{
	"ops": {
		"D ! ! !",
		"D ! ! !",
		"D L L L",
		"D orders orders,secret .",
		"D shop,orders shop-all,orders,secret G",
		"D ! ! G",
		". shop,orders,shop-all,orders,secret shop-all,orders,secret .",
	},
	"ann": {
		"D ! ! !",
		"D D D D",
		"D D D D",
		"D orders orders .",
		"D shop,orders shop-all,orders G",
		"D ! D G",
		". shop,orders,shop-all,orders shop-all,orders .",
	},
	"bob":   {"D D D D", "D D D D", "D D D D", "D D D D", "D D D D", "D D D D", ". . . ."},
	"wrong": {"U U U U", "U U U U", "U U U U", "U U U U", "U U U U", "U U U U", "U U U U"},
}

func (s *site) resetGroups() (state string) {
	for _, g := range s.Engine.Groups() {
		require.NoError(s.t, s.Engine.DeleteGroup(g.Group))
	}
	for group, logs := range groupOffsets {
		for _, log := range logs {
			require.NoError(s.t, s.Engine.CommitOffsets(group, []*pb.GroupOffset{{Log: log}}))
		}
	}
	return fmt.Sprint(s.Engine.Groups())
}

var namesInAnswer = regexp.MustCompile(`audit|shop[\w-]*|orders|secret`)

func (s *site) groupCell(c *caller, p protocol, r request) string {
	before := s.resetGroups()
	answer, err := p.send(c, r).all()
	cell := strings.Join(namesInAnswer.FindAllString(answer, -1), ",")
	if fmt.Sprint(s.Engine.Groups()) != before {
		cell += "!"
	}
	if err != nil {
		letters := map[reason.Reason]string{reason.Denied: "D", reason.Unauthenticated: "U", reason.NoSuchLog: "L", reason.NoSuchGroup: "G"}
		cell += cmp.Or(letters[reason.Of(err)], err.Error())
		if !strings.Contains(r.message, "secret") {
			require.NotContains(s.t, err.Error(), "secret")
		}
	}
	return cmp.Or(cell, ".")
}

func TestGroupsNeedTheirOwnRightAndReadOnTheirLogs(t *testing.T) {
	s := start(t, groupACL)
	s.reset(existing...)
	for token, lines := range groupTable {
		c := s.dial(nil, cmp.Or(s.tokens[token], token))
		for _, p := range protocols {
			for i, o := range groupOperations {
				if !p.carries(o.request) {
					continue
				}
				var cells []string
				for _, group := range groupColumns {
					r := request{o.method, strings.Replace(o.message, "{group}", group, 1), strings.Replace(o.route, "{group}", group, 1), o.body}
					cells = append(cells, s.groupCell(c, p, r))
				}
				require.Equal(t, lines[i], strings.Join(cells, " "), "%s over %s: %+v", token, p.name, o.request)
			}
		}
	}
}
