// Package oldage tests that restarts cost no space and no time, as docs/library/space.md promises.
//
// Each kind of log lives through many short runs of its real owner, with the default options. Some runs write a few records
// and drop old ones, some write nothing, and some are killed. Before each run the test counts the files and their blocks. It
// also counts the reads and writes of each Open, in /proc/self/io. So it runs only on Linux.
//
//	go test ./oldage -v                     60 runs for each kind; -seed N takes another life
//	go test ./oldage -v -scale ci           2,000 runs, on the file system of TMPDIR
//	go test ./oldage -v -run /queue -trace  one kind, and the figures of each run
//
// A new kind of log needs an entry in owners, in owners_test.go.
package oldage
