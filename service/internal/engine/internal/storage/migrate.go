package storage

import (
	"errors"
	"io/fs"
	"path/filepath"

	"github.com/tidemark/tidemark/service/reason"
)

// This file brings a directory of the formats 1 to 4 to the format 5 or 6, at the start. No record moves.
//
//	format  lacks
//	1, 2    the journal, and all that 3 and 4 lack
//	3, 4    the owners of producers, fileless partitions, modern groups and transactions
//
// The server writes such data without a look at the format. So by the end of OpenJournal, the releases that
// would misread it must durably refuse the directory. The new format does that, but a full disk may have no
// room for it. Then server.json gets another name instead, which takes no room. The server runs and can trim,
// and each start tries the migration again. The directory always has exactly one of the two names.

// migratingFile is the name of server.json while the migration waits for space.
const migratingFile = "server-migrating.json"

// readIdentityFile returns the name and the content of server.json.
func (d *Dir) readIdentityFile() (name string, data []byte, err error) {
	data, err = d.Read(filepath.Join(d.Path, identityFile))
	if !errors.Is(err, fs.ErrNotExist) {
		return identityFile, data, err
	}
	data, otherErr := d.Read(filepath.Join(d.Path, migratingFile))
	if errors.Is(otherErr, fs.ErrNotExist) {
		return identityFile, nil, err
	}
	return migratingFile, data, otherErr
}

// migrate ends OpenJournal for an older format. If that format has a journal, it is open.
func (d *Dir) migrate(old Identity) error {
	if !old.HasJournal() {
		// A server without a journal locks only the meta log. A member that rejoins may have none.
		lock, err := d.disk.Files.Lock(filepath.Join(d.Meta().WALDir, "LOCK"))
		if err == nil {
			defer lock.Close()
		} else if !errors.Is(err, fs.ErrNotExist) {
			return d.orInUse(err)
		}
	}
	err := d.Space.Ballast.Lend(ForMaintenance, func() error {
		if d.journal == nil {
			if err := d.openJournal(false); err != nil {
				return err
			}
		}
		return d.SaveIdentity(old) // the commit point
	})
	if ReasonOf(err) == reason.NoSpace {
		return d.postponeMigration(old, err)
	}
	if err != nil {
		return err
	}
	d.Logger.Info("migrated the data directory; releases before 227d60c6 no longer open it", "from", old.Format, "to", d.Identity().Format)
	return d.renameIdentity(identityFile)
}

// postponeMigration lets the server run in its old format. If that has no journal, each log syncs for itself.
// The attempt may have left the new format in the file. Its journal then exists, and stays empty.
func (d *Dir) postponeMigration(old Identity, cause error) error {
	if !old.HasJournal() {
		err := d.Close()
		d.journal = nil
		if err != nil {
			return err
		}
	}
	if err := d.renameIdentity(migratingFile); err != nil {
		return err
	}
	d.Logger.Warn("the disk is too full to migrate the data directory, and no older release opens it now; the next start tries again", "error", cause)
	return nil
}

// renameIdentity gives server.json that name, durably.
func (d *Dir) renameIdentity(name string) error {
	if name == d.identityName {
		return nil
	}
	if err := d.disk.Files.Rename(filepath.Join(d.Path, d.identityName), filepath.Join(d.Path, name)); err != nil {
		return err
	}
	d.identityName = name
	return d.SyncDir(d.Path)
}
