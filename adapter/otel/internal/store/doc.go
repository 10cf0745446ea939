// Package store keeps keys and values in one log. Each change is a record, and an index says which
// records are live.
//
// # Items need no index entries
//
// A key that is a decimal number below 2^63, without leading zeros, is a numbered key. If its number
// is above all earlier ones, its record is an item. So the log has its items in the order of their keys.
// Every record has a stamp: the fields top and total below. A binary search over the stamps finds any item.
// The index only notes the runs of items that are not deleted. A queue's backlog is one run, whatever
// its size, and whatever gaps its keys have. Every other value has an entry with its LSN.
//
// # Format
//
// Numbers are unsigned varints. A string is its length and its bytes.
//
//	meta      "otel/1", a zero byte, the LSN of the newest snapshot, or 0
//	record    kind, top, total, replaced (a run), key (a string), value (the rest)
//	kind      1: an item; 2: another value; 3: a deletion; 4: a snapshot
//	top       the highest key of an item, plus one. It includes this record
//	total     the bytes in the keys and values of all items so far. It includes this record
//	replaced  the item that had this key, or zeros
//	run       two marks: where it begins, and where it ends
//	mark      a key, a total, an LSN
//
// The value of a snapshot is the index as it was before that record: the number of runs, the runs,
// and then a key, an LSN and a size for each entry.
//
// Open loads the snapshot and replays the later records. A snapshot only saves time. If it is damaged
// or truncated, Open replays the whole log.
//
// # Records that cannot be read
//
// A search passes a record that it cannot read, and fails only for the keys between the nearest readable stamps. Those items
// stay in the index. If the replay meets a bad sector, the index lacks the changes in it, and a named key may have an
// older value. The store then writes no snapshot, so that each Open tries these records again. See [Unreadable].
package store
