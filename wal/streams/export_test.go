package streams

// Moved is Stats().MovedRecords for a caller that must not wait for the file system.
func (s *Set) Moved() uint64 { return s.cleaner.moved.Load() }
