package source

import (
	"path"
	"slices"
	"strings"
)

// pattern says which files below a folder are meant.
type pattern struct {
	root   string
	parts  []string // of their paths; ** is any folders
	marker string
}

// newPattern takes a name with an ending for a file, which may be yet to come, and any other for a folder.
func newPattern(whole, marker string) pattern {
	parts := strings.Split(whole, "/")
	i := slices.IndexFunc(parts, func(part string) bool { return strings.ContainsAny(part, "*[") })
	if last := len(parts) - 1; i < 0 && path.Ext(parts[last]) != "" && parts[last] != "." {
		i = last
	} else if i < 0 {
		return pattern{whole, []string{"**", "*"}, marker}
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

// single returns the name of the one file that is meant, which may turn out to be a folder; or "".
func (p pattern) single() string {
	if len(p.parts) > 1 || strings.ContainsAny(p.parts[0], "*[") {
		return ""
	}
	return p.parts[0]
}

// matches reports whether a path is that of a file that is meant, or, if it is a folder's, may lead to one.
func matches(pattern, parts []string, folder bool) bool {
	switch {
	case len(parts) == 0:
		return folder == (len(pattern) > 0)
	case len(pattern) == 0, passedOver(parts[0]) && parts[0] != pattern[0]:
		return false
	case pattern[0] == "**":
		return matches(pattern[1:], parts, folder) || matches(pattern, parts[1:], folder)
	}
	ok, _ := path.Match(pattern[0], parts[0]) // a wrong pattern finds none
	return ok && matches(pattern[1:], parts[1:], folder)
}

// passedOver knows what programs call files that are being written, or are about others.
func passedOver(name string) bool {
	return name == "" || strings.ContainsRune("._~", rune(name[0])) || strings.EqualFold(name, "Thumbs.db") ||
		slices.Contains([]string{".tmp", ".part", ".partial", ".filepart", ".crdownload", ".lock"}, strings.ToLower(path.Ext(name)))
}

// choose returns those of all files below the root that are meant, and have their marker.
func (p pattern) choose(all []File) []File {
	there := make(map[string]bool, len(all))
	for _, f := range all {
		there[f.Name] = true
	}
	return slices.DeleteFunc(all, func(f File) bool {
		if !matches(p.parts, strings.Split(f.Name, "/"), false) {
			return true
		}
		marked := there[f.Name+p.marker] || there[strings.TrimSuffix(f.Name, path.Ext(f.Name))+p.marker] || there[path.Join(path.Dir(f.Name), p.marker)]
		return p.marker != "" && (!marked || strings.HasSuffix(f.Name, p.marker))
	})
}
