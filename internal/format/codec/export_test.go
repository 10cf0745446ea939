package codec

// Use counts units as if c had encrypted them.
func (c *Codec) Use(units int64) { c.keys.(*ring).writer.Load().used.Add(units) }
