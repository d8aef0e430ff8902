package tabular

import (
	"slices"
	"strings"
	"unicode"
)

// The objects of one JSON or XML file can spell a name in different ways, such as unitPrice and unit_price.
// The functions in this file make one column of those spellings.

// normalizeSpelling returns the same key for names that differ only in case, spaces, underscores and hyphens.
// Unlike foldName, it keeps other symbols and the first character, so _id and id stay different.
func normalizeSpelling(name string) string {
	var key strings.Builder
	for i, r := range name {
		if i == 0 || r != '_' && r != '-' && r != ' ' {
			key.WriteRune(unicode.ToLower(r))
		}
	}
	return key.String()
}

// usesColumn reports whether the caller reads a column by its name. named holds the caller's column names, in lower case
// and without punctuation. The members of the JSON objects in Options.Objects are data, and keep their spelling.
func (o Options) usesColumn(name string, named map[string]bool) bool {
	if named[foldName(name)] {
		return true
	}
	isParent := func(object string) bool {
		return strings.HasPrefix(normalizeSpelling(name), normalizeSpelling(object)+".")
	}
	return o.Needed != nil && o.Needed(name) && !slices.ContainsFunc(o.Objects, isParent)
}

// chooseSpellings returns the header name for each column that the caller uses, by normalizeSpelling.
// Spellings stay separate columns if an object of the sample has several of them, or if the caller names several.
func (r *objectReader) chooseSpellings(o Options) map[string]string {
	columns, named := o.namedColumns(), map[string]bool{}
	for _, name := range columns {
		named[foldName(name)] = true
	}
	chosen, variants := map[string]string{}, map[string]string{}
	for _, name := range r.names {
		key := normalizeSpelling(name)
		first, repeated := chosen[key]
		if repeated {
			variants[first], variants[name] = key, key
		}
		if !repeated && o.usesColumn(name, named) || repeated && slices.Contains(columns, name) {
			chosen[key] = name
		}
	}
	separateSpellings(chosen, variants, columns)
	for _, object := range r.sample {
		separateSpellings(chosen, variants, object.names)
	}
	return chosen
}

// separateSpellings deletes a key from chosen if names contains two spellings of that key. variants maps spellings to keys.
func separateSpellings(chosen, variants map[string]string, names []string) {
	if len(variants) == 0 {
		return
	}
	seen := map[string]string{}
	for _, name := range names {
		key, isVariant := variants[name]
		if !isVariant {
			continue
		}
		if other, ok := seen[key]; ok && other != name {
			delete(chosen, key)
		}
		seen[key] = name
	}
}

// mergeSpellings keeps one spelling of each column in the header, and fills r.spellings.
func (r *objectReader) mergeSpellings(o Options) {
	chosen, names := r.chooseSpellings(o), r.names
	r.names, r.bytes, r.indexes, r.spellings = nil, 0, map[string]int{}, map[string]int{}
	r.addColumns(slices.DeleteFunc(names, func(name string) bool {
		headerName, merged := chosen[normalizeSpelling(name)]
		return merged && headerName != name
	}))
	for key, name := range chosen {
		r.spellings[key] = r.indexes[name]
	}
}

// findSpelling returns the column index for a name that the header spells differently. found is false if there is no such
// column, or if o also has the header's spelling, whose value then takes precedence.
func (r *objectReader) findSpelling(o *object, name string) (index int, found bool) {
	if len(r.spellings) == 0 {
		return 0, false
	}
	index, found = r.spellings[normalizeSpelling(name)]
	return index, found && !slices.Contains(o.names, r.names[index])
}
