// Package engines has no code. Its module holds the benchmarks and tests that need other storage engines, so that users
// of an adapter do not depend on those. It is not published.
//
//	etcdraft, hashiraft, pebblewal, tidwall   an adapter beside the stores that it replaces
//	groups                                    many raft groups on streams, beside Pebble and bbolt
//	layers                                    wal/machine and wal/queue beside bbolt, Pebble and dque
//	otel                                      adapter/otel beside file_storage, and in a real collector
//	crashtest                                 Pebble and goleveldb in the crash test of waltest
//	oldage                                    thousands of short runs of each kind of log, and what they leave
//	operator                                  walctl's advice, obeyed and judged by the owner of each kind of log
package engines
