package csvimport

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/tabular"
)

// propertiesColumn has an object with all properties of an event.
const propertiesColumn = "properties"

// propertyColumns read what rows say about their events, by the names of columns: no flag asks
// for them. So what no event can have is left out as any other column is, with a remark.
type propertyColumns struct {
	object  int              // place of the column with all of them; -1: there is none
	each    []propertyColumn // with one of them
	flagged map[string]bool  // what flags have made something else of, such as the unit

	found   map[string]bool
	refused int64
	why     error // the first was
}

type propertyColumn struct {
	place int
	name  string
}

// newPropertyColumns leaves out the columns that flags name for something else. Those in asked are
// properties, too, whatever they are called.
func newPropertyColumns(t *tabular.Table, named, asked []string) (*propertyColumns, error) {
	p := &propertyColumns{object: -1, flagged: map[string]bool{}, found: map[string]bool{}}
	var places []int
	for _, name := range named {
		if place, err := findOptional(t, name); err == nil {
			places = append(places, place)
		}
	}
	p.object = slices.IndexFunc(t.Header, func(name string) bool { return strings.EqualFold(tabular.Trim(name), propertiesColumn) })
	if slices.Contains(places, p.object) {
		p.object = -1
	}
	for place, header := range t.Header {
		name, ofObject := cutPrefixFold(tabular.Trim(header), propertiesColumn+".")
		if !ofObject {
			var alone bool
			if name, alone = cutPrefixFold(name, "property_"); !alone {
				continue
			}
		}
		switch {
		case slices.Contains(places, place):
			p.flagged[name] = true
		case !ofObject || p.object < 0: // else the object has it, too, as what it was
			p.each = append(p.each, propertyColumn{place, name})
		}
	}
	for _, name := range asked {
		place, err := t.Column(name)
		if err != nil {
			return nil, err
		}
		p.each = append(p.each, propertyColumn{place, strings.Join(strings.Fields(name), "_")})
	}
	return p, nil
}

func cutPrefixFold(s, prefix string) (string, bool) {
	if len(s) <= len(prefix) || !strings.EqualFold(s[:len(prefix)], prefix) {
		return s, false
	}
	return s[len(prefix):], true
}

// read returns nil if a row has no properties. item may be empty.
func (p *propertyColumns) read(fields []string, item string) map[string]experiment.Value {
	var all map[string]experiment.Value
	if item != "" {
		all = p.add(all, client.ItemProperty, experiment.StringValue(item))
	}
	if p.object >= 0 {
		if cell := tabular.Trim(fields[p.object]); cell != "" {
			all = p.readObject(all, cell)
		}
	}
	for _, c := range p.each {
		if cell := tabular.Trim(fields[c.place]); cell != "" {
			all = p.add(all, c.name, propertyOf(cell))
		}
	}
	return all
}

func (p *propertyColumns) readObject(all map[string]experiment.Value, cell string) map[string]experiment.Value {
	var members map[string]json.RawMessage
	if json.Unmarshal([]byte(cell), &members) != nil {
		p.refuse(fmt.Errorf("%s must be a JSON object", propertiesColumn))
		return all
	}
	for _, name := range slices.Sorted(maps.Keys(members)) { // sorted, so that it is the same each time
		var v experiment.Value
		switch {
		case p.flagged[name] || string(members[name]) == "null":
		case v.UnmarshalJSON(members[name]) != nil:
			p.refuse(fmt.Errorf("%s.%s must be a text, a number, true or false", propertiesColumn, name))
		default:
			all = p.add(all, name, v)
		}
	}
	return all
}

// add returns all with one more, if there may be one more, and it has none of that name.
func (p *propertyColumns) add(all map[string]experiment.Value, name string, v experiment.Value) map[string]experiment.Value {
	if _, known := all[name]; known {
		return all
	}
	if err := experiment.ValidateProperty(name, v); err != nil {
		p.refuse(err)
		return all
	}
	if len(all) == experiment.MaxProperties {
		p.refuse(fmt.Errorf("%s.%s is one more than the %d that an event can have", propertiesColumn, name, experiment.MaxProperties))
		return all
	}
	if all == nil {
		all = map[string]experiment.Value{}
	}
	all[name] = v
	if len(p.found) <= experiment.MaxProperties {
		p.found[name] = true
	}
	return all
}

func (p *propertyColumns) refuse(why error) {
	if p.refused++; p.why == nil {
		p.why = why
	}
}

func (p *propertyColumns) remarks() []string {
	var all []string
	if names := slices.Sorted(maps.Keys(p.found)); len(names) > experiment.MaxProperties {
		all = append(all, "events have many properties, such as "+names[0])
	} else if len(names) > 0 {
		all = append(all, "events have the properties "+strings.Join(names, ", "))
	}
	if p.refused > 0 {
		all = append(all, fmt.Sprintf("properties were left out (%d), first because %v", p.refused, p.why))
	}
	return all
}

// propertyOf reads a cell by itself, whatever else its column has. 007, 12e5 and whole numbers
// that are too long for 64 bits are rather codes.
func propertyOf(cell string) experiment.Value {
	switch {
	case strings.EqualFold(cell, "true"):
		return experiment.BoolValue(true)
	case strings.EqualFold(cell, "false"):
		return experiment.BoolValue(false)
	case strings.Trim(cell, "-.0123456789") != "" || !json.Valid([]byte(cell)):
		return experiment.StringValue(cell)
	}
	if n, err := strconv.ParseInt(cell, 10, 64); err == nil {
		return experiment.IntValue(n)
	}
	if v, err := strconv.ParseFloat(cell, 64); err == nil && strings.Contains(cell, ".") {
		return experiment.FloatValue(v)
	}
	return experiment.StringValue(cell)
}

// propertyBytes returns how much longer the properties make the lines of a part.
func propertyBytes(events []client.ImportedEvent) int {
	size := 0
	for _, e := range events {
		if len(e.Properties) > 0 {
			n, _ := jsonSize(e.Properties) // they were read from JSON, or cells
			size += n
		}
	}
	return size
}

// describeProperties says what e has beside its amounts, for people.
func describeProperties(e client.ImportedEvent) string {
	var text strings.Builder
	for _, name := range slices.Sorted(maps.Keys(e.Properties)) {
		value, _ := e.Properties[name].MarshalJSON() // likewise
		fmt.Fprintf(&text, ", %s %s", name, value)
	}
	return text.String()
}
