package archive

import (
	"context"
	"maps"
)

// deleteOrphans deletes the chunks that no piece names, and that no piece ever will. The caller has the
// lock pruning. The order matters:
//
//  1. It lists the chunks. So a snapshot that begins later has none among them.
//  2. It leaves out the snapshot that runs. All others of this writer have ended.
//  3. It writes HEAD. So no late commit, and no commit of another writer, can succeed any more.
//  4. It reads which snapshots that HEAD leads to.
func (a *Archiver) deleteOrphans(ctx context.Context, store timed) error {
	unknown := map[string][]string{} // by their prefix
	for name, err := range store.names(ctx, snapshotPrefix, "") {
		if err != nil {
			return err
		}
		if m := chunkForm.FindStringSubmatch(name); m != nil && !a.retention.named[m[1]] {
			unknown[m[1]] = append(unknown[m[1]], name)
		}
	}
	if s := a.storing.Load(); s != nil {
		delete(unknown, s.prefix())
	}
	if len(unknown) == 0 {
		return nil
	}
	var c catalog
	err := a.asOwner(ctx, func(ctx context.Context) error {
		err := a.writer.write(ctx, a.writer.head)
		c = a.writer.catalog
		return err
	})
	if err == nil {
		err = a.retention.findNamed(ctx, c)
	}
	if err != nil {
		return err
	}
	var orphans []string
	for prefix, names := range unknown {
		if !a.retention.named[prefix] {
			orphans = append(orphans, names...)
		}
	}
	return each(ctx, uint64(len(orphans)), deletesAtOnce, func(ctx context.Context, i uint64) error { return store.Delete(ctx, orphans[i]) })
}

// findNamed brings named up to date. It reads only the pieces that are new since its last call.
func (r *retention) findNamed(ctx context.Context, c catalog) error {
	err := c.spans(ctx, max(c.head.Floor, r.namedUpTo+1), func(from, p piece) (err error) {
		for p.Snapshot.LSN != 0 {
			r.named[p.Snapshot.prefix()] = true
			if p.Snapshot.Earlier < from.N { // an earlier span has the earlier ones
				break
			}
			p, err = c.piece(ctx, p.Snapshot.Earlier)
			if err != nil {
				return err
			}
		}
		return nil
	})
	if err != nil {
		return err
	}
	r.namedUpTo = c.head.Last
	expired := snapshot{At: c.head.SnapshotFloor}.prefix()
	maps.DeleteFunc(r.named, func(prefix string, _ bool) bool { return prefix < expired })
	return nil
}
