// Package backup keeps the backups of a server in an [archive.Store]. It never looks into their data,
// and so needs no key. The engine makes that data, and restores it.
//
// # Words
//
//	piece   one object. It has a cursor and data: see backup.proto
//	series  pieces with the numbers from 1 on. It begins with a full copy, and needs no other series
//	run     the pieces that bring a series up to date
//	point   the last piece of a run. A restore reads its series up to there
//
// # Objects
//
// A piece has the name backup-SERIES-NUMBER, with 6 and 10 decimal digits. Its content is:
//
//	"tidemark backup 1\n"
//	a BackupPiece with the cursor and the data
//	the XXH64 of all that, in 8 bytes, little-endian
//
// No object is ever replaced. So a crash leaves a shorter series, and of two writers only one stores
// each piece. Each cursor has the hash of the one before it, so a piece of another series does not fit.
//
// # Costs
//
// A cursor has up to about 55 bytes for each partition of the server. If a group has committed since the
// last run, or the server has restarted, a run also stores all settings and groups again. Pieces are read and stored one at a time.
package backup
