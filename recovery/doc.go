// Package recovery examines the directory of a log, plans what must be changed, and then, in a
// separate step, changes it. Opening, verifying and repairing a log share the examination.
//
// # The evidence
//
// A crash can damage only data that no sync has covered, at the end of the log. Any part of such
// data may have reached the disk. So the question is not whether data is damaged, but whether the
// damaged data was durable.
//
// The log answers that itself. A group is the records of one write, and each group has a header
// with a watermark: the offset up to which its file was synced when the group was written. Let X be
// the offset up to which all data of a segment is valid, and W the highest watermark in any valid
// header of the segment, also after X:
//
//	X < W    corruption: durable data is damaged. The recovery reports it with path, offset
//	         and LSN, and changes nothing.
//	X >= W   nothing says that what follows X was synced. The recovery ends the log after the
//	         last whole batch before X. If anything follows, that is a torn tail: what an
//	         interrupted write has left.
//
// A valid record after X does not prove that the data at X was durable, since the sectors of one
// write reach the disk in any order.
//
// A file that was cut short has lost its last watermarks. So the recovery must notice a short file
// by its size. The log gives a file its full size, and syncs that, before the file gets its name.
// If the file grows later, the log notes the new size in the file FRONT, which has a few facts about
// the whole log. It makes the file shorter only when something durable says where the segment ends:
// its last group, the next segment, or FRONT.
//
// To end the log at X, the recovery does not shorten the file. It begins the next segment with a
// note that says where this one ends. So the lost records never come back.
//
// The log recycles files: it uses the file of a dropped segment again for a new one. The old
// records in it are not valid there, since the checksums of each segment contain a random number,
// the salt. After each group the log writes zeros up to the end of the page. If there are only
// zeros from X to the end of its page, the recovery ignores the later pages of such a file: they
// have old data.
//
// A group begins in the page in which the one before it ends, in place of the zeros. If a crash
// loses the new content of that page, the zeros are there again. Then the recovery does not notice
// the interrupted write, and reports no lost records. None of them was durable.
//
// # What cannot be decided
//
// After a sync, no watermark covers the synced groups until the next header is written. If they are
// damaged before that, they look like an interrupted write. The recovery cuts them off.
//
// The report tells two kinds of torn tail apart. A tail is [TailTorn] if it certainly is an
// interrupted write: there are zeros at X in place of a header, and after them other data of that
// write. Here the recovery assumes that damage never turns a header into zeros. All other tails are
// [TailAmbiguous]. They are common, and no sign of damage: in simulated power losses, a quarter to a
// half of the torn tails were ambiguous, and none had lost a durable record.
//
// One flipped bit is decided all the same. If the first header or frame of an ambiguous tail verifies
// with one bit flipped back, [Settle] examines the log again with that bit right, up to four times.
// It writes the bits unless it then refuses the log. It looks at every header, and at the data of
// frames of up to 16 KiB. [FindRepairs] can look at more. The report lists the bits in Flipped. A read-only
// log repairs nothing, and shows those records once a writer has opened the log.
//
// A flipped bit can hide other damage, such as a lost segment. The recovery then refuses the log, and changes
// nothing. walctl verify calls that log ambiguous until walctl repair has flipped the bit back.
//
// A caller that knows the last durable LSN sets [Config.ExpectLSN]. The recovery then refuses a log
// that would end before it.
//
// The next header comes soon: with the next append, or as a mark, which is a group without records.
// The log writes a mark in Close, after a Sync, a truncation and a cut, and, unless the policy
// is SyncNone, after 100 ms without appends. It makes no sync for the marks after a Sync and after
// 100 ms: the next sync covers them, or the operating system writes them to the disk. On Linux that
// takes about 30 seconds.
//
// The recovery notices a missing or shortened file only if another file has a note of it. Appends do not wait
// for the sync of that note. So if the newest file is lost or cut after one of these crashes, only ExpectLSN detects it:
//
//   - A power loss within 100 ms after the log has begun its first segment since Open, or a segment
//     for a truncation. FRONT names such a segment before the first acknowledgement.
//   - A crash after a full segment or a Rotate, before the background has written and synced the seal
//     of the old segment. That seal names the new one.
//   - A power loss just after the newest file has grown. The log notes the size in FRONT before a
//     record in the new part counts as durable, but leaves that sync to the operating system. On a full
//     disk the note may come later, or be left out.
//
// # The table
//
// The columns up to "unproved" are the facts that are known of a segment. Exactly one row matches each
// combination of facts, and its action is what [Strict] does. [PointInTime] ends the log where Strict refuses.
// Without [Config.Full], the examination reads only as many of the newest segments as a crash can
// have damaged.
//
//	row role    file       X<W  torn sealed unproved action       reason
//	@A  any     short      -    -    -      -        refuse       the file was cut short
//	@B  any     absent     -    -    -      -        refuse       the file is missing
//	@C  any     headerless -    -    -      -        refuse       the file has no valid header
//	@D  last    sound      -    -    yes    -        refuse       the segment after it is missing
//	@E  last    sound      yes  -    no     -        refuse       synced data is damaged or missing
//	@F  last    sound      no   no   no     no       keep         all of it was synced
//	@G  last    sound      no   no   no     yes      rewrite      its end may not be synced
//	@H  last    sound      no   yes  no     no       cut          the last write was interrupted
//	@I  last    sound      no   yes  no     yes      rewrite, cut unsynced writes were interrupted
//	@J  earlier sound      yes  -    -      -        refuse       synced data is damaged or missing
//	@K  earlier sound      no   no   -      no       keep         all of it was synced
//	@L  earlier sound      no   no   -      yes      rewrite      its end may not be synced
//	@M  earlier sound      no   yes  -      -        rewrite, cut a crash lost unsynced data
//	@N  beyond  sound      yes  -    -      -        refuse       synced opening group is damaged
//	@O  beyond  sound      no   no   -      -        remove       it was never used
//	@P  beyond  sound      no   yes  -      -        remove       its first write was interrupted
//
// In the table "-" stands for yes and no. The columns mean:
//
//	role      "last" is the newest segment whose first group, the opening group, is valid.
//	          "earlier" is an older segment, and "beyond" a newer one
//	file      "short": smaller than its full size, although nothing durable allows that.
//	          "headerless": the header of the file itself, its first page, is damaged
//	X<W       see above. Also yes if FRONT says that the log begins with LSN 10, say, but
//	          the last record in the files is 7: durable records are missing
//	torn      the group at X is not whole, or other data follows X. In an earlier segment: X
//	          is before the end that the next segment notes
//	sealed    the segment has a seal: its last group, which the log writes after the next
//	          segment has begun. Its watermark covers all groups before it
//	unproved  nothing proves that the last records were synced. A mark, a seal or the next
//	          segment can prove that
//
// A read that fails with an I/O error is not in the table: see "Bad sectors" below.
//
// "refuse" changes nothing. "cut" ends the log in this segment. If that is an earlier segment, it
// becomes the last one, and the recovery removes the newer ones. The log syncs its segments in
// their order, so nothing in those was durable.
//
// "rewrite" writes and syncs all bytes that nothing proves durable. A process that died may have
// left them in the page cache alone. A sync is not enough: after a failed write to the disk the
// kernel calls such pages clean (Rebello et al., Can Applications Recover from fsync Failures?,
// USENIX ATC 2020). The kernel may also drop such a page between two reads of it, so [Settle]
// examines the log once more after the rewrite. If nothing is cut, the log then notes the watermark in
// FRONT, and leaves the next segment to the first append, or to Close.
//
// "remove" spares the segment that Close has left for the next Open: see [Plan.Ready].
//
// After a failed write on a full disk, the log writes zeros over what that write left. If the
// process dies before it has synced the zeros, they may be in the page cache alone, and the disk
// still has the failed write. So the recovery writes zeros after the last valid group too, and
// syncs them, unless the log was closed. The report does not mention these zeros. If the failed write
// began a segment, the log has removed that file. So the recovery also syncs the directory.
//
// A checkpoint is a copy that the log made of itself. FRONT says where it ends, and all of it was
// durable. So any damage to it is corruption, also at its end. The first recovery that may write
// makes an ordinary log of it: it begins a segment at the end. It removes the other segments only if
// they are empty. Records and newer metas are a [Surplus], whose files get the suffix ".quarantined".
//
// A recovery may be interrupted at any call. The next one then finds the same log.
//
// # What damage costs
//
// An open log returns a CorruptError for each record that it cannot read. All other records read, and
// TruncateFront passes the damage. The head of a segment is its two headers and its opening group.
//
//   - Damage within a segment costs the records in these bytes. A reader ends there with the error. A
//     Seek to the error's field Next takes the reader past them.
//   - Damage to both headers, to the opening group or to the whole file costs the records of that
//     segment. [FindRepairs] can often restore a head.
//   - If that segment is the first after an Open, or begins with a truncation, the damage costs the
//     segment before it too. Only the damaged head said where that one ends.
//
// Open refuses a log if it cannot tell which files and records the log has: a file is missing, FRONT is
// lost, or the newest segment has damage in synced data that the log needs. It also needs the heads on both
// sides of a gap in the ids of the segments. A crash or a truncation at the back may leave such a gap.
//
// A read-only log that follows a writer returns a CorruptError from Follow and Err about two seconds
// after it has come to damage. It needs a later group as evidence. If the damage is older than its Open,
// and no sync has covered it, that evidence is the writer's next record.
//
// # Dropped records
//
// TruncateFront leaves the dropped records of a segment in its file. It notes in FRONT where they end, and where the newest
// meta is. So without [Config.Full], the scan of the last segment begins at most 4 KiB before the first live record.
// It needs a header after that place, which Close and each later append write. Otherwise it begins at the start.
//
// Except in mode [Paranoid], a scan passes damage that costs only dropped records, and lists it in Report.Harmless.
// The damage still counts in these cases:
//
//   - It is in the head of a segment, or in the meta that is in force. That meta may lie among dropped records.
//   - It may hide a newer meta, and FRONT does not rule that out. FRONT does after a Close, in a checkpoint, and for the
//     bytes that its skip knows: see section 11 of package segment.
//   - It hides the header of the last group. That is possible only after a crash.
//   - The log's archive may lack these bytes: see [Config.Unarchived].
//
// # Passing damage
//
// With [Config.PassDamage], a log that Strict refuses is examined again. A scan then goes on after damage
// below W, or in a short file, at the next header or frame that verifies. Other damage is a torn tail, as
// before. The recovery repairs nothing. If the last segment is damaged, it begins a new one, which notes the
// end and the meta. The damaged segment is then an older one like any other.
//
// A damaged head is rebuilt in memory, also when a read finds it. The segment begins where a scan of the
// one before it ends, with the meta of that one. So damage costs less than the section above says:
//
//	damage                 cost
//	groups, opening group  the records and metas in these bytes
//	both headers           nothing if the salt is left in one of them, in the next opening or in the
//	                       seal before; otherwise the records of the segment
//	short or missing file  the records in the missing bytes
//
// If the end of the last segment is lost, the log goes on after the highest LSN that a header, a record or
// FRONT names, and the report has EndUnknown. A short or headerless file that nothing proves used is renamed.
// If a head is lost, damage above W in the segment before it counts as a torn tail, which costs whole batches.
//
// The recovery still refuses the log if:
//
//   - FRONT is missing, or both its slots are damaged;
//   - a file that it needs has the valid header of another segment or log;
//   - a segment has lost its opening group, and its LSNs show that a truncation began it;
//   - the log ends before [Config.ExpectLSN].
//
// If a truncation at the back began a segment, and too little of that is left to show it, the truncated
// records come back. So package wal allows no such truncation with PassDamage. Do not turn the option on while
// the log has a segment that one has ended.
//
// # Bad sectors
//
// A read error proves no damage, so it never makes the recovery cut or give up anything. If a read fails
// twice, the log is examined again with zeros in place of those bytes, which are passed like damage. The report lists
// them in Unreadable. That plan counts only if it does not rest on the zeros:
//
//	the sector is in            the log goes on if
//	a slot of FRONT             the other slot is valid, and fits the files. After a power loss, that one may
//	                            lack the last truncation at the front
//	both headers                FRONT, the next opening or the seal before has the salt, or the file is unused
//	the last segment            Close or a recovery has ended it, or zeros can be read at X; and a later meta
//	                            verifies, or FRONT has the checksum of the meta, or PassDamage is set
//	a file after it             zeros can be read in place of its opening group, or FRONT calls it ready
//	an opening that it needs    no truncation can have dropped the file before it
//
// Otherwise the error is a [segment.UnreadableError]: see also [Config.Partial]. It is that too if the log also has damage,
// unless PassDamage passes that. An examination of all segments passes no unreadable record.
//
// The log writes to no file with a bad sector: it replaces FRONT, and begins a new segment.
//
// An unreadable opening group may have been a truncation at the back. So readers do not get the last records
// before it either: 256 for a page, and the rest of their batch. They do get them if one of the two segments has
// a seal, or with PassDamage.
//
// # After damage
//
// A recovery ends or refuses a damaged log. Two functions do more, for the command walctl. [Rescue]
// returns all records that can be read, with the gaps between them. It depends on nothing that may
// be lost: not on FRONT, the names of the files, their headers, or the segments around a record.
// [FindRepairs] finds the damage that can be repaired without any loss.
//
// A tool that shows the files themselves asks [ReadRest] what the end of one file means.
//
// Most programs need only [Inspect] and [Report]. The rest is for package wal and for tools.
package recovery
