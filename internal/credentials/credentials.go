// Package credentials reads a host's credentials file, which holds the credentials for external systems, one per line:
//
//	s3.id = AKIAIOSFODNN7EXAMPLE
//
// The rest of xpd refers to credentials by name. Errors from this package never contain a credential.
package credentials

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

// File is a parsed credentials file.
type File struct {
	Path   string
	values map[string]string
}

// PathNextTo returns the path of the credentials file, which is in the same directory as the cluster's secret file.
func PathNextTo(secretPath string) string { return filepath.Join(filepath.Dir(secretPath), "keys") }

// Read reads the credentials file at path. A missing file is treated as empty.
func Read(path string) (File, error) {
	text, err := os.ReadFile(path)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return File{}, fmt.Errorf("read the credentials file: %w", err)
	}
	return Parse(path, text)
}

var keyLine = regexp.MustCompile(`^([A-Za-z0-9][A-Za-z0-9._-]*)[ \t]*[=:][ \t]*([^\x00-\x1f]*)$`)

// Parse parses the text of a credentials file. The path is used in error messages.
func Parse(path string, text []byte) (File, error) {
	f := File{path, map[string]string{}}
	lines := strings.NewReplacer("\r\n", "\n", "\r", "\n").Replace(strings.TrimPrefix(string(text), "\ufeff"))
	for i, line := range strings.Split(lines, "\n") {
		if line = strings.TrimSpace(line); line == "" || line[0] == '#' {
			continue
		}
		m := keyLine.FindStringSubmatch(line)
		if m == nil {
			return File{}, fmt.Errorf("%s, line %d: expected NAME = KEY, in UTF-8", path, i+1)
		}
		if _, duplicate := f.values[m[1]]; duplicate {
			return File{}, fmt.Errorf("%s, line %d: an earlier line already defines a credential with this name", path, i+1)
		}
		f.values[m[1]] = unquote(m[2])
	}
	return f, nil
}

func unquote(s string) string {
	if len(s) >= 2 && s[0] == s[len(s)-1] && (s[0] == '"' || s[0] == '\'') {
		return s[1 : len(s)-1]
	}
	return s
}

// Get returns the named credentials, or an error that lists the missing names.
func (f File) Get(names ...string) (map[string]string, error) {
	values := map[string]string{}
	var missing []string
	for _, name := range names {
		if values[name] = f.values[name]; values[name] == "" {
			missing = append(missing, name)
		}
	}
	if len(missing) > 0 && len(f.values) == 0 {
		return nil, fmt.Errorf("the credentials file %s is empty or missing, but must define %s: add a line NAME = KEY for each name", f.Path, strings.Join(missing, ", "))
	}
	if len(missing) > 0 {
		return nil, fmt.Errorf("the credentials file %s does not define %s: add a line NAME = KEY for each name", f.Path, strings.Join(missing, ", "))
	}
	return values, nil
}

// Names returns the sorted names of the credentials that have a value.
func (f File) Names() []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(f.values)), func(name string) bool { return f.values[name] == "" })
}
