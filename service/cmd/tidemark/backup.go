package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"time"

	"github.com/tidemark/tidemark/internal/localpath"
	"github.com/tidemark/tidemark/service/client"
	"github.com/tidemark/tidemark/service/internal/backup"
	"github.com/tidemark/tidemark/service/internal/engine"
	"github.com/tidemark/tidemark/service/reason"
	"github.com/tidemark/tidemark/wal/archive"
)

const bucketHelp = "For s3://BUCKET/PREFIX, set AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY and AWS_REGION. " +
	"Add ?endpoint=URL for another server than Amazon's, or ?credentials=default for profiles and roles. " +
	"The command repeats a failed read for up to two minutes."

// openStore returns the store at a path or a URL. It sends no request, and makes no file.
func openStore(ctx context.Context, place string) (archive.Store, error) {
	switch {
	case place == "":
		return nil, errors.New("the place of the backup is empty, want a directory or s3://BUCKET/PREFIX")
	case strings.HasPrefix(strings.ToLower(place), "s3:/"):
		return openBucket(ctx, place)
	}
	if err := localpath.Check(place); err != nil {
		return nil, fmt.Errorf("want a directory or s3://BUCKET/PREFIX: %w", err)
	}
	return archive.Dir(place), nil
}

type backupCommand struct {
	Dest  string `arg:"" store:"" predictor:"dir" help:"A directory, or s3://BUCKET/PREFIX."`
	Every period `placeholder:"DURATION" help:"Go on, and begin a run at this interval, such as 10s. With 10,000 partitions, prefer 1m to 1s."`
	Keep  period `placeholder:"DURATION" help:"Delete what a restore to this long ago does not need, such as 7d. That takes a full copy at this interval. By default all stays."`
	Full  bool   `help:"Begin a new series with a full copy. The older ones stay."`

	TrustStore bool `help:"Read no piece back, and accept a store that cannot keep two backups apart. Then make sure that only one command runs: two would damage the series."`
	remote
}

func (*backupCommand) Help() string {
	return `The backup gets all logs, their settings, the producers, the offsets of the groups, and every record that was acknowledged before the run. The next run adds only what is new, in objects called pieces. A series is a full copy with the runs after it. If the server has --keys, the backup is encrypted; this command needs no key.

# Failures

A failed run leaves the earlier ones whole, and the next run reuses its pieces. With --every, only an error of the first run ends the command, or the expiry of temporary credentials. The exit codes are:

  - 1: The store does not list a new piece, or lets the command replace it. Or credentials from the environment have expired: start the command with new ones.
  - 2, INCOMPLETE: A partition is damaged, has no leader, is on a member that has failed, or is compacted faster than it is copied. The run has copied the others.
  - 2, otherwise: The store has lost or changed a piece. If that piece is of an earlier run, pass --full. With --every, the command notices a missing piece within an hour.
  - 4: A second command writes to the destination, which does no harm to the data. Or the newest series is of another cluster, or differs in being encrypted. If you want that change, pass --full once.

# Space

--keep deletes an old series once the new one is whole, or earlier if the destination is full. With --every, it deletes for half of each interval. It never deletes the series of another cluster.

A series keeps the records that the server has since trimmed, compacted or deleted. To erase such a record, run with --full, and delete the objects backup-SERIES-* of the older series.

A run copies a partition again from its start if a trim or retention has dropped records that the backup lacks. It also does so after "promote --force", and if tombstones have expired since the last run. So run more often than a log's --keep-tombstones.

A server that goes back to a copy of its directory reuses offsets. So after a restart, or on another member, a run looks for the last record that the backup has seen in each partition. If that record differs, or compaction has dropped it, the run copies the partition again.

# Buckets

` + bucketHelp + `

In a bucket with versioning, a delete frees nothing until a lifecycle rule expires the old version.

A run reads the newest piece. If that is in cold storage, such as Glacier, pass --full. If --keep cannot tell the cluster of a cold series, a warning names the objects to delete.`
}

