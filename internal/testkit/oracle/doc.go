// Package oracle has the operations of a log, and the judge of what may be left after them. The tests that
// use it, the rigs, choose the operations and make the trouble: crashes, failed calls and full disks.
//
//   - An [Op] is an operation. It changes a [View], the contents of a log.
//   - A [Driver] performs operations on an open log, checks the answers, and notes them in a history.
//   - A [History] has the view after each operation, and knows which of them the log has promised to keep.
//   - Its [Bounds] are the views that a crash at one moment may leave.
//   - [CheckImage] and the more thorough [Checker] open the disks that a crash leaves.
//
// A [Queue] is the judge for package queue.
//
// # A new operation
//
// Add its kind to the table in kinds.go. The crash scripts, the failed calls, the fuzz targets and the model
// each go through [Kinds]. So does [CheckRefuses], for logs that have failed, are closed, or are read-only.
package oracle
