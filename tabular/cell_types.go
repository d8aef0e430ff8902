package tabular

// CellType is the type with which a file stores a field.
type CellType uint8

// The types of fields. The type of an empty field has no meaning.
const (
	Untyped     CellType = iota // the format has no types, like CSV and XML
	TypeText                    // a string, or a value that is read as a string, such as a date or a list
	TypeNumber                  // a number, which has a point as its decimal mark in every locale
	TypeBoolean                 // true or false, in lower or upper case
	TypeJSON                    // the JSON text in a column that is declared as JSON
)

// CellTypes holds the types of a row's fields. It may be shorter than the row.
type CellTypes []CellType

// At returns the type of field i.
func (t CellTypes) At(i int) CellType {
	if i < 0 || i >= len(t) {
		return Untyped
	}
	return t[i]
}

// markNumbers returns the value of Row.Numeric.
func (t CellTypes) markNumbers() []bool {
	if t == nil {
		return nil
	}
	numeric := make([]bool, len(t))
	for i, cellType := range t {
		numeric[i] = cellType == TypeNumber
	}
	return numeric
}

// TypeOfJSON returns the type of the field for a valid JSON value.
func TypeOfJSON(value string) CellType {
	switch value[0] {
	case 't', 'f':
		return TypeBoolean
	case '"', '[', '{', 'n':
		return TypeText
	}
	return TypeNumber
}
