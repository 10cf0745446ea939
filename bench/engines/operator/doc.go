// Package operator tests walctl's advice by obeying it.
//
// For each kind of log, the real owner writes a history, and is closed or killed. The test damages one file. It runs walctl verify
// and walctl repair, and then each command that they print, as printed. The owner opens each result, and the test compares
// that with the history. rules_test.go has the rules, and the losses that are exempt from them.
//
//	go test ./operator -v -count 1                  a sample; -seed N takes another one
//	go test ./operator -v -scale ci                 every damage
//	go test ./operator -run /queue -scale ci        every damage of one kind of log
//	go test ./operator -v -damage REGEXP -trace     the damages with such a name, and all that walctl prints
//
// A damage has the name ROW/OWNER/ENDING/FILE/DAMAGE. In a set that reclaims space, the files vary from run to run,
// so leave FILE open in REGEXP.
//
// The test builds walctl from the checkout. The cache of go test does not notice a change there.
//
// To extend it:
//   - A new kind of log needs an entry in owners, in owners_test.go.
//   - A new damage needs an entry in damages, in damages_test.go.
//   - Only words_test.go knows what walctl prints.
package operator
