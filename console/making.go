package console

import (
	"context"
	"slices"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/access"
)

func makingRoutes(*console) map[string]handler {
	files := newShelf()
	return map[string]handler{
		"GET metrics":                    listShared,
		"GET new-metric":                 editShared,
		"POST new-metric":                editShared,
		"GET metrics/{key}":              editShared,
		"POST metrics/{key}":             editShared,
		"GET domains":                    listDomains,
		"GET new-domain":                 editDomain,
		"POST new-domain":                editDomain,
		"GET domains/{key}":              editDomain,
		"POST domains/{key}":             editDomain,
		"GET segments":                   listSegments,
		"GET new-segment":                editSegment,
		"POST new-segment":               editSegment,
		"GET segments/{key}":             editSegment,
		"POST segments/{key}":            editSegment,
		"POST upload/segments/{key}":     withFile(editSegment),
		"GET excluded":                   excludedUnits,
		"POST excluded":                  excludedUnits,
		"GET experiments/{key}/testers":  tryOut,
		"POST experiments/{key}/testers": tryOut,
		"GET upload":                     files.upload,
		"POST upload":                    withFile(files.upload),
		"GET upload/rejects":             files.rejects,
		"GET upload/definitions":         uploadDefinitions,
		"POST upload/definitions":        withFile(uploadDefinitions),
	}
}

func makingPlaces() []navEntry {
	return []navEntry{
		{Path: "customers", Name: "Customers", Roles: []access.Role{access.RoleAssign, access.RoleExperimenter}, Order: 20},
		{Path: "metrics", Name: "Library", Roles: readers(), Order: 40, Also: []string{
			"new-metric", "domains", "new-domain", "segments", "new-segment", "excluded", "upload",
		}},
	}
}

// Library returns the tabs of what experiments share.
func (f frame) Library() []link {
	all := []link{{Path: "metrics", Name: "Metrics"}, {Path: "domains", Name: "Domains and holdouts"}, {Path: "segments", Name: "Segments"}}
	if f.May(access.RoleExperimenter) {
		all = append(all, link{Path: "excluded", Name: "Left out"}, link{Path: "upload", Name: "Upload data"})
	}
	if f.May(access.RoleExperimenter, access.RoleOwner) {
		all = append(all, link{Path: "upload/definitions", Name: "Upload definitions"})
	}
	for i := range all {
		all[i].Current = f.visit.r.URL.Path == Root+all[i].Path
	}
	return all
}

// makingPart is what an experiment's page says of how it is made.
type makingPart struct {
	Newer   []newerMetric
	Ended   bool // its end has passed, and nobody has stopped it
	Waiting bool // it was started, and its start has yet to come
}

// newerMetric is a shared metric that has changed since an experiment took it.
type newerMetric struct{ Key, Title, Here, Now string }

func newMakingPart(ctx context.Context, v *visit, e client.Experiment) (makingPart, error) {
	now := v.c.Now()
	part := makingPart{Ended: e.State.Live() && e.End != nil && !e.End.After(now), Waiting: e.State.Live() && e.Start != nil && e.Start.After(now)}
	if e.State == experiment.StateArchived || !slices.ContainsFunc(e.Metrics, func(m experiment.Metric) bool { return m.Shared }) {
		return part, nil
	}
	shared, err := client.SharedMetrics(ctx, v.api)
	for _, m := range e.Metrics {
		if newer, ok := m.Newer(shared); ok {
			part.Newer = append(part.Newer, newerMetric{m.Key, m.Title(), measures(m), measures(newer.Metric)})
		}
	}
	return part, err
}
