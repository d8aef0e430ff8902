package tables

import (
	"encoding/json"
	"fmt"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/eventfields"
)

// plainColumn has the values of one plain field. Only the slice for the field's type is used.
type plainColumn struct {
	integers []*int64
	floats   []*float64
	texts    []*string
}

func (c *plainColumn) append(f eventfields.Field, e *experiment.Event) {
	switch value := f.In(e).(type) {
	case **int64:
		c.integers = append(c.integers, *value)
	case **float64:
		c.floats = append(c.floats, *value)
	case *string:
		c.texts = append(c.texts, textOrNull(*value))
	case *map[string]experiment.Value:
		c.texts = append(c.texts, textOrNull(EncodeProperties(*value)))
	}
}

// toArray returns the argument for a parameter of plainParametersSQL.
func (c *plainColumn) toArray(f eventfields.Field) any {
	if f.Type == eventfields.Integer {
		return c.integers
	}
	if f.Type == eventfields.Float {
		return c.floats
	}
	return c.texts
}

// plainParametersSQL returns one array parameter for each plain field. The first parameter has the number first.
func plainParametersSQL(first int) string {
	number := first - 1
	return eventfields.Join(eventfields.Plain(), func(f eventfields.Field) string {
		if number++; f.Type == eventfields.JSON {
			f.Type = eventfields.Text
		}
		return fmt.Sprintf("$%d::%s[]", number, f.Type)
	})
}

// plainValuesSQL selects the plain fields from the parameters of plainParametersSQL, which have the alias e.
func plainValuesSQL() string {
	return eventfields.Join(eventfields.Plain(), func(f eventfields.Field) string {
		if f.Type == eventfields.JSON {
			return "e." + f.Name + "::jsonb"
		}
		return "e." + f.Name
	})
}

// PlainColumnsSQL lists the plain fields, each after a prefix such as "e.".
func PlainColumnsSQL(prefix string) string { return eventfields.ListSQL(eventfields.Plain(), prefix) }

// EncodeProperties returns the properties as JSON, or "" if there are none.
func EncodeProperties(properties map[string]experiment.Value) string {
	if len(properties) == 0 {
		return ""
	}
	text, _ := json.Marshal(properties) // valid values can always be encoded
	return string(text)
}

func textOrNull(s string) *string {
	if s == "" {
		return nil
	}
	return &s
}
