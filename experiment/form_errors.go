package experiment

import (
	"errors"
	"fmt"
	"slices"
)

// Mistakes is Validate for forms. It returns an error for each invalid field, so that users can fix them all at once.
// The result is empty exactly if Validate returns nil.
func (d Definition) Mistakes() []*InvalidError {
	first := d.Validate()
	if first == nil {
		return nil
	}
	found := []error{first, validateName("name", d.Name), d.validateRamp(), d.validateRequires(), d.validateSize(), validateRule("eligible", d.Eligible)}
	if d.Start != nil && d.End != nil && !d.End.After(*d.Start) {
		found = append(found, invalid("end", "must be after start"))
	}
	for i, t := range d.Treatments {
		found = append(found, t.validate(fmt.Sprintf("treatments[%d]", i)))
	}
	for i, m := range d.Metrics {
		found = append(found, m.validate(fmt.Sprintf("metrics[%d]", i)))
	}
	var out []*InvalidError
	for _, err := range append(found, validateTreatments(d.Treatments), validateMetrics(d.Metrics)) {
		if e, ok := errors.AsType[*InvalidError](err); ok && !slices.ContainsFunc(out, func(o *InvalidError) bool { return o.Field == e.Field }) {
			out = append(out, e)
		}
	}
	return out
}