func (c *backupCommand) Run(t *tool) error {
	store, err := openStore(t.ctx, c.Dest)
	if err != nil {
		return err
	}
	var ofStore error // call would give advice for the server
	err = c.call(func(server *client.Client) error {
		w := &backup.Writer{
			Store: store, Read: server.ReadBackup, Warn: t.warn,
			Full: c.Full, Keep: time.Duration(c.Keep), PruneFor: time.Duration(c.Every) / 2, Trust: c.TrustStore,
		}
		tick := time.Tick(time.Duration(c.Every))
		incomplete, err := c.runOnce(t, w)
		if reason.Of(err) == reason.Corrupt || isOfBucket(err) {
			ofStore, err = err, nil
		}
		if err != nil || ofStore != nil {
			return err
		}
		for c.Every > 0 {
			select {
			case <-tick:
			case <-t.ctx.Done():
				return nil
			}
			_, err := c.runOnce(t, w)
			if hasExpired(err) { // the credentials of a role may just have been renewed
				_, err = c.runOnce(t, w)
			}
			if hasExpired(err) {
				return advise(err, "The credentials of the bucket have expired. Start the command with new ones, or use a role with ?credentials=default.")
			}
			if err != nil && t.ctx.Err() == nil {
				t.warn(fmt.Sprint("the run has failed, and the next one tries again: ", err))
			}
		}
		if incomplete {
			return exit(exitDamaged)
		}
		return nil
	})
	return cmp.Or(ofStore, err)
}

// isOfBucket reports whether err comes from the SDK for S3.
func isOfBucket(err error) bool { return errors.As(err, new(interface{ Service() string })) }

// hasExpired reports whether a bucket has refused temporary credentials.
func hasExpired(err error) bool {
	var answer interface{ ErrorCode() string }
	if !errors.As(err, &answer) {
		return false
	}
	code := answer.ErrorCode()
	isUnknown := code == "InvalidToken" || code == "InvalidTokenId" || code == "InvalidAccessKeyId" // a server may forget expired ones
	return code == "ExpiredToken" || code == "TokenRefreshRequired" || isUnknown && os.Getenv("AWS_SESSION_TOKEN") != ""
}

func (c *backupCommand) runOnce(t *tool, w *backup.Writer) (incomplete bool, err error) {
	bar := t.progress("backup", -1)
	w.Progress = func(size int) { bar.Add(size) }
	r, err := w.Run(t.ctx)
	if bar.Finish(); err != nil {
		return false, err
	}
	stored := fmt.Sprintf("Added %v to series %d.", size(r.Bytes), r.Series)
	if r.Full {
		stored = fmt.Sprintf("Began series %d with a full copy of %v.", r.Series, size(r.Bytes))
	}
	has := "The backup has all records"
	if r.Incomplete {
		has = "The backup is INCOMPLETE. Of the other partitions, it has all records"
	} else if r.Warned {
		has = "The server may have lost records: see the warnings. Of the other partitions, the backup has all records"
	}
	asOf := formatTime(r.AsOf.UnixMilli())
	if r.Pieces == 0 {
		t.put(r, "Nothing is new since the run of %s. %s.", asOf, has)
	} else {
		t.put(r, "%s %s that were acknowledged before %s.", stored, has, asOf)
	}
	t.out.Flush() // the backup also goes on if nobody reads this
	return r.Incomplete, nil
}

type restoreCommand struct {
	Src         string  `arg:"" store:"" predictor:"dir" help:"The backup: a directory, or s3://BUCKET/PREFIX."`
	Data        string  `required:"" placeholder:"DIR" predictor:"dir" help:"The new data directory. It must be empty, or missing."`
	At          *moment `placeholder:"TIME" help:"Leave out the records that were appended later. The time that backup has printed restores that run. The default is the last run."`
	NoRetention bool    `help:"Turn off retention by age in all logs, so that the server keeps the old records."`
	NoSizeLimit bool    `help:"Turn off retention by size in all logs."`
	keysFlag
}

func (*restoreCommand) Help() string {
	return `Records and groups keep their offsets. The server and its logs get new ids, so readers can tell them from the lost ones. An encrypted backup needs --keys. With --keys, the new directory is encrypted with the last key.

It takes the newest series, or the one for the time of --at, and checks all of it. It prints the time that it has reached. A run that finds nothing new stores nothing, and has the time of the run before it. If a log was deleted and created again between the two runs around --at, it takes the older log.

The time that backup has printed restores all that this run has copied, also the records that arrived during it. For any other time, groups and transactions are those of the last run that has ended before --at. The command aborts later transactions, since a pipeline would repeat them. If one was committed before --at, it names the partitions, and the exit code is 3.

After an error the directory is empty, and after a crash the server refuses it. If the backup lacks records of a partition, the command restores the rest, and the exit code is 3. If root restores into the directory of another user, that user gets the files.

A backup keeps records that compaction has since dropped, and retention by size would count them. So the command shrinks each compacted log that has a --retention-size, as far as the old server had. If a partition still has more than half of its limit, the command compacts all that the settings allow. With --no-size-limit it compacts nothing.

` + bucketHelp + " Thaw a series in cold storage first."
}

