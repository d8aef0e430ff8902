package web

import (
	"slices"
	"strings"

	"github.com/xpd-platform/xpd/console/internal/display"
	"github.com/xpd-platform/xpd/internal/access"
)

// ManualURL is the URL path prefix of the manual, which needs no sign-in.
const ManualURL = "/docs/"

// consoleManual is the page of the manual for console pages that have no page of their own.
const consoleManual = "experiments/console.md"

// navSection is an entry of the main navigation. It leads to the first of its pages that the viewer may open.
type navSection struct {
	Name  string
	Pages []navPage
}

// navPage is an entry of a section's navigation.
type navPage struct {
	Path, Name string
	Roles      []access.Role // the entry is shown to viewers who have any of these roles
	Manual     string        // the page of the manual, relative to ManualURL
	Also       []string      // other paths that belong to the entry
}

func navSections() []navSection {
	var (
		readers   = ReaderRoles()
		editors   = []access.Role{access.RoleExperimenter}
		operators = []access.Role{access.RoleExperimenter, access.RoleDBA}
		dbas      = []access.Role{access.RoleDBA}
		admins    = []access.Role{access.RoleAdmin}
	)
	return []navSection{
		{"Experiments", []navPage{
			{"experiments", "All experiments", readers, "experiments/console-experiments.md", []string{"new-experiment", "overview"}},
			{"overview/lessons", "Last year", readers, "experiments/console-experiments.md#finding-an-experiment", nil},
			{"power", "Sample size calculator", readers, "experiments/sample-size.md", nil},
		}},
		{"Flags", []navPage{{"flags", "Flags", readers, "experiments/flags.md", []string{"new-flag"}}}},
		{"Metrics", []navPage{
			{"metrics", "Shared metrics", readers, "experiments/metrics.md", []string{"new-metric"}},
			{"figures", "Time series", readers, "experiments/breakdowns.md#time-series", nil},
		}},
		{"Users", []navPage{
			{"customers", "User lookup", []access.Role{access.RoleAssign, access.RoleExperimenter}, consoleManual + "#looking-up-a-user", nil},
			{"segments", "Segments", readers, "experiments/targeting.md", []string{"new-segment", "upload/segments"}},
			{"excluded", "Excluded users", editors, "experiments/report-scope.md", nil},
		}},
		{"Data", []navPage{
			{"setup", "SDK set-up", readers, "sdks/setup.md", nil},
			{"upload", "Upload data", []access.Role{access.RoleIngest, access.RoleExperimenter}, "experiments/console-forms.md#uploading-files", nil},
			{"feeds", "Feeds", operators, "data/feeds.md", nil},
			{"tracking", "SQL tracking", operators, "operations/sql-tracking.md", nil},
			{"sinks", "Sinks", operators, "data/sinks.md", nil},
			{"models", "Recommendation models", readers, "experiments/recommendations.md", nil},
			{"leases", "SDK leases", readers, "sdks/local-evaluation.md", nil},
		}},
		{"Cluster", []navPage{
			{"cluster", "Status", dbas, "operations/high-availability.md", nil},
			{"top", "Bottlenecks", dbas, "operations/top.md", nil},
		}},
		{"Settings", []navPage{
			{"domains", "Domains, holdouts and approvals", readers, "experiments/layers.md", []string{"new-domain"}},
			{"upload/definitions", "Upload definitions", []access.Role{access.RoleExperimenter, access.RoleOwner}, "experiments/environments.md", nil},
			{"access", "Tokens", admins, "operations/tokens.md", nil},
			{"access/people", "Console users", admins, "operations/tokens.md#tokens-and-users-stored-in-the-cluster", nil},
		}},
		// This entry is last, so that its counter moves no other entry when it appears.
		{"Approvals", []navPage{{"approvals", "Approvals", readers, consoleManual + "#approvals", []string{"change-requests"}}}},
	}
}

// navigation holds the links at the top of a page.
type navigation struct {
	Sections []display.Link
	Pages    []display.Link // the pages of the current section; empty on the page of a single object, which has breadcrumbs
	Manual   string         // the URL of the manual's page about the current page
}

// navigation returns the links that the viewer may follow.
func (v *Visit) navigation() navigation {
	path, sections := strings.TrimPrefix(v.Request.URL.Path, Root), navSections()
	current := navPageOf(sections, path)
	out := navigation{Manual: ManualURL + current.Manual}
	for _, s := range sections {
		var pages []display.Link
		for _, p := range s.Pages {
			if v.May(p.Roles...) {
				pages = append(pages, display.Link{Path: p.Path, Name: p.Name, Current: p.Path == current.Path})
			}
		}
		if len(pages) == 0 {
			continue
		}
		isCurrent := slices.ContainsFunc(s.Pages, func(p navPage) bool { return p.Path == current.Path })
		out.Sections = append(out.Sections, display.Link{Path: pages[0].Path, Name: s.Name, Current: isCurrent})
		isListedPage := path == current.Path || path == "overview"
		if isCurrent && isListedPage && len(pages) > 1 {
			out.Pages = pages
		}
	}
	return out
}

// navPageOf returns the entry whose path is the longest prefix of path. Without such an entry, the result has only a manual page.
func navPageOf(sections []navSection, path string) navPage {
	best, longest := navPage{Manual: consoleManual}, 0
	for _, s := range sections {
		for _, p := range s.Pages {
			for _, prefix := range append([]string{p.Path}, p.Also...) {
				if strings.HasPrefix(path+"/", prefix+"/") && len(prefix) > longest {
					best, longest = p, len(prefix)
				}
			}
		}
	}
	return best
}

// May reports whether the viewer has any of the given roles.
func (f frame) May(roles ...access.Role) bool { return f.visit.May(roles...) }

// MayApprove reports whether the viewer can approve anything. Without a sign-in, nobody can.
func (f frame) MayApprove() bool {
	return f.Who != "" && f.May(access.RoleExperimenter, access.RoleOwner)
}
