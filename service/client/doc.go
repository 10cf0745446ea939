// Package client is the Go client of a Tidemark server or cluster. It speaks gRPC over HTTP/2, with
// or without TLS. A [Client] and its [Log] values are safe for concurrent use.
//
// # Calls
//
// [New] returns a client, and [Client.Log] names a log. If that has several partitions, [Log.Info] lists them,
// and [Log.Partition] names one.
//
//   - [Log.Append] waits until the records are durable. [Log.AppendAsync] does not: call [Log.Flush] later.
//   - [Log.AppendAt] appends only at a given offset.
//   - [Log.Read] returns a page of records. [Log.Tail] follows the log, and resumes after a broken connection.
//   - [Client.CommitOffsets] and [Client.FetchOffsets] save and load the place of a consumer group.
//   - [Client.Rebalance], [Client.ListMoves] and [Client.CancelMoves] move partitions between members.
//
// [Options] has TLS and the token.
//
// # Batches
//
// All appends of one Client to one partition share one stream. The client sends a lone append at
// once. Appends that queue up meanwhile go out as one batch, with up to five batches in flight.
// If the server refuses one caller's record, the other appends of that batch still succeed.
//
// Goroutines often append again as soon as Append returns. So after a commit of 1 ms or more, the
// next batch waits for the goroutines of the previous one. It waits at most a quarter of the time
// of that commit, and never more than 2 ms. If the goroutines do not come back, the client rarely
// waits again.
//
// # Order
//
// Each append is atomic, and its records get consecutive offsets. If Append or AppendAsync returns
// before another append to the same partition starts, its records come first. This holds for one
// Client, across retries, server restarts and changes of the leader.
//
// A failed append does not stop the later ones. If an append must depend on the one before, use
// [Log.AppendAt], or wait for the earlier result.
//
// # Ownership
//
// The client encodes the records of an append before the call returns, and never changes them. So
// the caller may then reuse the records and their slices. Records from Read and Tail belong to the
// caller.
//
// # Errors
//
// An error of the server is a [*reason.Error]; test it with [reason.Of]. The client makes such
// errors too, for example Invalid, TooLarge and UnknownOutcome. Other errors have no reason.
// They wrap [ErrUnreachable], [ErrClosed] or the error of the context.
//
// If an append fails with [reason.UnknownOutcome], its records may be in the log, once. After any
// other error they are not in the log, and never will be.
//
// # Retries
//
// The client numbers its batches, and the server remembers the last five numbers of each producer.
// After a broken connection the client sends the unanswered batches again, and the server stores
// each of them once. The client gives up after [Options.RetryFor] without progress.
//
// If the server refuses a repeated batch, its first copy may still arrive. So the appends in flight
// then fail with UnknownOutcome. The client goes on with a higher epoch, a number that it sends
// with each batch. Once the server has stored a batch of that epoch, it refuses the late copies. So
// a failed append never appears in the log after a later one that has succeeded.
//
// The server forgets a producer after seven days, or when the log is deleted. It also keeps at most
// 100,000 producers a partition. The client then starts its numbers again. If that happens between
// two tries of the first batch of an epoch, the server stores the batch a second time.
//
// # Clusters
//
// Give [New] the addresses of several members. A member that does not lead a partition names the
// leader. The client goes there, and remembers the address. It never follows a redirect from https
// to http. If a member is dead, is stopping or knows no leader, the client tries the next one.
//
// All members may advertise one TCP balancer. The client then opens new connections until one reaches
// the leader, and keeps one for each leader. Running calls stay on their connections.
//
// A member may also fall silent, because it is paused or the network drops its packets. If a call
// waits and the member sends nothing for 200 ms, the client asks it for a sign of life. Without an
// answer in 1 s, the client closes its connections to that member. A slow member keeps its calls.
//
// Each member that has a partition serves its reads, and the others name such a member. A read sees
// every append that had succeeded before it, so it needs a majority. [Log.Stale] does without both.
// [Options.Pinned] keeps a client at one member.
package client
