package flags

import (
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/xpd-platform/xpd/console/internal/display"
	"github.com/xpd-platform/xpd/console/internal/web"
	"github.com/xpd-platform/xpd/experiment"
)

// flagListPage lists the flags that pass the filters.
type flagListPage struct {
	experiment.FlagList

	Query, Owner, Tag, Status string   // the filters
	Owners, Tags              []string // the choices, from all flags
	Total                     int      // the number of flags without filters
}

func listFlags(v *web.Visit) (err error) {
	ctx, cancel := v.PageContext()
	defer cancel()
	q := v.Request.URL.Query()
	p := &flagListPage{Query: strings.TrimSpace(q.Get("q")), Owner: q.Get("owner"), Tag: q.Get("tag"), Status: q.Get("status")}
	if p.FlagList, err = v.API.Flags().List(ctx, experiment.DefaultStaleDays); err != nil {
		return err
	}
	p.Owners, p.Tags, p.Total = []string{p.Owner}, []string{p.Tag}, len(p.Flags)
	for _, f := range p.Flags {
		p.Owners, p.Tags = append(p.Owners, f.Owner), append(p.Tags, f.Tags...)
	}
	p.Owners, p.Tags = listFilterChoices(p.Owners), listFilterChoices(p.Tags)
	p.Flags = slices.DeleteFunc(p.Flags, func(f experiment.FlagStatus) bool { return !p.matches(f) })
	p.DeletedFlags = slices.DeleteFunc(p.DeletedFlags, func(f experiment.DeletedFlag) bool { return !p.matchesDeleted(f) })
	return v.Show(http.StatusOK, "flags", "Flags", p)
}

// listFilterChoices sorts names, and removes empty names and repeats. Of names that differ only in case, the first stays.
func listFilterChoices(names []string) []string {
	slices.SortStableFunc(names, func(a, b string) int { return strings.Compare(strings.ToLower(a), strings.ToLower(b)) })
	return slices.DeleteFunc(slices.CompactFunc(names, strings.EqualFold), func(name string) bool { return name == "" })
}

// DescribeStatus returns the status of f, and says if all of its rules are at 0 %.
func (*flagListPage) DescribeStatus(f experiment.FlagStatus, now time.Time) string {
	servesUnits := func(r experiment.FlagRule) bool { return !r.IsExperiment() && r.PercentAt(now) > 0 }
	if f.SwitchedOff || len(f.Rules) == 0 || len(f.Experiments) > 0 || slices.ContainsFunc(f.Rules, servesUnits) {
		return f.DescribeStatus()
	}
	return strings.Replace(f.DescribeStatus(), "active", "at 0\u00a0%", 1)
}

// SummarizeRules returns the first rules of f in the order of their evaluation, including experiments that have no position.
func (*flagListPage) SummarizeRules(f experiment.FlagStatus, now time.Time) string {
	var rules []experiment.FlagRule
	for _, r := range f.ListRules() {
		rules = append(rules, r.FlagRule)
	}
	f.Rules = rules
	return f.SummarizeRules(now)
}

// IsFiltered reports whether any filter is set.
func (p *flagListPage) IsFiltered() bool { return p.Query+p.Owner+p.Tag+p.Status != "" }

func (p *flagListPage) matches(f experiment.FlagStatus) bool {
	switch {
	case p.Owner != "" && !strings.EqualFold(f.Owner, p.Owner), p.Tag != "" && !f.HasTag(p.Tag),
		p.Status == "off" && !f.SwitchedOff, p.Status == "approval" && f.Proposal == nil, p.Status == "stale" && f.Stale == "":
		return false
	}
	return display.ContainsAllWords(slices.Concat([]string{f.Key, f.Description, f.Owner}, f.Tags, f.Experiments), p.Query)
}

func (p *flagListPage) matchesDeleted(f experiment.DeletedFlag) bool {
	var status experiment.FlagStatus
	status.Key, status.Description, status.Owner = f.Key, f.Description, f.Owner
	return p.matches(status)
}
