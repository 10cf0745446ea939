// Package judge decides whether a log has kept its promises to a real process with concurrent writers.
// Its user is fuzz/kill.
//
// # Operations
//
// An [Op] is one call of the log. To add a [Kind], make its call in op.go, give its effect in
// state.go, and let a workload choose it.
//
// # The report
//
// A process reports each call into a pipe, before the call and after it. Data in a pipe outlives its
// writer, so the [Report] is complete up to the end of the process.
//
// # The model
//
// A [Model] reads the report. It knows which calls had returned, and which were running when the
// process ended. When the log is opened again,
//
//   - each acknowledged record is there, at its LSN, byte for byte,
//   - every other record is one that the process tried to append, and is there once,
//   - an append that returned before another one was called comes before it,
//   - a batch is there as a whole, or not at all,
//   - no record is there that the log refused, or that a truncation dropped,
//   - a truncation that was running has happened, or has not, and
//   - FirstLSN and Meta belong to the same moment.
//
// A [Sequence] judges a reader that runs beside the writer.
package judge
