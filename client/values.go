package client

import "math"

// StringOr returns the value called name, or otherwise where the unit has no treatment,
// its treatment no such value, or that another type.
func (t Treatment) StringOr(name, otherwise string) string { return valueOr(t, name, otherwise) }

// BoolOr is StringOr for a bool.
func (t Treatment) BoolOr(name string, otherwise bool) bool { return valueOr(t, name, otherwise) }

// IntOr is StringOr for a whole number, also one that was written as 4.0.
func (t Treatment) IntOr(name string, otherwise int64) int64 {
	if f, ok := t.Values[name].Any().(float64); ok && f == math.Trunc(f) && math.Abs(f) < 1<<63 {
		return int64(f)
	}
	return valueOr(t, name, otherwise)
}

// FloatOr is StringOr for any number.
func (t Treatment) FloatOr(name string, otherwise float64) float64 {
	if whole, ok := t.Values[name].Any().(int64); ok {
		return float64(whole)
	}
	return valueOr(t, name, otherwise)
}

func valueOr[T any](t Treatment, name string, otherwise T) T {
	if v, ok := t.Values[name].Any().(T); ok {
		return v
	}
	return otherwise
}
