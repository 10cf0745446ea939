// Package segment reads and writes the segments of a log. This comment is the normative text of
// the format of a log's files. A test decodes the example in section 9 and encodes it again.
//
// The package has no locks and starts no goroutine. It is exported for tools. The code for FRONT is in package
// internal/frontfile, and that for HOLDS in internal/format/holdsfmt.
//
// # 1. The files of a log
//
// A log is a directory. It has segments, a small file FRONT, and a file LOCK, whose content does
// not matter.
//
// A segment holds records. A record is bytes that a caller appended, with a number, its LSN. LSNs
// rise by one from record to record, within a segment and from one segment to the next.
//
// Writers write frames in groups. A record is one frame. The bytes of a group never change. A
// writer may write them again only as they are, as recovery does with a tail that it has just
// verified. The file of a segment that the log has dropped may be reused for a new segment, which
// has another salt.
//
// All integers are little-endian. H is 64-bit xxHash with seed 0. "||" joins bytes. u16, u32 and
// u64 are unsigned integers of that many bits. i64 is signed, in two's complement. Offsets count
// bytes from the start of the file. Reserved bytes are written as zero.
//
//	name                      content
//	0000000000000011.seg      segment 17: 16 lower-case hexadecimal digits, 1 <= id < 2^63
//	FRONT                     section 8
//	LOCK                      locked while a writer has the log open, if its directory
//	                          cannot be locked
//	HOLDS                     text for people: the holds that keep old records in the log;
//	                          may be missing, old or incomplete, and means nothing to readers
//	HOLD-archive-*            empty; its name says which segments the log keeps for its archive:
//	                          see package internal/format/holdmark
//	RESERVE                   no data: space that a machine or a queue holds for its next save;
//	                          may be deleted when no writer runs
//	LEDGER                    the newest acknowledgements of package wal/queue; without it,
//	                          items may come again
//	UNFINISHED.seg            a command is making or replacing the log, and readers refuse it:
//	                          see package internal/unfinished
//	*.tmp                     a file that is being made, or that waits to be reused;
//	                          may be deleted when no writer runs
//	*.quarantined             a segment that a recovery has set aside; never read
//	10000000000000000000      an empty directory and a text: they keep tidwall/wal out of a log
//	10000000000000000000.END  of adapter/tidwall, and mean nothing to readers
//	*.damaged*.quarantined    the damaged bytes of a segment, at their offsets; the rest may be holes
//
// A name that begins with a dot never belongs to the log. Readers refuse a log with any other
// name in *.seg that is not the name of a segment.
//
// # 2. A segment
//
//	0         2048      4096
//	+---------+---------+----------------+---------+-- … --+---------+--------+
//	| header  | header  | opening group  | group   |       | seal    | rest   |
//	+---------+---------+----------------+---------+-- … --+---------+--------+
//
// The file begins with two copies of the header. They are durable before the file gets its name.
// The groups follow without gaps, each at a multiple of the unit. After the last group comes the
// rest, which is zero.
//
// The rest ends with the file. In a reused file, whose header has the flag REUSED, it may end
// earlier: at the first multiple of 4096 that is at least 64 bytes after the end of the groups. The
// writer writes this rest with each group, or with the header if there is no group yet. The bytes
// after it are left from an older segment and mean nothing.
//
// A segment whose opening group does not verify (section 5) has no records.
//
// # 3. Header
//
// Two equal copies of 2048 bytes, at 0 and at 2048.
//
//	off   name      type      meaning
//	0     magic     8 bytes   "TIDEMARK"
//	8     version   u16       1
//	10    unit      u8        log2 of the unit at which groups begin: 3 to 12
//	11    -         5 bytes   zero
//	16    incompat  u64       features that a reader must know; 0 in this version
//	24    compat    u64       features that a reader may ignore; bit 1 REUSED: the file has
//	                          bytes of an older segment
//	32    log       16 bytes  id of the log, random; the same in FRONT
//	48    id        u64       number of the segment; the same in the name of the file
//	56    salt      u64       random, new for each segment
//	64    created   i64       nanoseconds since 1970
//	72    origin    6 x u64   {salt, length, chain, first, last, lowest id} of the segments that
//	                          a rewritten segment replaces; zero in this version
//	120   size      u64       bytes that the file had when it got its name
//	128   -         1912      zero
//	2040  checksum  u64       H(bytes 0 to 2039)
//
// A copy is valid if and only if:
//
//  1. the magic is right;
//  2. the version is 1;
//  3. the checksum is right;
//  4. incompat is 0 and the origin is zero;
//  5. the unit is in range, and the size is at most 2^35.
//
// Readers use the first copy if it is valid, else the second. If neither is valid, they refuse the
// file. It is of a newer version if a copy with the right magic has another version, or if it obeys
// rules 1 to 3 and breaks rule 4. Otherwise it is damaged. The two cases have different errors.
//
// # 4. Group and frame
//
// A group begins with a header of 64 bytes at a multiple of the unit.
//
//	off  name      type  meaning
//	0    kind      u8    1 group, 2 opening, 3 mark, 4 seal
//	1    flags     u8    bit 0 CLEAN: the log was closed after this mark;
//	                     bit 1 COMPACTED, bit 2 CUT: reserved
//	2    magic     u16   0xf71d, so that byte 3 is never below 0x80
//	4    frames    u32   frames in the group
//	8    length    u32   length of the group in units of 8 bytes, with this header
//	                     and the zero bytes up to the next multiple of the unit
//	12   records   u32   frames of type 1
//	16   base      u64   LSN of the first record or, without records, of the next one
//	24   durable   u64   the watermark: bytes [0, durable) of this file were synced before
//	                     the group was written
//	32   chain     u64   checksum of the previous group's header; for the first group see
//	                     section 5
//	40   body      u64   H(checksum of frame 1 || … || checksum of frame n); H of nothing
//	                     if n = 0
//	48   -         u64   zero
//	56   checksum  u64   H(salt || offset of the group as u64 || bytes 0 to 55)
//
// The frames follow without gaps, each at a multiple of 8.
//
//	off  name      type  meaning
//	0    length    u32   bytes of data, at most 2^30
//	4    type      u8    1 record, 2 meta, 3 opening, 4 seal, 5 index
//	5    flags     u8    bit 0 MORE: the next frame belongs to the same batch;
//	                     bits 1 to 3 zero; bits 4 to 7 codec, 0: data as it is;
//	                     see section 10
//	6    skip      u16   LSNs left out before this record; 0 in this version
//	8    checksum  u64   H(salt || offset of the frame as u64 || LSN as u64 ||
//	                     bytes 0 to 7 || H(data) as u64); the LSN is 0 if the frame is
//	                     no record
//	16   data
//	     zero to the next multiple of 8
//
// The LSN of a record is the group's base plus the number of records before it in the group. A
// meta frame holds bytes that the caller keeps beside the records. The last meta is in force, even
// if it is empty. A batch is a frame and the frames joined to it by MORE. It lies in one group, and
// survives a crash whole or not at all.
//
// The header at offset p is valid if and only if:
//
//  1. p + 64 is at most the size of the file;
//  2. the magic is right;
//  3. the checksum is right;
//  4. the kind and all flags are known;
//  5. length is at least 8, and p + 8*length is a multiple of the unit;
//  6. chain is the checksum of the header before it;
//  7. base is the next LSN and not 0, and base + records is at most 2^64 - 1;
//  8. durable is at least 4096, at least the durable of the header before, and at most p;
//  9. the kind is opening if and only if p is 4096;
//  10. the reserved bytes are zero.
//
// Readers check the rules in this order. No header comes before the one at 4096. So rule 6 holds
// there, and any base but 0 is the next LSN. Section 5 requires more of it.
//
// The file is of a newer version if a header obeys rules 1 to 3 and has a kind of 0 or from 5 to
// 127, or a flag other than CLEAN. Readers skip a group whose kind is 128 or more. Such a group has
// no records, and must end within the file.
//
// A frame is valid if and only if:
//
//  1. it has at most 2^30 bytes of data and ends, with its zero bytes, within the group and
//     within the file;
//  2. the checksum is right;
//  3. the type, the flags, the codec and the skip are known;
//  4. its zero bytes are zero.
//
// Readers check the rules in this order. The file is of a newer version if a frame obeys rules 1
// and 2 and has a type of 0 or from 6 to 127, a flag other than MORE, a codec that section 10 does
// not allow, or a skip. Frames whose type is 128 or more are valid and mean nothing. A scan does not
// look into the data of any frame.
//
// A group is valid if and only if its header and all its frames are valid, and:
//
//  1. the bytes between the last frame and the end of the group are fewer than the unit;
//  2. these bytes lie within the file;
//  3. the last frame has no MORE;
//  4. the group has as many records as its header says;
//  5. the body is right;
//  6. the bytes of rule 1 are zero.
//
// The first rule that the group breaks says where it is invalid. For rule 3, that is at its last
// frame. For rules 4 and 5, it is at its header, so none of its frames count. For the others, it is
// after its last frame.
//
// Byte 3 of a group's header is at least 0x80, and byte 3 of a frame is at most 0x40. So a reader
// that starts at any frame, as an index lets it, can tell frames from headers.
//
// # 5. Opening group
//
// The first group of a segment, at 4096. Its first frame is the opening. It names the end of the
// segment that this one follows, the predecessor.
//
//	off  name       type  meaning
//	0    id         u64   the predecessor; 0: none
//	8    salt       u64   its salt
//	16   length     u64   its end: the bytes after it are dead, and so are all segments
//	                      between it and this one
//	24   durable    u64   how many of its bytes were known durable; at most length
//	32   chain      u64   checksum of its last group header before length
//	40   last       u64   its last LSN before length
//	48   irregular  u64   the newest segment, this one included, whose predecessor does not
//	                      have the id just below its own
//	56   time       i64   nanoseconds since 1970
//	64   incompat   u64   as in the header
//	72   compat     u64   as in the header; bit 0 GIVENUP: the segments between id and
//	                      this one were given up as damaged, not truncated; bit 1
//	                      TRUNCATES: a truncation at the back or a reset began it; bits 8
//	                      to 23 HISTORY: as in the segment written before, but another
//	                      value after a copy was opened or with GIVENUP; bits 24 to 63
//	                      TRUNCATION: the id of the newest earlier segment that had
//	                      TRUNCATES. A writer may leave both fields 0
//	80   -          48    zero
//
// If id is 0, salt to last are 0 too, and irregular is the segment's own id. Otherwise:
//
//   - id is below the segment's own id;
//   - base is last + 1;
//   - 4096 <= durable <= length <= 2^35;
//   - irregular is the own id if id is not the own id less one, and otherwise below the own id.
//
// The chain in the opening group's header is the chain in the opening. length may be the end of
// any frame or any group of the predecessor.
//
// The opening step is the opening frame and the frames joined to it by MORE. If a meta was in
// force, it is the second frame and part of the step. If the segment begins with a truncation that
// a batch asked for, the batch is part of the step too.
//
// The opening group verifies if and only if its header and the frames of the step are valid, and
// the first frame is an opening of 128 bytes that obeys the rules above, with its reserved bytes
// zero. If it verifies and incompat is not 0, the file is of a newer version. The file is also of a
// newer version if the group has no frames, is valid, and a header of a newer version follows it.
//
// A meta in the second frame of the step counts as the one that was in force. If there was none,
// and the batch begins with its own meta, the effect is the same.
//
// # 6. Seal
//
// A seal is a group of kind 4 after the end of a segment, at the next multiple of the unit. The
// writer writes it only after it has synced everything before it, and the opening group of the next
// segment. Its base is the next LSN, its chain the checksum of the last header, and its durable the
// length below. Its first frame:
//
//	off  name     type  meaning
//	0    length   u64   the end of the segment
//	8    chain    u64   checksum of the last group header before length
//	16   last     u64   last LSN
//	24   records  u64   records in the segment
//	32   next     u64   id of the next segment
//	40   salt     u64   its salt
//	48   time     i64   nanoseconds since 1970
//	56   kind     u8    of the index in the next frame: 0 none, 1 sparse
//	57   -        7     zero
//
// The second frame, of type 5, is the index: pairs of u32 {LSN less the first LSN of the segment,
// offset of that record's frame / 8}, both rising. The index is a hint.
// Readers verify the record that they find there, and scan the file if there is no index. A seal
// counts if its header and its first frame verify, whatever its index is.
//
// # 7. Where a segment ends, and damage
//
// A scan begins at 4096 and takes group after group, up to X, the first position that is not
// valid. That is the position of a header or of a frame, or one that section 4 names for a group. A
// valid header of a seal ends the scan too. Then X is its offset.
//
// The scan stopped clean if:
//
//   - X is not in a group whose header is valid;
//   - the rest from X on is zero, or X is the end of the file;
//   - no header at a multiple of 8 after X has the right magic and the right checksum.
//
// C is the end of the last whole group, or of the last frame before X whose batch X does not cut,
// whichever is later. If there is neither, C is 4096. C is never after X. The last LSN is that of
// the last record before C, or base - 1.
//
// W is the highest watermark. It is the highest durable of:
//
//   - the headers that the scan took;
//   - the headers at each multiple of 8 from X on that have the right magic and the right checksum,
//     even if their frames are damaged, and a seal's included;
//   - the opening of the next segment;
//   - FRONT, if it calls the segment trimmed. There W is its length, less the mark that ends there.
//     Otherwise W is proved there, if FRONT calls the segment newest.
//
// If X < W, the segment is damaged: bytes that were durable do not verify. If X >= W, a crash may
// have left it so.
//
// The segment ends where the opening of the next one says. If there is none, it ends at C, or where
// FRONT ends a checkpoint (section 8). The last record before the end counts as if it had no MORE.
//
// # 8. FRONT
//
// 8192 bytes: two slots of 4096. A writer writes each change into one slot and syncs it, and then
// writes it into the other one. It may name a new segment, or a new size of its file, in the first of
// these slots earlier, without a sync.
//
// A slot is valid if and only if its magic, version, checksum and incompat are right, and length, end
// length, grown and proved are in range. The valid slot with the higher generation counts, or the first one
// if both have the same. If neither is valid, FRONT is of a newer version or damaged, as section 3 says
// of a header. FRONT is also damaged if, in the slot that counts, first or oldest is 0, oldest is
// above both newest and 1, newest is not below 2^63 - 1, or end is neither 0 nor from oldest to
// newest.
//
//	off   name        type      meaning
//	0     magic       8 bytes   "TIDEFRNT"
//	8     version     u16       1
//	10    -           6 bytes   zero
//	16    incompat    u64       bit 0 ENDED: the log is a checkpoint, see below;
//	                            bits 1 to 3: codecs, see section 10
//	24    log         16 bytes  id of the log
//	40    generation  u64       rises with each write
//	48    first       u64       the first LSN or, if the log is empty, the next one
//	56    oldest      u64       segments with a lower id are leftovers
//	64    newest      u64       the newest segment when this was written
//	72    trimmed     u64       a segment whose file was made shorter; 0: none
//	80    length      u64       bytes that this file still has at least; at most 2^35
//	88    end         u64       ENDED: the segment in which the log ends; 0: it has none
//	96    end salt    u64       its salt
//	104   end length  u64       where the log ends in it, from 4096 to 2^35
//	112   end chain   u64       checksum of its last group header before that
//	120   end last    u64       its last LSN before that
//	128   key         u32       with the codec 4: the id of a recent key; 0: not known
//	132   -           4 bytes   zero
//	136   grown       u64       bytes to which the file of newest has grown; at most 2^35;
//	                            0: it is not known to have grown
//	144   proved      u64       bytes of newest that a recovery has made durable; at most 2^35
//	152   ready       u64       the salt of a segment without groups that a writer has left for
//	                            the next one; 0: none
//	160   salt        u64       a hint: the salt of newest, if its opening group verifies with it
//	168   meta sum    u64       a hint: H(salt of trimmed || H(the meta in force at its end, as
//	                            stored)), or H(that salt) if there is no meta. 0 if a crash may
//	                            bring back a file that a truncation at the back has dropped.
//	                            With ENDED it is that of end, or 0
//	176   skip        5 x u64   a hint: {offset, LSN, known, meta, sum}, see section 11
//	216   -           3872      zero
//	4088  checksum    u64       H(bytes 0 to 4087 || offset of the slot as u64)
//
// A log exists if FRONT does. Its newest segment is the one with the highest id whose opening group
// verifies. From there, each segment names its predecessor. This chain ends at the segment that
// FRONT calls oldest, or at one without a predecessor.
//
// The log begins with LSN first. There is one exception: if the chain ends at a segment without a
// predecessor whose id is above newest, the log begins with the base of that segment.
//
// If ENDED is set, the log is a checkpoint: a copy that no writer has opened yet. Its newest segment
// is the one that end names. The log ends there at end length, and all bytes before that are
// durable. The bytes after that mean nothing, even if they are a seal. Segments with a higher id are
// leftovers. If end is 0, all segments are. A writer sets aside the leftovers that have records or a newer
// meta, and may remove the others. It syncs all files, begins a segment that follows the end, and
// syncs that. Then it writes FRONT without ENDED, and only then it appends.
// Without ENDED the fields of the end are zero, and mean nothing.
//
// The id of a new segment is above newest, trimmed and all ids that are there.
//
// A writer may instead take the file with the highest id, if that has one name, and both copies of its
// header have the salt ready. The file and its name were durable before FRONT said so. No group is ever
// written with that salt. The writer puts a new one into the first copy, syncs it, and then writes the
// second copy. Until FRONT names a newer segment, ready stays as it is. Meanwhile a recovery that writes
// an opening group again writes the second copy too.
//
// The records before first were durable when FRONT was written. So if the log would end before
// record first - 1, in a segment whose id is not above newest, that segment is damaged at X.
//
// The size of a segment's file is durable before the file gets its name, and a larger size before
// FRONT has it as grown. A writer makes the file shorter only if something durable allows that: its
// seal, the end that the opening of a later segment names, or FRONT, which calls it trimmed. So the
// file of the last segment is damaged if X is not below W, no seal verifies after X, and the file is
// too short. A trimmed file is too short if it has fewer bytes than length. Any other one is if it has
// fewer than the size in its header or, if it is newest, than grown.
//
// A writer calls a segment trimmed when it closes the log. Before that it has written a mark at the
// end, and synced all bytes. If the disk is too full for a group, the
// writer sets the part that it has written to zero, and the file keeps its size.
//
// # 9. Worked bytes
//
// The segment with id 2, salt 0x1122334455667788, log id 000102…0f and unit 8. It was made at time
// 0 with 4096 bytes, and has no predecessor. Its opening group holds record 7, "tide", and a batch
// of the meta "m" and record 8, which is empty. Then a mark says that all before it is durable.
// Each line has an offset and the bytes there.
// All other bytes are zero.
//
//	0: 54 49 44 45 4d 41 52 4b 01 00 03 00 00 00 00 00
//	32: 00 01 02 03 04 05 06 07 08 09 0a 0b 0c 0d 0e 0f
//	48: 02 00 00 00 00 00 00 00 88 77 66 55 44 33 22 11
//	112: 00 00 00 00 00 00 00 00 00 10 00 00 00 00 00 00
//	2032: 00 00 00 00 00 00 00 00 d6 75 cd 04 69 97 e6 14
//	2048: 54 49 44 45 4d 41 52 4b 01 00 03 00 00 00 00 00
//	2080: 00 01 02 03 04 05 06 07 08 09 0a 0b 0c 0d 0e 0f
//	2096: 02 00 00 00 00 00 00 00 88 77 66 55 44 33 22 11
//	2160: 00 00 00 00 00 00 00 00 00 10 00 00 00 00 00 00
//	4080: 00 00 00 00 00 00 00 00 d6 75 cd 04 69 97 e6 14
//	4096: 02 00 1d f7 04 00 00 00 22 00 00 00 02 00 00 00
//	4112: 07 00 00 00 00 00 00 00 00 10 00 00 00 00 00 00
//	4128: 00 00 00 00 00 00 00 00 1d 64 93 6d 8e 98 a6 8f
//	4144: 00 00 00 00 00 00 00 00 a1 19 29 47 0c 54 d7 cc
//	4160: 80 00 00 00 03 00 00 00 b3 60 01 da d6 54 65 33
//	4224: 02 00 00 00 00 00 00 00 00 00 00 00 00 00 00 00
//	4304: 04 00 00 00 01 00 00 00 2d 27 d6 42 5b 7b 5b 35
//	4320: 74 69 64 65 00 00 00 00 01 00 00 00 02 01 00 00
//	4336: 1a d3 cb c2 20 1a 7c ca 6d 00 00 00 00 00 00 00
//	4352: 00 00 00 00 01 00 00 00 03 08 fd 42 7a 6e 56 76
//	4368: 03 00 1d f7 00 00 00 00 08 00 00 00 00 00 00 00
//	4384: 09 00 00 00 00 00 00 00 10 11 00 00 00 00 00 00
//	4400: a1 19 29 47 0c 54 d7 cc 99 e9 d8 51 37 db 46 ef
//	4416: 00 00 00 00 00 00 00 00 9f 77 5b 1c 52 26 21 08
//
// # 10. Codecs
//
// The codec of a record is 0, 1 (S2) or 2 (Zstandard), plus 4 if it is encrypted. That of a meta is 0
// or 4, and that of any other frame is 0. Checksums cover the stored data. Before a writer uses a codec,
// it sets its bits in both slots of FRONT, shifted left by one, and syncs them. They are never cleared.
//
// Compressed data is the plain size as an unsigned varint, at most 2^26, and then one block of S2 or
// one frame of Zstandard. A writer compresses first, and then encrypts.
//
// A key has 32 bytes. KDF(salt, info, n) is n bytes of HKDF with SHA-256 and that key. The id of the
// key is the first u32 of KDF(nothing, "tidemark key id", 16), or 1 if that is 0. Encrypted data is:
//
//	off  name   type      meaning
//	0    key    u32       the id
//	4    salt   8 bytes   random; a writer draws a new one after 2^26 messages or 256 GiB
//	12   nonce  12 bytes  random
//	24   text             AES-256-GCM with the key KDF(salt, "tidemark data key", 32), and
//	                      its tag of 16 bytes
//
// The associated data is the type of the frame as u8, the codec as u8, and the label. A record has no
// label. An encrypted meta begins with n as u32, and its own first n bytes. These are its label, and the
// encrypted rest follows. An encoded file is its codec as u8, and then data as for a record, with the
// type 0 and the caller's label.
//
// # 11. Dropped records
//
// The records before first are dropped. A reader need not read them, and may pass damage in a segment whose id is not
// above newest. It goes on at the next header or frame that verifies, if no record from first on lies before that. It must
// still find the meta in force, and the checksum of the last header, or else refuse the log as section 7 says.
//
// The skip in FRONT helps with that. It is of the segment for which sum is H(salt || offset || LSN || known || meta).
// Its LSN is at most first. The frame of that record begins at offset, or the frames before that record end there. Unless
// known is 0, the bytes before known were durable when FRONT was written. Then meta is the offset of the last meta frame
// among them, or 0 if there is none. A reader may ignore the skip, and a writer may set it to zero.
package segment
