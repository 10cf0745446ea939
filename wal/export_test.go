package wal

// The tests of failed calls are in package wal_test, because their oracle imports this package.
// They share these helpers with the other tests.

const LeastOpen = leastOpen

var (
	Intercept = intercept
	IsAny     = isAny
	IsTemp    = isTemp
	On        = on
	Tear      = tear
)

// Growing returns options with segments that grow from first to most bytes.
func Growing(first, most int64) Options { return Options{SegmentSize: most, firstSegment: first} }
