package targetform

import (
	"context"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"time"

	"github.com/xpd-platform/xpd/console/internal/changeview"
	"github.com/xpd-platform/xpd/console/internal/web"
	"github.com/xpd-platform/xpd/experiment"
)

// maxHistory limits the entries of a history, unless the viewer asks for all of them.
const maxHistory = 30

// targetHistory is the history of a flag, a segment or a domain. The API calls these objects targets.
type targetHistory struct {
	History []historyEntry             // newest first
	Older   int                        // the number of entries that History omits
	Waiting []experiment.ChangeRequest // the pending change requests that concern the object

	IsDeleted bool // the object does not exist, so its latest version can be restored too
}

// historyEntry is a version, a proposal that ended without an approval, or a change of another object that affected a flag.
type historyEntry struct {
	Title          string
	At             time.Time
	Author, Reason string
	Changes        []changeview.Change

	Version    int64  // 0 unless the entry is a version
	RestoreURL string // empty if the version cannot be restored

	Proposer, ProposerReason string

	Cause, CauseURL string // the other object
	Impact          *changeview.FlagImpactView
}

// LoadHistory loads the history of an object. With mayRestore, the earlier versions link to their restore page.
func (h *targetHistory) LoadHistory(ctx context.Context, v *web.Visit, kind experiment.TargetKind, key string, mayRestore bool) error {
	versions, err := v.API.Targets().Versions(ctx, kind, key)
	if err != nil && !web.IsNotFound(err) { // A flag that is only proposed has no versions, and neither has an unchanged root domain.
		return err
	}
	for i, version := range versions {
		entry := historyEntry{Title: "Changed", At: version.At, Author: version.Author, Reason: version.Reason, Version: version.Version}
		switch changes := version.Changes; {
		case len(changes) == 0:
			entry.Title = "Created"
		case len(changes) == 1 && changes[0].Field == "switched_off" && changes[0].To == true:
			entry.Title = "Switched off"
		case len(changes) == 1 && changes[0].Field == "switched_off":
			entry.Title = "Switched on"
		default: // The stored labels only guess which units were affected.
			entry.Changes = changeview.WithoutEffects(changeview.NewChanges(changes))
		}
		if mayRestore && (i > 0 || h.IsDeleted) {
			entry.RestoreURL = fmt.Sprintf("%s/restore?version=%d", objectURL(string(kind), key), version.Version)
		}
		h.History = append(h.History, entry)
	}
	if err := h.addChangeRequests(ctx, v, kind, key); err != nil {
		return err
	}
	if kind == experiment.TargetFlag && !h.IsDeleted {
		if err := h.addFlagEntries(ctx, v, key); err != nil {
			return err
		}
	}
	slices.SortStableFunc(h.History, func(a, b historyEntry) int { return b.At.Compare(a.At) })
	if len(h.History) > maxHistory && v.Request.URL.Query().Get("history") != "all" {
		h.History, h.Older = h.History[:maxHistory], len(h.History)-maxHistory
	}
	return nil
}

func objectURL(kind, key string) string { return web.Root + kind + "s/" + url.PathEscape(key) }

func (h *targetHistory) addChangeRequests(ctx context.Context, v *web.Visit, kind experiment.TargetKind, key string) error {
	requests, err := v.API.ChangeRequests().List(ctx)
	for _, r := range requests {
		isSubject := r.Kind == string(kind) && r.Key == key
		isAffected := kind == experiment.TargetFlag && slices.ContainsFunc(r.Impact.Flags, func(f experiment.FlagImpact) bool { return f.Flag == key })
		switch {
		case r.IsPending() && (isSubject || isAffected):
			h.Waiting = append(h.Waiting, r)
		case isSubject && r.Status != "approved":
			h.History = append(h.History, historyEntry{
				Title: "Proposal " + r.Status, At: r.At, Author: r.ClosedBy, Reason: r.Comment,
				Proposer: r.Author, ProposerReason: r.Reason, Changes: changeview.WithoutEffects(changeview.NewChanges(r.Changes)),
			})
		}
	}
	return err
}

// addFlagEntries adds the closed proposals of a flag, and the changes of other objects that affected the flag.
func (h *targetHistory) addFlagEntries(ctx context.Context, v *web.Visit, key string) error {
	closed, err := v.API.Flags().ClosedProposals(ctx, key)
	if err != nil {
		return err
	}
	for _, p := range closed {
		h.History = append(h.History, historyEntry{
			Title: "Proposal " + string(p.Outcome), At: p.ClosedAt, Author: p.ClosedBy, Reason: p.Comment,
			Proposer: p.Author, ProposerReason: p.Reason, Changes: changeview.WithoutEffects(changeview.NewChanges(p.Changes)),
		})
	}
	records, err := v.API.Flags().Impacts(ctx, key)
	for _, r := range records {
		if r.Kind != string(experiment.TargetFlag) || r.Key != key {
			h.History = append(h.History, historyEntry{
				Title: "Values changed through the " + r.Kind, At: r.At, Author: r.Author, Reason: r.Reason,
				Cause: r.Key, CauseURL: objectURL(r.Kind, r.Key), Impact: new(changeview.DescribeFlagImpact(v, r.FlagImpact)),
			})
		}
	}
	return err
}

// deletedPage shows the history of a deleted flag or segment.
type deletedPage struct {
	targetHistory

	Kind experiment.TargetKind
}

// ShowDeleted responds to a request for a flag or a segment that does not exist. If the object has existed, the page lists its versions.
func ShowDeleted(v *web.Visit, kind experiment.TargetKind, key string, mayRestore bool) error {
	ctx, cancel := v.PageContext()
	defer cancel()
	p := &deletedPage{targetHistory{IsDeleted: true}, kind}
	if err := p.LoadHistory(ctx, v, kind, key, mayRestore); err != nil {
		return err
	}
	if !slices.ContainsFunc(p.History, func(e historyEntry) bool { return e.Version > 0 }) {
		return web.NotFoundError(string(kind), key)
	}
	if v.IsPost() { // The submitted change has failed.
		return v.Show(http.StatusNotFound, "deleted", key, p)
	}
	return v.Show(http.StatusOK, "deleted", key, p)
}
