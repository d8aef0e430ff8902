package csvimport

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/property"
	"github.com/xpd-platform/xpd/tabular"
	"github.com/xpd-platform/xpd/tabular/cells"
)

// propertiesColumn is the name of the column that holds a JSON object with all properties of an event.
const propertiesColumn = "properties"

// propertyColumns reads event properties. Property columns are usually recognized by name, without the user requesting
// them. An invalid property is therefore dropped with a note to the user, and does not reject the line.
type propertyColumns struct {
	object int              // the index of propertiesColumn, or -1
	single []propertyColumn // the columns that hold one property each
	mapped map[string]bool  // properties that are mapped to another field, such as the unit

	mappedIndexes []int // the columns that are mapped to other fields
	readsRejects  bool  // the file is the rejects file of an earlier import

	mark cells.Mark // the configured decimal mark

	// found holds the names of the properties that were read.
	found    map[string]bool
	dropped  int64 // the number of invalid properties that were dropped
	firstErr error // the reason for the first dropped property

	keptAsText map[string]string // by property, a note on the first untyped cell that resembles a number
}

type propertyColumn struct {
	index int
	name  string

	isMember bool // the column is named properties.NAME, as are the columns into which a reader flattens propertiesColumn
}

// newPropertyColumns finds the property columns of t. It skips the columns in mappedColumns, which are mapped to other
// fields. The columns in requested are properties regardless of their names.
func newPropertyColumns(t *tabular.Table, mappedColumns, requested []string, mark cells.Mark) (*propertyColumns, error) {
	p := &propertyColumns{object: -1, mark: mark, mapped: map[string]bool{}, found: map[string]bool{}, keptAsText: map[string]string{}}
	_, p.readsRejects = metadataColumns(t.Header)
	for _, name := range mappedColumns {
		if index, err := findOptional(t, name); err == nil {
			p.mappedIndexes = append(p.mappedIndexes, index)
		}
	}
	p.object = slices.IndexFunc(t.Header, func(name string) bool { return strings.EqualFold(tabular.Trim(name), propertiesColumn) })
	if slices.Contains(p.mappedIndexes, p.object) {
		p.object = -1
	}
	for index, header := range t.Header {
		name, isObjectMember := cutPrefixFold(tabular.Trim(header), propertiesColumn+".")
		if !isObjectMember {
			var hasPrefix bool
			if name, hasPrefix = cutPrefixFold(name, "property_"); !hasPrefix {
				continue
			}
		}
		if slices.Contains(p.mappedIndexes, index) {
			p.mapped[name] = true
		} else {
			p.single = append(p.single, propertyColumn{index, name, isObjectMember})
		}
	}
	for _, name := range requested {
		index, err := t.Column(name)
		if err != nil {
			return nil, err
		}
		p.single = append(p.single, propertyColumn{index: index, name: strings.Join(strings.Fields(name), "_")})
	}
	return p, nil
}

func cutPrefixFold(s, prefix string) (string, bool) {
	if len(s) <= len(prefix) || !strings.EqualFold(s[:len(prefix)], prefix) {
		return s, false
	}
	return s[len(prefix):], true
}

// read returns the line's properties, or nil if it has none. A non-empty item is added as the ID of the purchased or
// viewed item.
func (p *propertyColumns) read(row tabular.Row, item string) map[string]experiment.Value {
	var properties map[string]experiment.Value
	if item != "" {
		properties = p.add(properties, client.ItemProperty, experiment.StringValue(item))
	}
	members := p.readObject(row.Fields)
	if len(members) > 0 {
		properties = p.addMembers(properties, members)
	}
	for _, c := range p.single {
		if cell := tabular.Trim(row.Fields[c.index]); cell == tabular.Uncalculated {
			p.drop(fmt.Errorf("%s %w", c.name, cells.ErrUncalculated))
		} else if cell != "" && !c.repeatsMember(cell, members) {
			properties = p.add(properties, c.name, p.parseCell(c.name, cell, row.Types.At(c.index)))
		}
	}
	return properties
}

// listCleared returns the properties for which the file has a column, although a line with the given properties has no value.
func (p *propertyColumns) listCleared(row tabular.Row, properties map[string]experiment.Value) (names []string) {
	if p.hasObject(row) {
		return []string{experiment.AllProperties}
	}
	for _, c := range p.single {
		if _, hasValue := properties[c.name]; !hasValue {
			names = append(names, c.name)
		}
	}
	return names
}

// hasObject reports whether a row has propertiesColumn, possibly empty. The header of a JSON file always has that column, and so does
// the rejects file of such a file, which cannot tell an omitted cell from an empty one.
func (p *propertyColumns) hasObject(row tabular.Row) bool {
	if p.object < 0 {
		return false
	}
	isOmitted := p.object < len(row.Omitted) && row.Omitted[p.object]
	return row.Fields[p.object] != "" || !isOmitted && !p.readsRejects
}

// repeatsMember reports whether a cell only repeats one of the members of propertiesColumn, which has the original type.
func (c propertyColumn) repeatsMember(cell string, members map[string]json.RawMessage) bool {
	if !c.isMember {
		return false
	}
	for i, r := range c.name + "." {
		if r == '.' && bytes.IndexAny(members[c.name[:i]], "{[") == 0 { // addMembers has reported the nested value.
			return true
		}
	}
	var text string
	member := members[c.name]
	return member != nil && (string(member) == cell || json.Unmarshal(member, &text) == nil && tabular.Trim(text) == cell)
}

