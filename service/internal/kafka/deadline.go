package kafka

import "time"

// deadline is the time at which the reads or the writes of a socket fail. To move it changes a timer of the runtime. So
// it lies a little later than it must, and serves many requests. The zero value has not been set.
type deadline struct{ at time.Time }

// renew makes the deadline end after patience, or up to 1 % later. It reports whether the socket needs the new time.
func (d *deadline) renew(patience time.Duration) (moved bool) {
	slack := patience / 100
	if left := time.Until(d.at); left >= patience && left-patience <= slack {
		return false
	}
	d.at = time.Now().Add(patience).Add(slack)
	return true
}
