package peers

import (
	"fmt"
	"slices"
	"strings"

	"github.com/tidemark/tidemark/segment"
	"github.com/tidemark/tidemark/service/internal/gen/peerpb"
	"github.com/tidemark/tidemark/service/reason"
)

// Keys compares the keys of the members. Each member encrypts only its own disk, so a cluster runs
// with any keys. But each member may serve a backup, and one key file must restore all of them.
type Keys struct{ *Table }

func (t *Table) Keys() Keys { return Keys{t} }

// Own returns the ids of this server's keys.
func (t Keys) Own() *peerpb.KeyIds {
	own := new(peerpb.KeyIds)
	for _, id := range t.dir.Codec.KeyIDs() {
		own.Ids = append(own.Ids, uint32(id))
	}
	return own
}

// keyHolder is a member with the keys that it has told last.
type keyHolder struct {
	name string
	ids  []uint32
}

// holders also returns the keys that encrypt on some member, each once.
func (t Keys) holders() (all []keyHolder, inUse []uint32) {
	for _, p := range t.Members() {
		hello, _ := t.Heard(p.Id)
		keys := hello.GetKeys()
		if p.Id == t.Self().Id {
			keys = t.Own()
		}
		if keys == nil {
			continue
		}
		all = append(all, keyHolder{p.Name, keys.Ids})
		if n := len(keys.Ids); n > 0 && !slices.Contains(inUse, keys.Ids[n-1]) {
			inUse = append(inUse, keys.Ids[n-1])
		}
	}
	return all, inUse
}

// CheckNewcomer refuses an empty server that lacks the key with which this member encrypts. The keys of
// the others count only if it has none, since their hellos may be from before a rotation.
func (t Keys) CheckNewcomer(who *peerpb.Identify) error {
	_, inUse := t.holders()
	if own := t.Own().Ids; len(own) > 0 {
		inUse = own[len(own)-1:]
	}
	name, ids := who.Peer.GetName(), who.Keys.GetIds()
	switch {
	case len(inUse) == 0 || who.ClusterId != "":
	case len(ids) == 0:
		return reason.New(reason.Invalid, "the cluster encrypts its data, and %s has no keys: restart it with --keys and the key file of the members", name)
	case !slices.ContainsFunc(inUse, func(id uint32) bool { return slices.Contains(ids, id) }):
		return reason.New(reason.Invalid, "the cluster encrypts with the key %v, which %s lacks: restart it on an empty directory, with the key file of the members",
			segment.KeyID(inUse[0]), name)
	}
	return nil
}

// Warnings names the members that do not encrypt, or lack a key with which another one encrypts.
// The older keys may differ, since the members drop them one by one.
func (t Keys) Warnings() (warnings []string) {
	all, inUse := t.holders()
	names := func(match func(ids []uint32) bool) string {
		var found []string
		for _, h := range all {
			if match(h.ids) {
				found = append(found, h.name)
			}
		}
		return strings.Join(found, ", ")
	}
	if plain := names(func(ids []uint32) bool { return len(ids) == 0 }); plain != "" && len(inUse) > 0 {
		warnings = append(warnings, "records and backups are not encrypted on "+plain+", although other members encrypt: start all members with the same --keys")
	}
	for _, id := range inUse {
		if lacking := names(func(ids []uint32) bool { return len(ids) > 0 && !slices.Contains(ids, id) }); lacking != "" {
			using := names(func(ids []uint32) bool { return len(ids) > 0 && ids[len(ids)-1] == id })
			warnings = append(warnings, fmt.Sprintf("the key %v encrypts on %s, and is missing on %s: give all members one file with all their keys, and send SIGHUP",
				segment.KeyID(id), using, lacking))
		}
	}
	return warnings
}

// refresh puts reloaded keys into the hellos, and logs each new warning.
func (t Keys) refresh() {
	own, warnings := t.Own(), t.Warnings()
	t.mu.Lock()
	defer t.mu.Unlock()
	if !slices.Equal(own.Ids, t.mu.keys.Ids) {
		t.mu.keys = own
	}
	for _, warning := range warnings {
		if !slices.Contains(t.mu.keyWarnings, warning) {
			t.dir.Logger.Warn("the members have different keys", "detail", warning)
		}
	}
	t.mu.keyWarnings = warnings
}
