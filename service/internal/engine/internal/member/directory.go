package member

import (
	"cmp"

	"github.com/tidemark/tidemark/service/internal/engine/internal/catalog"
	"github.com/tidemark/tidemark/service/internal/engine/internal/catalog/rosters"
	"github.com/tidemark/tidemark/service/internal/engine/internal/logset"
	"github.com/tidemark/tidemark/service/internal/engine/internal/peers"
	"github.com/tidemark/tidemark/service/internal/engine/internal/single"
	"github.com/tidemark/tidemark/service/internal/engine/internal/storage"
	"github.com/tidemark/tidemark/service/reason"
	"github.com/tidemark/tidemark/wal"
)

// prepareDirectory reads server.json. In the directory of a single server, it founds a cluster if o.Bootstrap is set.
// Otherwise that server must be empty, and waits to be added. Only then dirLock is not nil: it is the
// open meta log, which keeps other processes out of the directory.
func prepareDirectory(dir *storage.Dir, o peers.Options) (dirLock *wal.Log, err error) {
	id, err := dir.ReadIdentity()
	if err == nil && id.MemberID != 0 {
		if err := dir.CheckGuards(o.OwnAccess()); err != nil {
			return nil, err
		}
		return nil, resumeMember(dir)
	}

	server, err := single.Open(&logset.Set{Dir: dir, Catalog: catalog.New(0)})
	if err != nil {
		return nil, err
	}
	if o.Bootstrap {
		err = checkRoomToFound(dir, server)
	}
	if err == nil {
		err = server.Release(o.Bootstrap)
	}
	switch {
	case err != nil:
	case o.Bootstrap:
		err = foundCluster(dir)
	case server.MetaLog.LastLSN() > 0:
		err = storage.NotEmpty(dir.Path)
	default:
		return server.MetaLog, nil
	}
	closeErr := server.Close()
	return nil, cmp.Or(err, closeErr)
}

func resumeMember(dir *storage.Dir) error {
	if err := dir.CheckNotDamaged(); err != nil {
		return dir.AdviseMember(err)
	}
	if err := dir.CheckName(); err != nil {
		return err
	}
	return dir.AdviseMember(dir.OpenJournal())
}

// checkRoomToFound refuses a disk on which the member could not open its replicas. There is no way back after foundCluster.
func checkRoomToFound(dir *storage.Dir, server *single.Server) error {
	withFiles, fileless := server.CountPartitions()
	if err := dir.Space.MayCreate(withFiles, fileless); err != nil {
		return reason.New(reason.NoSpace, "%s has too little room to found a cluster with %d partitions, and stays that of a single server: "+
			"start it without --bootstrap and --peer-listen, and trim or delete a log", dir.Path, withFiles+fileless)
	}
	return nil
}

func foundCluster(dir *storage.Dir) error {
	id := *dir.Identity()
	id.ClusterID = id.ServerID
	id.MemberID = rosters.FounderID
	return dir.SaveIdentity(id) // the commit point; each log is adopted when it is opened
}
