package source

import (
	"path"
	"slices"
	"strings"
	"time"
)

// pattern selects files below a root directory.
type pattern struct {
	root   string
	parts  []string // glob for each path segment; ** matches any number of directories
	marker string   // name or suffix of the marker file that signals a complete upload, or "" if the feed uses none
}

// newPattern parses a path that may contain globs. A path without globs names a file, which need not exist yet, if it
// has an extension, and a directory otherwise.
func newPattern(fullPath, marker string) pattern {
	parts := strings.Split(fullPath, "/")
	i := slices.IndexFunc(parts, func(part string) bool { return strings.ContainsAny(part, "*[") })
	if last := len(parts) - 1; i < 0 && path.Ext(parts[last]) != "" && parts[last] != "." {
		i = last
	} else if i < 0 {
		return pattern{fullPath, []string{"**", "*"}, marker}
	}
	p := pattern{strings.Join(parts[:i], "/"), parts[i:], marker}
	if i == 1 && p.root == "" {
		p.root = "/"
	}
	if last := p.parts[len(p.parts)-1]; last == "" || last == "**" {
		p.parts = append(p.parts[:len(p.parts)-1], "**", "*")
	}
	return p
}

// singleName returns the file name if the pattern is one literal name, and "" otherwise. The name may turn out to be a
// directory.
func (p pattern) singleName() string {
	if len(p.parts) > 1 || strings.ContainsAny(p.parts[0], "*[") {
		return ""
	}
	return p.parts[0]
}

// matchesPattern reports whether the path segments in parts match pattern. If isDir is true, parts names a directory, and
// matchesPattern reports whether that directory can contain a match.
func matchesPattern(pattern, parts []string, isDir bool) bool {
	switch {
	case len(parts) == 0:
		return isDir == (len(pattern) > 0)
	case len(pattern) == 0, isIgnoredName(parts[0]) && parts[0] != pattern[0]:
		return false
	case pattern[0] == "**":
		return matchesPattern(pattern[1:], parts, isDir) || matchesPattern(pattern, parts[1:], isDir)
	}
	ok, _ := path.Match(pattern[0], parts[0]) // A malformed pattern matches nothing.
	return ok && matchesPattern(pattern[1:], parts[1:], isDir)
}

// isIgnoredName reports whether name is typical of a hidden, temporary or metadata file.
func isIgnoredName(name string) bool {
	return name == "" || strings.ContainsRune("._~", rune(name[0])) || strings.EqualFold(name, "Thumbs.db") ||
		slices.Contains([]string{".tmp", ".part", ".partial", ".filepart", ".crdownload", ".lock"}, strings.ToLower(path.Ext(name)))
}

// selectFiles returns the data files that match the pattern, and flags those without a current marker.
func (p pattern) selectFiles(files []File) []File {
	modified := make(map[string]time.Time, len(files))
	for _, f := range files {
		modified[f.Name] = f.Modified
	}
	files = slices.DeleteFunc(files, func(f File) bool {
		return !matchesPattern(p.parts, strings.Split(f.Name, "/"), false) || p.marker != "" && strings.HasSuffix(f.Name, p.marker)
	})
	for i, f := range files {
		files[i].unmarked = p.marker != "" && !p.hasCurrentMarker(f, modified)
	}
	return files
}

// hasCurrentMarker reports whether a marker was written after the file. An older marker belongs to an
// earlier upload. Equal times count, because SFTP and S3 give times in whole seconds. modified has the
// modification time of every listed file, by name.
func (p pattern) hasCurrentMarker(f File, modified map[string]time.Time) bool {
	names := []string{f.Name + p.marker, strings.TrimSuffix(f.Name, path.Ext(f.Name)) + p.marker, path.Join(path.Dir(f.Name), p.marker)}
	return slices.ContainsFunc(names, func(name string) bool {
		written, exists := modified[name]
		return exists && !written.Before(f.Modified)
	})
}
