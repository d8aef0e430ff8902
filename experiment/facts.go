package experiment

// Facts is the input of a targeting rule.
type Facts struct {
	Unit Unit

	// Attributes holds the attributes of the request. Each is a string, bool, int64, float64, or an []any of these.
	Attributes map[string]any
	Stored     StoredAttributes // may be nil

	// InSegment reports whether the unit is in a saved segment. It returns an error if the segment does not exist or
	// its rule fails.
	InSegment func(segment string) (bool, error)
}

// Rule is a compiled targeting rule. Match returns an error if the rule cannot be evaluated, for example because an
// attribute is missing.
type Rule interface {
	Match(f Facts) (bool, error)
}
