// Package manual lets tests read the manual, and run its commands.
//
// # Blocks
//
// Each fenced block of README.md and of docs is tested, or says why not. "go test ." in the root
// checks that. The language of the block decides:
//
//	console     a transcript, which TestTranscripts runs in cmd/walctl or in service
//	go          whole lines of an example*_test.go file, or of a program in a directory "examples"
//	text, json  output or data, so there is nothing to run
//
// Any other block needs one of two notes. The line above it names a test or script that reads the
// page. Or its own first line is a comment with the reason:
//
//	<!-- run by .ci/install -->
//	# Not run by a test: it needs Docker.
//
// # Transcripts
//
// A command begins with "$ ". A backslash or a here-document continues it. The lines after it are its
// output, from both stdout and stderr. In them, "..." matches any text, and all runs of white space
// are equal. If the page shows no output, any output passes.
//
// The commands of a page run in one bash, in an empty directory. $CHECKOUT is the root of the
// repository. A block inside an HTML comment runs too, and can prepare what readers already have.
// A command must exit with 0. The end of the command can ask for something else:
//
//	# exits with 3      it must exit with that code
//	# repeat until ...  it runs again until it passes
//	&                   it stays in the background, and the test waits for the output on the page
package manual
