// Package crashtest runs Pebble and goleveldb, with their own logs, in the crash test of waltest. It
// shows that the test suits engines that were not written for it.
//
//	go test -C bench/engines ./crashtest -v -scale test
//
// Under waltest.Ext4 neither engine loses an acknowledged write, also if it goes on writing after a
// power loss. With their syncs off both lose writes, and the report names the unsynced log. The
// tests only cut the power: they fail no calls, and do not fill the disk.
//
// # Other failures
//
// Pebble 2.1.7 has shown none under Ext4. goleveldb, at its commit 126854af of July 2022, has these:
//
//   - If the process ends during the first Open, after the manifest is created and before CURRENT
//     is, the database does not open again. No write was acknowledged by then.
//   - Under waltest.Strict it loses acknowledged writes, since it does not sync the name of a new
//     log. Its manifest may also list a table that has lost its name, and then it does not open.
//
// The release 1.0.0 of goleveldb fails these tests. Its Open points CURRENT at a new manifest that
// it has not synced. After a power loss, a database with acknowledged writes then does not open.
// The later commit has that sync.
package crashtest
