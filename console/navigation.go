package console

import (
	"slices"
	"strings"

	"github.com/xpd-platform/xpd/internal/access"
)

// navEntry is an entry of the navigation.
type navEntry struct {
	Path, Name string
	Roles      []access.Role // the entry is shown to viewers who have any of these roles
	Also       []string      // other first path segments for which the entry is highlighted
	Order      int           // the position in the navigation; lower numbers come first
}

func navEntries() []navEntry {
	dba := []access.Role{access.RoleDBA}
	all := slices.Concat([]navEntry{
		{Path: "experiments", Name: "Experiments", Roles: readerRoles(), Also: []string{"new-experiment"}, Order: 10},
		{Path: "flags", Name: "Flags", Roles: readerRoles(), Also: []string{"new-flag"}, Order: 12},
		{Path: "overview", Name: "Overview", Roles: readerRoles(), Also: []string{"power"}, Order: 15},
		{Path: "figures", Name: "Time series", Roles: readerRoles(), Order: 30},
		{Path: "sinks", Name: "Sinks", Roles: []access.Role{access.RoleDBA, access.RoleExperimenter}, Order: 70},
		{Path: "cluster", Name: "Cluster", Roles: dba, Order: 80},
		{Path: "top", Name: "Top", Roles: dba, Order: 81},
	}, libraryNavEntries(), accessNavEntries(), feedNavEntries(), modelNavEntries(), leaseNavEntries())
	slices.SortStableFunc(all, func(a, b navEntry) int { return a.Order - b.Order })
	return all
}

// navigation returns the navigation links that the viewer may follow.
func (v *visit) navigation() []link {
	first, _, _ := strings.Cut(strings.TrimPrefix(v.r.URL.Path, Root), "/")
	var out []link
	for _, p := range navEntries() {
		if v.may(p.Roles...) {
			out = append(out, link{p.Path, p.Name, p.Path == first || slices.Contains(p.Also, first)})
		}
	}
	return out
}

// May reports whether the viewer has any of the given roles.
func (f frame) May(roles ...access.Role) bool { return f.visit.may(roles...) }
