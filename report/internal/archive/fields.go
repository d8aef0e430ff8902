package archive

import (
	"fmt"
	"slices"

	"github.com/xpd-platform/xpd/internal/eventfields"
	"github.com/xpd-platform/xpd/report/months"
)

// The columns of an archive never change, so that files and checksums stay compatible with earlier releases. Any other field of an
// event is packed into the properties. Its name is in parentheses there, as the name of a real property cannot be.

func listPackedFields() []eventfields.Field {
	return slices.DeleteFunc(slices.Clone(eventfields.All()), func(f eventfields.Field) bool { return slices.Contains(months.Columns(), f.Name) })
}

// propertiesSQL returns the properties of the event e, with the packed fields.
func propertiesSQL() string {
	packed := listPackedFields()
	pairs := eventfields.Join(packed, func(f eventfields.Field) string {
		if f.Type == eventfields.Time {
			return fmt.Sprintf(`'(%s)', to_char(e.%[1]s%s)`, f.Name, asTextSQL)
		}
		return fmt.Sprintf(`'(%s)', e.%[1]s`, f.Name)
	})
	return `CASE WHEN num_nonnulls(` + eventfields.ListSQL(packed, "e.") + `) = 0 THEN e.properties ELSE coalesce(e.properties, '{}') ||
		jsonb_strip_nulls(jsonb_build_object(` + pairs + `)) END`
}

// unpackFieldsSQL selects the packed fields from the column properties, and the real properties as own_properties.
func unpackFieldsSQL() string {
	packed := listPackedFields()
	values := eventfields.Join(packed, func(f eventfields.Field) string {
		return fmt.Sprintf(`(properties ->> '(%s)')::%s AS %[1]s`, f.Name, f.Type)
	})
	names := eventfields.Join(packed, func(f eventfields.Field) string { return `'(` + f.Name + `)'` })
	return values + `,
		nullif(properties - ARRAY[` + names + `], '{}') AS own_properties`
}

// unpackedValuesSQL lists fields of a row that has the columns of unpackFieldsSQL, each after a prefix such as "a.".
func unpackedValuesSQL(fields []eventfields.Field, prefix string) string {
	return eventfields.Join(fields, func(f eventfields.Field) string {
		if f.Name == "properties" {
			return prefix + "own_properties"
		}
		return prefix + f.Name
	})
}