// maxListed is the most partitions that the text names. --json has all.
const maxListed = 20

func (c *restoreCommand) Run(t *tool) error {
	store, err := openStore(t.ctx, c.Src)
	if err != nil {
		return err
	}
	bar := t.progress("restore", -1)
	o := engine.RestoreOptions{Dir: c.Data, NoRetention: c.NoRetention, NoSizeLimit: c.NoSizeLimit, Progress: func(size int) { bar.Add(size) }}
	if c.At != nil {
		o.At = c.At.time
	}
	if ahead := time.Until(o.At).Round(time.Second); ahead > 0 {
		t.warn(fmt.Sprintf("%s is %v in the future, so the restore leaves nothing out", o.At.Format(time.RFC3339), ahead))
	}
	var r engine.Restored
	if o.Codec, err = loadKeys(c.Keys); err == nil {
		if r, err = engine.Restore(t.ctx, store, o); err != nil {
			err = explainKeys(fmt.Errorf("restore from %s: %w", c.Src, err))
		}
	}
	if bar.Finish(); err != nil {
		return err
	}
	if err := t.put(r, "%s", c.describe(t, r)); err != nil || len(r.Short) == 0 {
		return err
	}
	return exit(exitDoubtful)
}

func (c *restoreCommand) describe(t *tool, r engine.Restored) string {
	text := fmt.Sprintf("Restored series %d into %s: %s with %s, and %s.\n",
		r.Series, c.Data, count(uint64(r.Logs), "log"), count(r.Offsets, "offset"), count(uint64(r.Groups), "group"))
	has := "It has"
	if len(r.Short) > 0 {
		has = "Except in the partitions below, it has"
	}
	text += fmt.Sprintf("%s the records that were acknowledged before %s.\n", has, formatTime(r.AsOf.UnixMilli()))
	if c.At != nil && c.At.time.UnixMilli() > r.AsOf.UnixMilli() {
		text += fmt.Sprintf("That is %v before the time of --at. Up to then, the backup has no later point of this server.\n",
			c.At.time.Sub(r.AsOf).Round(time.Millisecond))
	}
	if !r.Until.IsZero() {
		text += fmt.Sprintf("A run began at that time, and has also copied later records, up to %s. To leave them out, use --at %s.\n",
			formatTime(r.Until.UnixMilli()), formatTime(r.AsOf.UnixMilli()-1))
	}
	if r.Aborted > 0 {
		text += fmt.Sprintf("It has aborted %s that had no outcome in the backup's run of %s.\n",
			count(uint64(r.Aborted), "transaction"), formatTime(r.TransactionsAsOf.UnixMilli()))
	}
	if len(r.Short) > 0 {
		text += fmt.Sprintf("\nIn %s, records may be MISSING:\n", count(uint64(len(r.Short)), "partition"))
	}
	for _, s := range r.Short[:min(len(r.Short), maxListed)] {
		text += fmt.Sprintf("  Log %v ends before offset %d: %s.\n", partitionName{s.Log, s.Partition}, s.Next, s.Why)
	}
	if more := len(r.Short) - maxListed; more > 0 {
		text += fmt.Sprintf("  And %d more. With --json, a restore lists all.\n", more)
	}
	if !r.Older.IsZero() {
		text += fmt.Sprintf("An older series may have more of these records. To restore it, use --at %s.\n", formatTime(r.Older.UnixMilli()))
	}
	if n := len(r.Expired); n > 0 {
		text += fmt.Sprintf("\nThe server will DROP records of %s at once, since they are older than the retention: %s.\n"+
			"To keep them, restore with --no-retention.\n", count(uint64(n), "log"), strings.Join(r.Expired[:min(n, maxListed)], ", "))
	}
	if n := len(r.Oversized); n > 0 {
		text += fmt.Sprintf("\nThe server will DROP the oldest records of %s at once, to keep the retention size: %s.\n"+
			"To keep them, restore with --no-size-limit.\n", count(uint64(n), "log"), strings.Join(r.Oversized[:min(n, maxListed)], ", "))
	}
	if r.OwnedByRoot {
		text += "\nThe files belong to root. If the server runs as another user, first run: chown -R USER: " + quote(c.Data) + "\n"
	}
	start := t.program + " serve --data " + quote(c.Data)
	if c.Keys != "" {
		start += " --keys " + quote(c.Keys)
	}
	return text + "\nStart the server with this command, and its flags for access: a backup has no tokens and no ACL.\nTo found a cluster, add --bootstrap and the flags of a member.\n  " + start
}
