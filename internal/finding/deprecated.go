package finding

import "slices"

// OfBackups reports whether the code belongs to a finding about backups.
//
// Deprecated: Use explain.IsAboutBackups, which also knows later codes.
func (c Code) OfBackups() bool {
	return slices.Contains([]Code{"XPD-D033", "XPD-D043", "XPD-D044", "XPD-D045", "XPD-D046", "XPD-D047", "XPD-D048", "XPD-D055", "XPD-D056"}, c)
}
