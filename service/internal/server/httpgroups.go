package server

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strings"

	"google.golang.org/protobuf/encoding/protojson"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/auth"
	"github.com/tidemark/tidemark/service/internal/plain"
	"github.com/tidemark/tidemark/service/reason"
)

func (s *Server) mountGroups() {
	s.route("GET /v1/groups", (*exchange).listGroups, "prefix", "stale")
	s.route("GET /v1/groups/{group}", inGroup((*exchange).describeGroup), "name")
	s.route("DELETE /v1/groups/{group}", inGroup((*exchange).deleteGroup), "name", "idle_ms")
	s.route("GET /v1/groups/{group}/offsets", inGroup((*exchange).fetchOffsets), "name")
	s.route("POST /v1/groups/{group}/offsets", inGroup((*exchange).commitOffsets), "name")
}

// inGroup passes the name of the group to serve. The name may be in the query, because clients,
// proxies and the mux give ".", ".." and "/" a meaning in a path, even if they are escaped.
func inGroup(serve func(x *exchange, name string) error) func(*exchange) error {
	return func(x *exchange) error {
		name := x.r.PathValue("group")
		if !x.query.Has("name") {
			return serve(x, name)
		} else if name != "-" {
			return reason.New(reason.Invalid, `the path has the group %.60q; with the parameter name, want "-" there`, name)
		}
		return serve(x, x.query.Get("name"))
	}
}

func (x *exchange) listGroups() error {
	prefix, stale := x.query.Get("prefix"), x.flag("stale")
	if x.err != nil {
		return x.err
	}
	answer, err := x.api.ListGroups(x.r.Context(), &pb.ListGroupsRequest{Prefix: prefix})
	if stale && reason.Of(err) == reason.NotLeader {
		answer, err = x.savedGroups(prefix)
	}
	if err != nil {
		return err
	}
	text := []byte(`{"groups":[`)
	for _, g := range answer.Groups {
		text = append(appendGroup(text, g), ',')
	}
	x.write(http.StatusOK, append(bytes.TrimSuffix(text, []byte(",")), "]}"...))
	return nil
}

// savedGroups is ListGroups on a member that does not coordinate. It reads that member's copy of the
// meta log, which has the consumers of each group's last complete rebalance.
func (x *exchange) savedGroups(prefix string) (*pb.ListGroupsResponse, error) {
	if err := x.api.refresh(x.r.Context()); err != nil {
		return nil, err
	}
	answer := new(pb.ListGroupsResponse)
	for _, saved := range x.api.config.Engine.Groups() {
		if strings.HasPrefix(saved.Group, prefix) && x.api.config.Guard.Allow(x.call.principal, auth.Group, saved.Group) == nil {
			info := x.api.groups.DescribeSaved(saved)
			if err := x.api.showGroup(x.call, info); err != nil {
				return nil, err
			}
			answer.Groups = append(answer.Groups, info)
		}
	}
	x.api.addRemoteEnds(answer.Groups...)
	return answer, nil
}

// appendGroup appends the JSON of g, and takes its partitions. It adds a field "lag" to each
// partition with a commit and a known end, and their sum to the group.
func appendGroup(dst []byte, g *pb.GroupInfo) []byte {
	const list = `,"partitions":[` // no string has it, since JSON escapes the quotes there
	partitions := g.Partitions
	g.Partitions = nil
	head, rest, _ := bytes.Cut(plain.Marshal(g), []byte(list))
	dst = append(append(dst, head...), list...)
	sum, committed := uint64(0), false
	for _, p := range partitions {
		if dst = plain.Append(dst, p); p.Offset != nil && !p.GetEndUnknown() {
			lag := max(p.HighWatermark, *p.Offset) - *p.Offset
			dst, sum, committed = withLag(dst, lag), sum+lag, true
		}
		dst = append(dst, ',')
	}
	if dst = append(bytes.TrimSuffix(dst, []byte(",")), rest...); committed {
		return withLag(dst, sum)
	}
	return dst
}

// withLag adds a field to the object at the end of text.
func withLag(text []byte, lag uint64) []byte {
	return fmt.Appendf(text[:len(text)-1], `,"lag":%d}`, lag)
}

func (x *exchange) describeGroup(name string) error {
	g, err := x.api.DescribeGroup(x.r.Context(), &pb.DescribeGroupRequest{Group: name})
	if err == nil {
		x.write(http.StatusOK, appendGroup(nil, g))
	}
	return err
}

func (x *exchange) deleteGroup(name string) error {
	req := &pb.DeleteGroupRequest{Group: name, IdleMs: x.uint64("idle_ms")}
	if x.err != nil {
		return x.err
	}
	_, err := x.api.DeleteGroup(x.r.Context(), req)
	if err == nil {
		x.w.WriteHeader(http.StatusNoContent)
	}
	return err
}

func (x *exchange) fetchOffsets(name string) error {
	return x.reply(x.api.FetchOffsets(x.r.Context(), &pb.FetchOffsetsRequest{Group: name}))
}

func (x *exchange) commitOffsets(name string) error {
	if err := x.api.allowGroup(x.call, name); err != nil {
		return err
	}
	body, err := x.body()
	if err != nil {
		return err
	} else if err := x.call.bookDecoded(len(body), countJSON(body)); err != nil {
		return err
	}
	offsets, unplaced, err := parseOffsets(body)
	if err != nil {
		return reason.New(reason.Invalid, `the offsets: %.300v; want {"offsets": [{"log": "NAME", "partition": 0, "offset": 0}]}`, err)
	}
	for _, name := range unplaced {
		if log, _, err := x.api.partition(x.call, auth.Read, name, 0); err != nil {
			return err
		} else if log.Config.Partitions > 1 {
			return reason.New(reason.Invalid, `log %s has %d partitions: name one with the field "partition"`, name, log.Config.Partitions)
		}
	}
	if _, err = x.api.CommitOffsets(x.r.Context(), &pb.CommitOffsetsRequest{Group: name, Offsets: offsets}); err == nil {
		x.w.WriteHeader(http.StatusNoContent)
	}
	return err
}

// parseOffsets takes what fetchOffsets answers. It also returns the logs of the items without a partition.
// It refuses an item without a log or an offset, which would move the group in the default log, or back to 0.
func parseOffsets(body []byte) (offsets []*pb.GroupOffset, unplaced []string, err error) {
	body, err = plain.UTF8(body)
	if err != nil {
		return nil, nil, err
	}
	var given struct {
		Offsets []struct {
			Log               string
			Partition, Offset *json.Number
		}
	}
	list := new(pb.FetchOffsetsResponse)
	if err := cmp.Or(protojson.Unmarshal(body, list), json.Unmarshal(body, &given)); err != nil {
		return nil, nil, err
	} else if len(list.Offsets) == 0 {
		return nil, nil, errors.New("there are none")
	}
	for i, o := range given.Offsets {
		switch {
		case o.Offset == nil:
			return nil, nil, fmt.Errorf("item %d has no offset", i)
		case o.Log == "":
			return nil, nil, fmt.Errorf("item %d has no log", i)
		case o.Partition == nil:
			unplaced = append(unplaced, o.Log)
		}
	}
	return list.Offsets, unplaced, nil
}
