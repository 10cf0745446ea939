// Package archivefile names the files by which walctl recognizes an archive. Package wal/archive writes them.
package archivefile

// Files in the directory of an archive.
const (
	Head = "HEAD"  // the object that names the newest piece
	Lock = ".lock" // locked during a put
)
