package waltest

// File is an open file of a [Disk]. Create, Open and OpenFile return a *File as a files.File, unless
// they open a directory. Its methods may be called concurrently.
//
// Deprecated: Use files.File in place of *File.
type File = file

// WriteSync is a write that makes its own bytes durable. The log makes no such call, so a [Fault]
// that matches only WriteSync never happens.
//
// Deprecated: Match [Write] and [Sync].
const WriteSync Op = "writesync"
