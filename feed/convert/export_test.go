package convert

// SetSortRunBytes sets the memory beyond which sum_lines sorts on disk.
func (c *Converter) SetSortRunBytes(n int) { c.sortRunBytes = n }
