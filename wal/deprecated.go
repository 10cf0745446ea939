package wal

import "github.com/tidemark/tidemark/internal/warnings"

// This file has the code for the deprecated names. Those are Options.Direct and Stats.Direct.

// warnOfDirect tells a program that asks for direct writes that it gets none. The option allows
// that, and always has on file systems without them.
func (l *Log) warnOfDirect(dir string, o Options) {
	if o.Direct && o.Sync == SyncAlways {
		l.logger.WarnContext(warnings.Harmless, "wal: Options.Direct: groups are written through the page cache here", "dir", dir)
	}
}
