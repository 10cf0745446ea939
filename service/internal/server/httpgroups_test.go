package server_test

import (
	"fmt"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/auth"
	"github.com/tidemark/tidemark/service/internal/server"
	"github.com/tidemark/tidemark/service/internal/servertest"
)

const commitOne = `{"offsets":[{"log":"default","offset":1}]}`

func TestGroupRoutes(t *testing.T) {
	r := start(t, server.Config{})
	is := func(want, line, body string) {
		t.Helper()
		require.Equal(t, want, r.curl(line, body))
	}
	r.put("a", "b", "c")
	r.curl("PUT /v1/logs/other", "")
	r.curl("POST /v1/logs/other/records", "x")
	is(`200 {"groups":[]}`, "GET /v1/groups", "")
	is(`200 {"offsets":[]}`, "GET /v1/groups/g/offsets", "")

	const offsets = `{"offsets":[{"log":"default","partition":0,"offset":1,"metadata":",\"partitions\":["},{"log":"other","partition":0,"offset":0,"metadata":""}]}`
	is("204 ", "POST /v1/groups/g/offsets", offsets)
	is("200 "+offsets, "GET /v1/groups/g/offsets", "")
	const g = `{"group":"g","state":"Empty","protocol_type":"","protocol":"","generation":0,"members":[],"partitions":[` +
		`{"log":"default","partition":0,"offset":1,"metadata":",\"partitions\":[","high_watermark":3,"member_id":"","lag":2},` +
		`{"log":"other","partition":0,"offset":0,"metadata":"","high_watermark":1,"member_id":"","lag":1}],"used_ms":T,"type":"classic","lag":3}`
	is("200 "+g, "GET /v1/groups/g", "")
	is("204 ", "POST /v1/groups/h/offsets", offsets)
	is(`200 {"groups":[`+g+","+strings.Replace(g, `"g"`, `"h"`, 1)+"]}", "GET /v1/groups", "")
	is(`200 {"groups":[`+g+"]}", "GET /v1/groups?prefix=g", "")

	require.Regexp(t, `^409 .*GROUP_IN_USE`, r.curl("DELETE /v1/groups/g?idle_ms=3600000", ""))
	is("204 ", "DELETE /v1/groups/g", "")
	require.Regexp(t, `^404 .*NO_SUCH_GROUP`, r.curl("GET /v1/groups/g", ""))
}

func TestGroupRoutesTakeAnyName(t *testing.T) {
	r := start(t, server.Config{})
	r.put("a")
	paths := map[string]string{"/v1/groups/%2E%2E{}": ".."}
	for _, name := range []string{"a/b", "a/offsets", "/a//../b/", "a b+c", "a.b", "50%?#", "Tromsø", "-"} {
		paths["/v1/groups/"+url.PathEscape(name)+"{}"] = name
	}
	for _, name := range []string{".", "..", "/", "a/b c"} {
		paths["/v1/groups/-{}?name="+url.QueryEscape(name)] = name
	}
	for path, name := range paths {
		group, offsets := strings.Replace(path, "{}", "", 1), strings.Replace(path, "{}", "/offsets", 1)
		require.Equal(t, "204 ", r.curl("POST "+offsets, commitOne), path)
		require.Contains(t, r.curl("GET "+offsets, ""), `"offset":1`, path)
		require.Contains(t, r.curl("GET "+group, ""), fmt.Sprintf(`200 {"group":%q`, name))
		require.Equal(t, "204 ", r.curl("DELETE "+group, ""), path)
	}
}