// readObject returns the members of the line's propertiesColumn, if there are any.
func (p *propertyColumns) readObject(fields []string) map[string]json.RawMessage {
	if p.object < 0 {
		return nil
	}
	var members map[string]json.RawMessage
	if cell := tabular.Trim(fields[p.object]); cell != "" && json.Unmarshal([]byte(cell), &members) != nil {
		p.drop(fmt.Errorf("%s must be a JSON object", propertiesColumn))
	}
	return members
}

// addMembers adds the members of a JSON object to properties, and returns the map.
func (p *propertyColumns) addMembers(properties map[string]experiment.Value, members map[string]json.RawMessage) map[string]experiment.Value {
	for _, name := range slices.Sorted(maps.Keys(members)) { // sorted for a deterministic result
		var v experiment.Value
		switch {
		case p.mapped[name] || string(members[name]) == "null":
		case v.UnmarshalJSON(members[name]) != nil || v.IsJSON():
			p.drop(fmt.Errorf("%s.%s must be a string, a number, true or false", propertiesColumn, name))
		default:
			properties = p.add(properties, name, v)
		}
	}
	return properties
}

// add adds a property to properties and returns the map. It drops a property that is invalid, exceeds the limit or
// contradicts an earlier value.
func (p *propertyColumns) add(properties map[string]experiment.Value, name string, v experiment.Value) map[string]experiment.Value {
	if earlier, known := properties[name]; known {
		if property.Format(earlier.Any()) != property.Format(v.Any()) {
			p.drop(fmt.Errorf("%s.%s has two different values in one line", propertiesColumn, name))
		}
		return properties
	}
	if err := experiment.ValidateProperty(name, v); err != nil {
		p.drop(err)
		return properties
	}
	if len(properties) == experiment.MaxProperties {
		p.drop(fmt.Errorf("%s.%s exceeds the limit of %d properties per event", propertiesColumn, name, experiment.MaxProperties))
		return properties
	}
	if properties == nil {
		properties = map[string]experiment.Value{}
	}
	properties[name] = v
	if len(p.found) <= experiment.MaxProperties {
		p.found[name] = true
	}
	return properties
}

func (p *propertyColumns) drop(reason error) {
	if p.dropped++; p.firstErr == nil {
		p.firstErr = reason
	}
}

func (p *propertyColumns) remarks() []string {
	var properties []string
	if names := slices.Sorted(maps.Keys(p.found)); len(names) > experiment.MaxProperties {
		properties = append(properties, "events have many properties, such as "+names[0])
	} else if len(names) > 0 {
		properties = append(properties, "events have the properties "+strings.Join(names, ", "))
	}
	properties = append(properties, slices.Sorted(maps.Values(p.keptAsText))...)
	if p.dropped > 0 {
		properties = append(properties, fmt.Sprintf("invalid properties were dropped (%d); first reason: %v", p.dropped, p.firstErr))
	}
	return properties
}

// parseCell returns the value of a property's cell, and notes the first untyped cell that resembles a value of another type.
func (p *propertyColumns) parseCell(name, cell string, cellType tabular.CellType) experiment.Value {
	if cellType == tabular.Untyped {
		cell = cells.UseDecimalPoint(cell, p.mark)
	}
	switch v := cells.ParseProperty(cell, cellType).(type) {
	case bool:
		return experiment.BoolValue(v)
	case int64:
		return experiment.IntValue(v)
	case float64:
		return experiment.FloatValue(v)
	case string:
		cell = v
	}
	if cellType == tabular.Untyped && p.keptAsText[name] == "" {
		if note := p.describeText(name, cell); note != "" {
			p.keptAsText[name] = note
		}
	}
	return experiment.StringValue(cell)
}

// describeText returns a note on an untyped cell that stays text although it resembles a number, and otherwise "".
func (p *propertyColumns) describeText(name, cell string) string {
	if withPoint := cells.UseDecimalPoint(cell, cells.Comma); withPoint != cell && p.mark == cells.MarkUnknown {
		return fmt.Sprintf("values of the property %s such as %.40q stay text: to read that value as %.40s, pass --decimal-mark comma", name, cell, withPoint)
	}
	if similar := findSimilarLiteral(cell); similar != cell {
		return fmt.Sprintf("values of the property %s such as %.40q stay text, so a filter for %.40s does not match them", name, cell, similar)
	}
	return ""
}

// findSimilarLiteral returns 2.1 for 2.10. It returns the cell itself if that resembles no decimal number.
func findSimilarLiteral(cell string) string {
	if strings.Trim(cell, "-.0123456789") == "" && json.Valid([]byte(cell)) {
		return cells.SpellProperty(cell, tabular.TypeNumber, cells.Point)
	}
	return cell
}

// normalize rewrites the typed cells that are only properties, so that they keep their values in the rejects file, which has no types.
func (p *propertyColumns) normalize(row tabular.Row) {
	for _, c := range p.single {
		if !slices.Contains(p.mappedIndexes, c.index) {
			row.Fields[c.index] = cells.SpellProperty(row.Fields[c.index], row.Types.At(c.index), p.mark)
		}
	}
}

// propertyBytes returns the bytes that the events' properties add to a part of a bulk import.
func propertyBytes(events []client.ImportedEvent) int {
	size := 0
	for _, e := range events {
		if len(e.Properties) > 0 {
			n, _ := jsonSize(e.Properties) // parsed values can always be encoded
			size += n
		}
	}
	return size
}

// describeProperties formats the properties of e for a dry run.
func describeProperties(e client.ImportedEvent) string {
	var text strings.Builder
	for _, name := range slices.Sorted(maps.Keys(e.Properties)) {
		value, _ := e.Properties[name].MarshalJSON() // parsed values can always be encoded
		fmt.Fprintf(&text, ", %s %s", name, value)
	}
	return text.String()
}
