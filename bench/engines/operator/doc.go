// Package operator tests walctl's advice by obeying it.
//
// For each kind of log, the real owner writes a history, and is closed or killed. The test damages one file, or two. It runs walctl verify
// and walctl repair with -json, and takes each choice that they list. The owner opens each result, and the test compares
// that with the history. rules_test.go has the rules, and the losses that are exempt from them.
//
// For each owner and step, the test also stops one remedy at its calls that change something, and runs it again: see stops_test.go.
//
// One damage is a bad sector: a page of the file fails each read, also after a write or a rename. The owner then also works
// beside it for a while. sectorrules_test.go has the further rules and their exemptions. disk_test.go says how the reads fail.
//
//	go test ./operator -v -count 1                  a sample; -seed N takes another one
//	go test ./operator -v -scale ci                 every single damage, and a sample of pairs and stops
//	go test ./operator -stop-every 1                 a stop at each call
//	go test ./operator -run /queue -scale ci        every damage of one kind of log
//	go test ./operator -v -damage /sector-          every bad sector
//	go test ./operator -v -damage REGEXP            the damages with such a name; -transcript adds all that walctl prints
//
// A damage has the name ROW/OWNER/ENDING/FILE/DAMAGE, and a second one adds +FILE/DAMAGE.
// In a set that reclaims space, the files vary from run to run,
// so leave FILE open in REGEXP.
//
// The test builds walctl from the checkout. The cache of go test does not notice a change there. The test also builds itself
// again, so flags such as -race work only in GOFLAGS.
//
// To extend it:
//   - A new kind of log needs an entry in owners, in owners_test.go.
//   - A new damage needs an entry in damages, in damages_test.go.
//   - New work beside a bad sector needs an entry in workloads, in work_test.go.
//   - Only report_test.go knows what walctl prints.
package operator
