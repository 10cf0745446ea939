package pebblewal

import "sync"

// CloseUnflushed closes the DB, and leaves its newest batches only in the log, as a crash does.
func (db *DB) CloseUnflushed() error {
	db.shutOnce = sync.OnceValue(func() error {
		db.endCalls()
		return db.shut()
	})
	return db.Close()
}
