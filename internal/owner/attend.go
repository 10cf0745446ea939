package owner

// Attendant is embedded in wal.Log.
type Attendant func()

func (a Attendant) attend() { a() }

// Attend promises a writable wal.Log that the caller soon asks for the sync of each asynchronous append. The log then
// leaves the write to that sync, which saves a timer and two goroutines. If the caller does not ask, the log writes late.
func Attend(log interface{ attend() }) { log.attend() }
