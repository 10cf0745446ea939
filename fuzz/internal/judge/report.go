package judge

import (
	"fmt"
	"io"
	"strings"

	"github.com/tidemark/tidemark/wal"
)

// Report tells a [Model] in another process about each call. It is safe for concurrent use. Its lines are:
//
//	i ID KIND RECORDS ARGUMENT    the operation is about to be called
//	o ID LSN                      it has its LSN
//	h ID LSN                      it returned, and survives the end of the process
//	a ID LSN                      it returned, and is durable
//	u ID                          it returned ErrUnknownOutcome
//	r ID                          it is certainly not in the log
//
// Before a workload reports the success of a barrier, it must report the LSN or the refusal of each
// earlier append.
type Report struct {
	pipe   io.Writer
	policy wal.SyncPolicy
	ids    IDs
}

// NewReport returns a report about a log with that policy. Its operations get IDs above base.
func NewReport(pipe io.Writer, policy wal.SyncPolicy, base ID) *Report {
	r := &Report{pipe: pipe, policy: policy}
	r.ids.last.Store(uint64(base))
	return r
}

// Called gives an operation its ID, and reports that it is about to be called.
func (r *Report) Called(op Op) (Op, error) {
	op.ID = r.ids.Next(op.Kind)
	return op, r.Printf("i %d %c %d %d", op.ID, op.Kind, op.N, op.Arg)
}

// Placed reports the first LSN of an asynchronous append.
func (r *Report) Placed(op Op, first wal.LSN) error { return r.Printf("o %d %d", op.ID, first) }

// Succeeded reports that the log has acknowledged an operation.
func (r *Report) Succeeded(op Op, first wal.LSN) error {
	if op.Kind.durableUnder(r.policy) {
		return r.Printf("a %d %d", op.ID, first)
	}
	return r.Printf("h %d %d", op.ID, first)
}

// Unknown reports that an operation returned ErrUnknownOutcome.
func (r *Report) Unknown(op Op) error { return r.Printf("u %d", op.ID) }

// Refused reports that an operation is certainly not in the log.
func (r *Report) Refused(op Op) error { return r.Printf("r %d", op.ID) }

// Printf writes a line in one write: a pipe takes all of it or nothing. A workload may add lines of
// its own, and must keep those from the model.
func (r *Report) Printf(format string, args ...any) error {
	_, err := r.pipe.Write(fmt.Appendf(nil, format+"\n", args...))
	return err
}

// IsOutcome reports whether a line has an answer of the log to a call.
func IsOutcome(line string) bool {
	word, _, _ := strings.Cut(line, " ")
	if len(word) != 1 {
		return false
	}
	_, known := fates[word[0]]
	return known
}

// These give the fate for the first letter of a line, before a power cut and during it.
var (
	fates     = map[byte]fate{'o': underWay, 'h': handed, 'a': durable, 'u': underWay, 'r': refused}
	lateFates = map[byte]fate{'o': underWay, 'h': underWay, 'a': late, 'u': underWay, 'r': refused}
)

// Line reads one line of a [Report].
func (m *Model) Line(text string) error { return m.readLine(text, fates) }

// LateLine reads a line that the process wrote while the power was being cut. Then an acknowledgement
// proves nothing.
func (m *Model) LateLine(text string) error { return m.readLine(text, lateFates) }

func (m *Model) readLine(text string, fates map[byte]fate) error {
	if strings.HasPrefix(text, "i ") {
		var op Op
		if _, err := fmt.Sscanf(text, "i %d %c %d %d", &op.ID, &op.Kind, &op.N, &op.Arg); err != nil {
			return fmt.Errorf("report %q: %w", text, err)
		}
		m.Called(op)
		return nil
	}
	var letter byte
	var id ID
	var first wal.LSN
	fields, _ := fmt.Sscanf(text, "%c %d %d", &letter, &id, &first)
	want := 3
	if letter == 'u' || letter == 'r' {
		want = 2
	}
	f, known := fates[letter]
	if !known || fields != want {
		return fmt.Errorf("report %q", text)
	}
	return m.returned(id, first, f)
}
