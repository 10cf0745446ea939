//go:build linux

package oldage

// An owner is a program with one kind of log.
type owner struct {
	row  string // the ID of its kind
	name string
	open func(dir string) (program, error)

	gathers     bool  // it decides by itself when dead segments are worth dropping
	keepsNewest bool  // it offers no call that frees its newest segment
	guardFiles  int64 // they keep the original library out
}

var owners = []owner{
	{row: "plain", name: "plain", open: openPlain},
	{row: "plain", name: "ready", open: openReady},
	{row: "journal", name: "journal", open: openJournaled, gathers: true},
	{row: "set", name: "set", open: openSet, gathers: true},
	{row: "set", name: "shard", open: openShard, gathers: true},
	{row: "set", name: "groups", open: openGroups, gathers: true},
	{row: "machine", name: "snapshots", open: openMachine, gathers: true},
	{row: "machine", name: "store", open: openStore, gathers: true},
	{row: "queue", name: "queue", open: openQueue},
	{row: "etcdraft", name: "etcdraft", open: openEtcd},
	{row: "hashiraft", name: "hashiraft", open: openHashi, keepsNewest: true},
	{row: "pebblewal", name: "pebblewal", open: openPebble, gathers: true},
	{row: "tidwall", name: "tidwall", open: openTidwall, keepsNewest: true, guardFiles: 2},
	{row: "otel", name: "otel", open: openCollector, gathers: true, keepsNewest: true},
}

// A program is an owner that runs. It numbers its records from 1.
type program interface {
	last() (uint64, error) // the newest record, if one is live
	add(n uint64, data []byte) error
	drop(dead span) error    // as a program does all the time
	dropAll(dead span) error // and gets the space back, as the manual says
	Close() error
}
