package servertest

import (
	"flag"
	"runtime"
	"strconv"

	"github.com/tidemark/tidemark/internal/testkit/testheap"
)

// Tune prepares a test binary for many small servers. Call it in TestMain, before the flags are parsed.
//
// It pads the heap. Parallel tests mostly wait for timers, so it also lets at least eight run at once.
// The flag -parallel overrides that.
func Tune() {
	testheap.Pad(32 << 20)
	flag.Set("test.parallel", strconv.Itoa(max(8, runtime.GOMAXPROCS(0))))
}
