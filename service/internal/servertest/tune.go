package servertest

import (
	"flag"
	"runtime"
	"strconv"
)

// padding is never touched, so it takes no memory. But the collector counts it.
var padding []byte

// Tune prepares a test binary for many small servers. Call it in TestMain, before the flags are parsed.
//
// Such tests allocate much and keep little. Tune pads the heap, or the collector would run all the
// time. Parallel tests mostly wait for timers, so Tune lets at least eight run at once. The flag
// -parallel overrides that.
func Tune() {
	padding = make([]byte, 32<<20)
	runtime.KeepAlive(padding)
	flag.Set("test.parallel", strconv.Itoa(max(8, runtime.GOMAXPROCS(0))))
}
