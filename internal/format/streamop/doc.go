// Package streamop is format 1 of package wal/streams: the records and the meta that a set of
// streams keeps in its log. A position is an LSN of that log. An LSN is the number of a record in
// a stream. Numbers are unsigned varints, as in encoding/binary.
//
// # 1. Ops
//
// Each record of the log is one op: a byte with the kind, the numbers of that kind, and a body that
// takes the rest. Bit 7 of the first byte says that the record of an append is in one batch with
// the record before it in its stream. Bits 5 and 6 of an append or a move say that the body is
// compressed: they are the codec 1 or 2 of package segment, and its section 10 has the form. The size
// of a body or record is always that of the stored bytes.
//
//	kind         numbers                     body
//	 1 append    stream, LSN                 the record
//	 2 move      stream, LSN, old position   the record
//	 3 meta      stream                      the meta
//	 4 front     stream, first LSN
//	 5 back      stream, next LSN
//	 6 reset     stream, next LSN
//	 7 delete    stream
//	 8 describe  stream, first LSN, next LSN number of backs and resets so far, size of the name,
//	                                         name, meta
//	 9 places    stream, LSN                 for this LSN and the following ones: the position, as
//	                                         a signed varint relative to the one before or to 0;
//	                                         twice the record's size, plus its bit 7
//	10 recap     first position, position    the ops from the first position on: see 2
//	             of the recap before or 0
//	11 pad                                   zeros
//	12 lost
//
// A stream is a number from 1 that no other stream of the set ever has. A describe of an unknown
// stream creates it. Its records then have no positions, until places supply them. A describe of a
// known stream does nothing, and places change no known position. A move counts only if the record
// is still at the old position. All other ops of an unknown stream do nothing.
//
// # 2. Recaps
//
// A recap repeats ops. Each has its kind and numbers, the size of its body, and the body. Appends,
// moves, recaps and pads have no body there. So replay needs only the recaps, and each op has a
// second copy. A pad precedes each recap, so that one damaged page cannot take both copies. A lost
// op stands for one that could not be read.
//
// # 3. The root
//
// The meta of the log is "tmstream", the version 1, and four numbers:
//
//	start    replay begins at this position, with no streams. Describes and places follow for all
//	         streams that existed there, unless a delete follows
//	recap    the position of the newest recap, or 0
//	covered  the first position that no recap repeats
//	next     no stream before covered has this number or a higher one
//
// A fifth number follows only if the set has given up damaged records that are still live. It is the
// lowest of their positions. Older releases ignore it.
package streamop
