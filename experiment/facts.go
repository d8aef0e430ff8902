package experiment

// Facts are what a rule may ask about a unit.
type Facts struct {
	Unit Unit

	// Attributes came with the request: string, bool, int64, float64, or []any of these.
	Attributes map[string]any
	Stored     StoredAttributes // may be nil

	// InSegment reports whether the unit is in a saved segment. Its error says that there is
	// no such segment, or that its own rule failed.
	InSegment func(segment string) (bool, error)
}

// Rule decides by facts who an experiment is for. Its error means that it cannot tell, such
// as for want of an attribute.
type Rule interface {
	Match(f Facts) (bool, error)
}
