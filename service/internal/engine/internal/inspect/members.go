package inspect

import (
	"github.com/tidemark/tidemark/service/internal/engine/internal/catalog/rosters"
	"github.com/tidemark/tidemark/service/internal/engine/internal/storage"
	"github.com/tidemark/tidemark/wal"
)

// KnowsOtherMembers reports whether a directory belongs to a member whose cluster has had other members.
// It returns false if it cannot tell: CheckDirectory reports the cause.
func KnowsOtherMembers(path string, codec *wal.Codec) bool {
	d := &directory{Outside: storage.Inspect(nil, path, "", codec)}
	defer d.Close()
	id, err := d.ReadIdentity()
	switch {
	case err != nil || id.MemberID == 0:
		return false
	case id.MemberID != rosters.FounderID || id.Rejoining:
		return true
	}
	_, err = d.loadMeta()
	return err == nil && len(d.roster.GetMembers()) > 1
}
