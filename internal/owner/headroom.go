package owner

// Headroom is embedded in wal.Options.
type Headroom struct{ bytes int64 }

func (h *Headroom) headroomBytes() *int64 { return &h.bytes }

// LogOptions is *wal.Options.
type LogOptions interface{ headroomBytes() *int64 }

// SetHeadroom keeps a log from reserving the last bytes of its disk in advance. Records may still take them, in segments
// of 1/1024 of the free space. It is for a server, whose many logs would otherwise reserve what it wants to keep free.
func SetHeadroom(o LogOptions, bytes int64) { *o.headroomBytes() = bytes }

// HeadroomOf returns the bytes of SetHeadroom, or 0.
func HeadroomOf(o LogOptions) int64 { return *o.headroomBytes() }
