// Package holdsfmt encodes and decodes the file HOLDS in the directory of a log. It is a text for people, and means
// nothing to readers.
package holdsfmt

import (
	"bytes"
	"fmt"
	"strings"
	"time"

	"github.com/tidemark/tidemark/segment"
)

// Holds is the content of the file HOLDS. It says why records are still there although
// TruncateFront should have dropped them.
type Holds struct {
	Asked segment.LSN // a TruncateFront was to drop all records before this one
	At    time.Time   // when this was written
	List  []Hold      // those that kept some of them, the lowest LSN first
}

// Hold is a hold of a log.
type Hold struct {
	LSN   segment.LSN // of the first record that it keeps
	Since time.Time   // when it began
	Name  string
}

const (
	mostHolds = 100 // in the file; the first one limits TruncateFront
	mostName  = 200 // bytes of a name in the file
)

const holdsTitle = "# Why the log still has old records: the holds that need them, each with its first LSN."

// Encode returns the file HOLDS.
func (h Holds) Encode() []byte {
	var b bytes.Buffer
	fmt.Fprintf(&b, "%s\nasked %d %s\n", holdsTitle, h.Asked, h.At.UTC().Format(time.RFC3339))
	for _, hold := range h.List[:min(len(h.List), mostHolds)] {
		name := hold.Name[:min(len(hold.Name), mostName)]
		fmt.Fprintf(&b, "hold %d %s %q\n", hold.LSN, hold.Since.UTC().Format(time.RFC3339), name)
	}
	return b.Bytes()
}

// Decode reads the file HOLDS from its bytes. It ignores lines that it does not know.
func Decode(b []byte) (Holds, error) {
	var h Holds
	for line := range strings.Lines(string(b)) {
		var at string
		var err error
		switch kind, rest, _ := strings.Cut(line, " "); kind {
		case "asked":
			if _, err = fmt.Sscanf(rest, "%d %s", &h.Asked, &at); err == nil {
				h.At, err = time.Parse(time.RFC3339, at)
			}
		case "hold":
			var hold Hold
			if _, err = fmt.Sscanf(rest, "%d %s %q", &hold.LSN, &at, &hold.Name); err == nil {
				hold.Since, err = time.Parse(time.RFC3339, at)
			}
			h.List = append(h.List, hold)
		}
		if err != nil {
			return h, fmt.Errorf("%s: line %q: %w", segment.HoldsName, line, err)
		}
	}
	if h.Asked == 0 {
		return h, fmt.Errorf("%s: no line begins with \"asked\"", segment.HoldsName)
	}
	return h, nil
}
