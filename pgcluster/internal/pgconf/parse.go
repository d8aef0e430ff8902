package pgconf

import (
	"os"
	"path/filepath"
	"strings"
)

const maxIncludes = 10 // the maximum nesting depth of include directives, as in PostgreSQL

// readConfFile reads the settings of a configuration file and of its included files into found.
func (f Foreign) readConfFile(path string, found map[string]string, depth int) error {
	b, err := f.Owner.ReadFile(path)
	if err != nil {
		return err
	}
	for line := range strings.Lines(string(b)) {
		name, value, ok := parseSetting(line)
		if !ok {
			continue
		}
		if !isInclude(name) {
			found[name] = value
			continue
		}
		err := f.readIncluded(path, name, value, depth, func(file string) error { return f.readConfFile(file, found, depth+1) })
		if err != nil {
			return err
		}
	}
	return nil
}

// readRules returns the lines of pg_hba.conf or pg_ident.conf, with includes expanded. After an error, it returns only
// the preceding lines, because a later rule could admit a client that a missing rule would reject.
func (f Foreign) readRules(path string, depth int) (lines []string, err error) {
	b, err := f.Owner.ReadFile(path)
	for _, line := range ruleLines(string(b)) {
		fields := ruleFields(line)
		if !f.Version.RuleIncludes || len(fields) != 2 || !isInclude(fields[0][0]) {
			lines = append(lines, line)
			continue
		}
		err := f.readIncluded(path, fields[0][0], strings.Trim(fields[1][0], `"`), depth, func(file string) error {
			more, err := f.readRules(file, depth+1)
			lines = append(lines, more...)
			return err
		})
		if err != nil {
			return lines, err
		}
	}
	return lines, err
}

func isInclude(word string) bool {
	return word == "include" || word == "include_if_exists" || word == "include_dir"
}

// readIncluded calls read for each file that an include directive names. The depth limit stops include cycles.
func (f Foreign) readIncluded(from, directive, target string, depth int, read func(file string) error) error {
	if !filepath.IsAbs(target) {
		target = filepath.Join(filepath.Dir(from), target)
	}
	files := []string{target}
	if directive == "include_dir" {
		var err error
		if files, err = f.Owner.Glob(filepath.Join(target, "[^.]*.conf")); err != nil {
			return err
		}
	}
	for _, file := range files {
		if depth >= maxIncludes || (directive == "include_if_exists" && !exists(file)) {
			continue
		}
		if err := read(file); err != nil {
			return err
		}
	}
	return nil
}

func exists(path string) bool {
	_, err := os.Lstat(path)
	return err == nil
}

// parseSetting parses a line of postgresql.conf: a name, an optional equals sign, and a quoted or unquoted value.
func parseSetting(line string) (name, value string, ok bool) {
	name, value, ok = parseLine(line, unescapeSetting)
	return strings.ToLower(name), value, ok
}

// parseAssignment is like parseSetting for Debian's environment file. Names are case-sensitive, and a backslash makes
// the next character literal.
func parseAssignment(line string) (name, value string, ok bool) {
	return parseLine(line, func(rest string) (byte, int) { return rest[0], 1 })
}

// unescapeFunc decodes the escape sequence in rest, the text after a backslash. It returns the character and the number
// of bytes consumed.
type unescapeFunc func(rest string) (c byte, length int)

// unescapeSetting decodes PostgreSQL's escape sequences: some C-style letters, and up to three octal digits.
func unescapeSetting(rest string) (c byte, length int) {
	if i := strings.IndexByte("bfnrt", rest[0]); i >= 0 {
		return "\b\f\n\r\t"[i], 1
	}
	for ; length < min(3, len(rest)) && '0' <= rest[length] && rest[length] <= '7'; length++ {
		c = c<<3 + rest[length] - '0'
	}
	if length == 0 {
		return rest[0], 1
	}
	return c, length
}

func parseLine(line string, unescape unescapeFunc) (name, value string, ok bool) {
	line = strings.TrimSpace(line)
	end := strings.IndexAny(line, " \t='#")
	if end <= 0 {
		return "", "", false
	}
	name = line[:end]
	rest := strings.TrimSpace(strings.TrimPrefix(strings.TrimSpace(line[end:]), "="))
	if quoted, isQuoted := strings.CutPrefix(rest, "'"); isQuoted {
		value, ok = unquote(quoted, unescape)
		return name, value, ok
	}
	value, _, _ = strings.Cut(rest, "#")
	fields := strings.Fields(value)
	if len(fields) == 0 {
		return "", "", false
	}
	return name, fields[0], true
}

// unquote reads up to the closing quote. Two quotes stand for one.
func unquote(s string, unescape unescapeFunc) (string, bool) {
	var b strings.Builder
	for i := 0; i < len(s); i++ {
		c := s[i]
		next := i+1 < len(s)
		switch {
		case c == '\'' && (!next || s[i+1] != '\''):
			return b.String(), true
		case c == '\'':
			i++
		case c == '\\' && next:
			var length int
			c, length = unescape(s[i+1:])
			i += length
		}
		b.WriteByte(c)
	}
	return "", false
}

// ruleLines returns the lines of pg_hba.conf or pg_ident.conf, without blank lines and comments. A trailing backslash
// continues a line.
func ruleLines(content string) []string {
	var lines []string
	for line := range strings.Lines(strings.ReplaceAll(content, "\\\n", " ")) {
		line = strings.TrimSpace(line)
		if line != "" && !strings.HasPrefix(line, "#") {
			lines = append(lines, line)
		}
	}
	return lines
}

// ruleFields splits a rule into fields as PostgreSQL does. Whitespace ends a field unless it is quoted or follows a
// comma, which separates the values within a field. Quotes are kept, because they turn a keyword into a name.
func ruleFields(line string) [][]string {
	var fields [][]string
	more := false // whether the next value belongs to the same field
	for {
		line = strings.TrimLeft(line, " \t,")
		if line == "" || line[0] == '#' {
			return fields
		}
		end, quoted := 0, false
		for ; end < len(line) && (quoted || !strings.ContainsRune(" \t,", rune(line[end]))); end++ {
			if line[end] == '"' {
				quoted = !quoted
			}
		}
		if more {
			fields[len(fields)-1] = append(fields[len(fields)-1], line[:end])
		} else {
			fields = append(fields, []string{line[:end]})
		}
		line = line[end:]
		more = strings.HasPrefix(line, ",")
	}
}
