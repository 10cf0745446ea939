package operator

import (
	"regexp"
	"strings"
)

// This file has all sentences that the operator understands.

// These count wherever they stand in an output.
var (
	sendsToVerify  = regexp.MustCompile(`[Rr]un "?tidemark verify`)
	deniesLoss     = regexp.MustCompile(`(?i)no (acknowledged )?record is lost|loses no record|nothing is lost`)
	warnsOfReuse   = regexp.MustCompile(`reuse`)
	warnsOfTorn    = regexp.MustCompile(`transactions may be torn`)
	hasAllRecords  = regexp.MustCompile(`has all records`)
	restoredUpTo   = regexp.MustCompile(`It has the records that were acknowledged before (\S+Z)`)
	isWholeAgain   = regexp.MustCompile(`(?s)repaired: .*\n(sound|torn): `)
	offersReplace  = regexp.MustCompile(`run: tidemark members replace`)
	waitsToBeAdded = regexp.MustCompile(`the server waits for "tidemark members add"`)
)

// A sentence is a piece of advice.
type sentence struct {
	pattern *regexp.Regexp
	do      remedy // nil: it only explains
}

// A remedy gets the match of its sentence. It returns false if the operator cannot do it, or chooses another one.
type remedy func(c *course, n notice, words []string) bool

// says takes a text in which "…" stands for any words. The remedy gets the words of "[…]", and the rest of
// the line at "$…". A space may be a newline.
func says(text string, do remedy) *sentence {
	pattern := strings.NewReplacer(`\[…\]`, `(.+?)`, `\$…`, `(?m:(.+)$)`, `…`, `(?s:.+?)`, " ", `\s`).Replace(regexp.QuoteMeta(text))
	return &sentence{pattern: regexp.MustCompile(pattern), do: do}
}

// Of two sentences that overlap, the earlier one counts.
var sentences = []*sentence{
	// A member.
	says(`Keep the files, and let the member run. Once it meets the damage, it stops only this partition. `+
		`If the others are a sound majority, it then copies the partition again by itself. If not, tidemark status says so, and these steps apply: `+
		`Start the members that are down. If that is not enough, …, and start it. The last resort is tidemark promote --force for a member with a whole copy. `+
		`If no member has one, the log must be made anew. Stop its producers, … --records -f FILE`, letItRun),
	says(`If no other member has this partition, copy the readable records to a new log: tidemark dump … > saved.json tidemark append … saved.json`, nil),
	says(`To keep records that no other member has, dump each log of the table: tidemark dump … > saved.json`, nil),
	says(`A damaged member must not vote.`, nil),
	says(`Keep this member stopped, and keep its directory. This lists all damage: tidemark verify $…`, nil),
	says(`First try the repair, which undoes a flipped bit and loses nothing: $… `+
		`If it prints "repaired", and ends with "sound" or "torn", remove "[…]" if that exists, and start the member.`, repairMember),
	says(`Never pass -accept-loss to walctl repair, run walctl drop, cut a log or restore a copy: the others rely on this member's records.`, nil),
	says(`If the damage stays, replace the member. To do so,`, nil),
	says(`To replace it,`, nil),
	says(`a majority of the voters must run without it: see tidemark status. `+
		`Only then move its directory away, start it on an empty one without --bootstrap, and run: $…`, replaceMember),
	says(`If it is a member of a cluster, and a majority runs without it, move its directory away, `+
		`start it on an empty one without --bootstrap, and run tidemark members replace with its name.`, replaceIfMember),
	says(`is not a data directory: open data/server.json: no such file or directory`, startServer), // nothing is left to verify
	says(`the server waits for "tidemark members add"`, addMember),
	says(`Without a majority, discard no directory. Start or repair the other members. The last resort is: tidemark promote --force`, nil),

	// The advice stands elsewhere.
	says(`Run "tidemark verify DIR" on the server's data directory. It says what is affected, and what to do.`, nil), // see sendsToVerify
	says(`Follow the steps for the journal, above.`, nil),

	// A start.
	says(`Start the server. It cuts that write off, and no acknowledged record is lost.`, startServer),
	says(`No record is lost. The next start repairs it.`, startServer),
	says(`No record is lost. The next start reads all entries instead, and writes a new checkpoint.`, startServer),
	says(`These records are trimmed, so nothing is lost. Check the disk.`, accept),

	// A repair.
	says(`Stop the server, and run: $… That undoes a flipped bit. Do not add -accept-loss: it drops all later records too.`, repair),
	says(`No record is lost. When the server is stopped, run: $…`, repair),
	says(`If a server is running, verify again. After a crash this is common, and the next start cuts that end off. `+
		`If the disk has damaged acknowledged records there, they are lost, and new ones reuse their offsets. Before that start, run: $…`, repairAndStart),
	says(`If the damage stays:`, nil),
	says(`That loses no record. Stop the server, and run: $… Then start the server`, writeIdentity),

	// The way back.
	says(`Stop the server. If a disk is not mounted, or files were moved by mistake, undo that, and verify again. Otherwise:`, nil),
	says(`Run tidemark restore with a backup,`, restoreBackup),
	says(`or replace the whole data directory by a copy. Either loses all later records, and new ones reuse their offsets.`, restoreCopy),
	says(`Never put back only a part of the directory, such as the journal, the meta log or a partition`, nil),

	// A loss that the operator accepts.
	says(`Or go on without the journal. Only the logs that this report names as not closed may lose records. `+
		`New records reuse their offsets, and transactions may be torn. `+
		`As the server's user, run this, and verify again: $…`, dropJournal),
	says(`Or give up those records: $…`, dropJournal),
	says(`Or give up these offsets and any later ones, which new records then reuse: remove "[…]".`, removeFile),
	says(`Or give up those files, and all else that a newer meta log had. First save each of their partitions with […] `+
		`Then move "[…]" out of the data directory, and verify again.`, saveAndMove),
	says(`Only if you know that no partition of this log without files has ever had a record, run instead: $…`, rebuildList),
	says(`To go on, start the server, and move the group with tidemark groups reset. Until then, it skips new records. `+
		`If a part of the directory was replaced by an older copy, those records are lost, and new ones reuse their offsets. To get them back:`, resetGroup),

	// The last resorts.
	says(`If it stays damaged, and you have no backup:`, nil),
	says(`If the server still serves this log, read on after the damage, or trim past it.`, trimPast),
	says(`A trim drops all earlier records. In a compacted log those are the current values of their keys.`, nil),
	says(`A compacted log can give up only the damaged records: $…`, dropDamaged),
	says(`To keep all readable records, copy them to a new log with as many partitions. They get new offsets: $… $…`, salvageLog),
	says(`Start a server on a new directory. Then copy each log of the table to a new log with as many partitions, as for #1: $… $…`, salvageAll),

	says(`(CORRUPT)`, nil),
}
