package entry

import "math"

// skimKafka checks the usual records of a producer in one flat loop, and notes their sizes and times in b. They have no
// headers, and no number above three bytes. For any other batch, valid or not, it returns false and leaves b alone. The
// scanner then judges it.
func (b *Batch) skimKafka(data []byte, baseTime int64) bool {
	const mostDelta = 1 << 20 // of three bytes
	if baseTime < mostDelta || baseTime > math.MaxInt64-mostDelta {
		return false // a time may be absent, or overflow
	}
	largest, earliest, latest := 0, mostDelta, -mostDelta
	for index := range int(b.Count) {
		length, at := shortVarint(data, 0)
		end := at + length
		timeDelta, at := shortVarint(data, at+1) // after the attributes
		offsetDelta, at := shortVarint(data, at)
		keySize, at := shortVarint(data, at)
		valueSize, at := shortVarint(data, at+max(keySize, 0))
		atHeaders := at + max(valueSize, 0)
		if atHeaders >= len(data) || data[atHeaders] != 0 || atHeaders+1 != end {
			return false
		}
		if offsetDelta != index || min(keySize, valueSize) < absent {
			return false
		}
		largest = max(largest, max(keySize, 0)+max(valueSize, 0))
		earliest = min(earliest, timeDelta)
		latest = max(latest, timeDelta)
		data = data[end:]
	}
	if len(data) > 0 {
		return false
	}
	b.MaxRecord = largest
	b.MinTime = baseTime + int64(earliest)
	b.MaxTime = baseTime + int64(latest)
	return true
}

// shortVarint returns the varint at data[at], and its end. If there is none of up to three bytes, the end is that of data.
// So all later calls fail too. It is small enough to be inlined.
func shortVarint(data []byte, at int) (value, end int) {
	for shift := 0; shift < 21 && at < len(data); shift += 7 {
		next := int(data[at])
		at++
		value |= next & 0x7f << shift
		if next < 0x80 {
			return value>>1 ^ -(value & 1), at
		}
	}
	return 0, len(data)
}