func TestBadGroupRequestsChangeNothing(t *testing.T) {
	r := start(t, server.Config{})
	r.put("a")
	const post, zero = "POST /v1/groups/g/offsets", `{"offsets":[{"log":"default","offset":0}]}`
	require.Equal(t, "204 ", r.curl(post, commitOne))
	before := r.curl("GET /v1/groups", "")
	for want, request := range map[string][]string{
		`400 .*the offsets: .*want {`:      {post, ""},
		`400 .*there are none`:             {post, "{}"},
		`400 .*item 1 has no offset`:       {post, `{"offsets":[{"log":"default","offset":0},{"log":"default"}]}`},
		`400 .*item 0 has no offset`:       {post, `{"offsets":[{"offset":null}]}`},
		`400 .*unknown field \\"group`:     {post, `{"group":"h","offsets":[{"offset":0}]}`},
		`400 .*invalid value.*-1`:          {post, `{"offsets":[{"offset":-1}]}`},
		`400 .*not the name of a group`:    {"POST /v1/groups/a%0Ab/offsets", zero},
		`400 .*item 0 has no log`:          {post, `{"offsets":[{"log":"","offset":0}]}`},
		`400 .*parameter name is empty`:    {"DELETE /v1/groups/-?name=", ""},
		`400 .*with the parameter name`:    {"DELETE /v1/groups/h?name=g", ""},
		`400 .*idle_ms is`:                 {"DELETE /v1/groups/g?idle_ms=1h", ""},
		`400 .*stale is`:                   {"GET /v1/groups?stale=yes", ""},
		`403 .*another origin`:             {post, zero, "Sec-Fetch-Site: cross-site"},
		`403 .*may not change anything`:    {"DELETE /v1/groups/g", "", "Origin: http://other.test"},
		`404 .*no log ghost`:               {post, `{"offsets":[{"log":"default","offset":0},{"log":"ghost","offset":0}]}`},
		`416 .*9007199254740993 is beyond`: {post, `{"offsets":[{"log":"default","offset":9007199254740993}]}`},
	} {
		require.Regexp(t, "^"+want, r.curl(request[0], request[1], request[2:]...))
	}
	require.Equal(t, before, r.curl("GET /v1/groups", ""))
}

func TestAFollowerSendsGroupRequestsOnOrListsItsCopy(t *testing.T) {
	t.Parallel()
	acl := filepath.Join(t.TempDir(), "acl.json")
	require.NoError(t, os.WriteFile(acl, []byte(`{"rules": [
		{"principals": ["anonymous"], "actions": ["read", "group"], "logs": ["default"], "groups": ["a*", "b"], "effect": "allow"},
		{"principals": ["anonymous"], "actions": ["group"], "groups": ["a-hidden"], "effect": "deny"}]}`), 0o600))
	members := servertest.StartCluster(t, 2, servertest.Options{Auth: auth.Config{ACLFile: acl}})
	leader := &rig{Server: members.Coordinator(), t: t}
	follower := &rig{Server: members.Others(leader.Server)[0], t: t}
	_, err := leader.Engine.CreateLog("secret", nil)
	require.NoError(t, err)
	require.NoError(t, leader.Engine.CommitOffsets("a-negative", []*pb.GroupOffset{{Log: "default", Negative: new(int64(-2))}}))
	for _, name := range []string{"a/b", "a-hidden", "b"} {
		require.NoError(t, leader.Engine.CommitOffsets(name, []*pb.GroupOffset{{Log: "default", Metadata: "m"}, {Log: "secret"}}))
	}
	for _, line := range []string{"GET /v1/groups", "GET /v1/groups/a%2Fb", "DELETE /v1/groups/a%2Fb", "GET /v1/groups/a%2Fb/offsets", "POST /v1/groups/a%2Fb/offsets"} {
		response := follower.request(line, commitOne)
		require.Equal(t, http.StatusTemporaryRedirect, response.StatusCode, line)
		require.Equal(t, leader.URL+strings.Fields(line)[1], response.Header.Get("Location"))
	}

	require.NoError(t, follower.Engine.Barrier(ctx))
	want := leader.curl("GET /v1/groups?prefix=a", "")
	require.Contains(t, want, `"a/b"`)
	require.NotRegexp(t, "secret|hidden", want)
	require.Equal(t, want, follower.curl("GET /v1/groups?prefix=a&stale=true", ""))

	joined := &pb.Membership{Generation: 3, Protocol: "range", Members: []*pb.MemberState{{Member: &pb.GroupMember{Id: "m1"}}}}
	require.NoError(t, leader.Engine.SetMembership("b", joined))
	require.NoError(t, follower.Engine.Barrier(ctx))
	require.Regexp(t, `"state":"Stable",.*"protocol":"range","generation":3,"members":\[{"id":"m1"`, follower.curl("GET /v1/groups?prefix=b&stale=true", ""))
}
