// Package waltest tests a storage engine, with its log, against power loss and errors of the
// file system. [Run] is the whole crash test. It uses a [Disk], a file system in memory that loses
// power, ends the process, fails calls and fills up. You can also drive a Disk yourself, as its
// examples show.
//
// # How to test an engine
//
// The engine calls the file system through the interface [files.FS]. In production that is
// [files.OS], and in a test a Disk. The log gets [Disk.FS] as its wal.Options.FS. A [Test] says how
// to open the engine, write to it and check it:
//
//	waltest.Run(t, waltest.Test[*counter]{
//		Open: func(d *waltest.Disk) (*counter, error) { return openCounter(d, d.FS()) },
//		Work: func(c *counter, w *waltest.Writes) error {
//			return w.Do(func(int) error { return c.add(1) })
//		},
//		Check: func(c *counter, h waltest.History) error { return h.CheckCount(c.sum) },
//	})
//
// Give the log small segments with wal.Options.SegmentSize. The log allocates the space of a
// segment when it makes the file, and each image copies what is not durable yet.
//
// # What Run tries
//
// Run records one process: Open, Work and Close. It then cuts the power before each call that
// changed the disk, and after the last. An image is one disk that the cut may leave. Run opens and
// checks the engine on these images:
//
//   - the image that loses nothing, and the one that loses all unsynced changes
//   - for each unsynced file and each unsynced name, the image that loses only that
//   - for each file that has grown, up to three images in which it ends within its last write
//   - Test.Images random ones, with torn writes and garbage
//
// For one image of each cut, Run also cuts the power at each call of the Open that recovers it.
//
// Each trouble of a Test takes a new run of the work for each call. A second process then opens the
// engine on a healthy disk. Run cuts the power three times in each process after the trouble: after
// the next acknowledgement, at a random call, and at the end. These cuts, and those during recovery,
// get a quarter of the random images.
//
// # A machine whose snapshot shares memory
//
// If the engine uses package machine, Run first looks for a Snapshot that shares memory with the
// state. It repeats the work for the first call of a machine, and for up to 32 others, or Test.Sample
// if that is less. Before that call it takes an extra snapshot, but writes it only when a machine next
// saves or closes, or when the whole engine waits. Check then gets that snapshot alone, and a history
// without the later writes. Run blames Snapshot only if Check fails, and passes a snapshot of the same
// state that was written at once. The test ends with that failure.
//
// The flush of a machine's Store runs late in the same way. Check gets the files that it leaves.
//
// If the function of a save sleeps or waits for Work, or if Apply polls for its end, Run ends the
// search and logs that. [Disk.SetSyncTime] has no effect on the work during the search.
//
// # How Run finds the cause
//
// Run gives a failed image its lost changes back, one by one, for as long as the error stays. Then
// it goes back to the first moment at which the remaining loss gives that error. The report names
// the acknowledgement or the call just before that moment, the loss, and the missing sync. Two bugs
// with the same error and the same loss look like one, until you have fixed the first.
//
// Run reports a panic or a hang of Open, Work, Check and Close. It cannot catch a panic on another
// goroutine. An answer that races with a sync in the background is found only if it wins that race.
// To make sure that it does, call [Disk.SetSyncTime] in Open, and Run in a bubble of testing/synctest.
//
// # What makes data durable
//
//	[files.File.Sync]   the bytes and the size of the file, but not its name
//	[Disk.SyncDir]      new, changed and removed names in the directory, but no content
//
// Nothing else does: not Close, not Rename, and not the Sync of another file. So it takes five
// steps to replace a file safely. Write a temporary file, sync it, rename it, sync the
// directory, and only then drop the data that the new file replaces. [files.Replace] takes the
// first four. A Test can choose the kinder rules of [Ext4] for names.
//
// # What a power loss leaves
//
//   - Sectors: each sector that changed since the last Sync of its file has its durable
//     content, or its content after any call since then. A sector without durable bytes may
//     also hold garbage.
//   - Sizes: each file has any size that it had since its last Sync. It may also end within a
//     write or an Allocate that made it grow, at the end of any sector. Bytes that were never
//     written are zeros.
//   - Names: of the changes in a directory since its last SyncDir, any subset is kept. A
//     rename is one change.
//   - Directories: their names are names too. A removed directory may come back, with what is
//     durable in it, until its parent is synced.
//   - Files renamed into another directory: they are in the old directory or in the new one. A
//     SyncDir of either makes the rename durable in both, as on ext4 and XFS.
//   - Open files and locks are gone.
//
// All of these are independent of each other. So a file may have its new size and its old
// content.
//
// A Sync that fails is as bad as on a real system. The bytes that it should have made durable
// can still be read, but no later Sync makes them durable. The engine must write them again.
//
// # What is not simulated
//
//   - sectors that are torn in themselves, disks that lie about a sync, and durable data that
//     rots
//   - renaming a directory into another one, which fails with errors.ErrUnsupported
//   - permissions, times, memory maps, and symbolic links
//   - directories whose sync failed: here the sync may be repeated
//
// # Reproducible runs
//
// The images of a state depend only on the calls before it and on the seed. But the log also
// works in the background, for example to make its next segment. So its calls come at another
// place among those of the engine in each run, and the ids of logs are random. For the same
// calls in each run, use a bubble of testing/synctest. For the same bytes, also replace
// crypto/rand.Reader. Run needs neither, since it saves the bytes of a failed image: see
// [Failure.Save].
package waltest
