// Package archivefile names the files by which wal.Open and walctl recognize an archive or a restored
// log. Package wal/archive writes them.
package archivefile

// Files in the directory of an archive.
const (
	Head = "HEAD"  // the object that names the newest piece
	Lock = ".lock" // locked during a put
)

// Files in the directory of a log.
const (
	Restoring = "RESTORING"  // exists while a restore runs, and after one that was interrupted
	Restored  = ".restored"  // says where a restored log came from
	GivingUp  = ".giving-up" // exists while walctl gives up records, until it has marked the log as restored
)
