// Package transfer takes the records of a log elsewhere. [Export] and [Recover] write them as a stream, and
// [Import] makes a new log of such a stream. [Backup] copies the files themselves. All four keep compressed and
// encrypted records as they are stored.
package transfer
