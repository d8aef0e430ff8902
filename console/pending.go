package console

import (
	"context"
	"errors"
	"net/http"
	"path"
	"slices"
	"strings"
	"time"
)

const (
	partParam = "part" // set by the console's browser script to request only the slow part of a page
	waitParam = "wait" // requests the whole page, however long it takes
)

// How long a page waits for results.
const (
	budgetWithScript    = 80 * time.Millisecond // if the script can fetch the results afterwards
	budgetWithoutScript = 2 * time.Second       // if the user would have to reload the page
)

// tooSlow is the message that a page shows in place of results whose query timed out.
const tooSlow = "Computing the results timed out. Reload the page later."

// waitsForResults reports whether the request wants the results, however long they take.
func (v *visit) waitsForResults() bool {
	q := v.r.URL.Query()
	return q.Has(partParam) || q.Has(waitParam) || q.Has(downloadParam)
}

// timeBudget returns how long the page may wait for results. The time zone cookie shows that the script is running,
// because only the script sets it.
func (v *visit) timeBudget() time.Duration {
	switch {
	case v.waitsForResults():
		return reportTimeout
	case browserZoneName(v.r) != "":
		return budgetWithScript
	}
	return budgetWithoutScript
}

// pending explains why a page has no results yet. The template "pending" renders it.
type pending struct {
	Late    bool   // the results are still loading
	Coming  string // the estimated time to build the incremental aggregates, if the page is waiting for them
	Problem string // why the results cannot be computed
	Field   string // the query field that Problem refers to
}

// runOrDefer runs a query that scans events and can therefore be slow. If the script can request the result afterwards,
// the query is not started, because canceling it would take time too.
func (v *visit) runOrDefer(query func(context.Context) error) (pending, error) {
	if v.timeBudget() == budgetWithScript {
		return pending{Late: true}, nil
	}
	return v.runWithin(reportTimeout, query)
}

// runWithin runs a slow query with a timeout. It converts timeouts and invalid queries to a pending, and returns only
// the errors that fail the whole page.
func (v *visit) runWithin(timeout time.Duration, query func(context.Context) error) (pending, error) {
	ctx, cancel := context.WithTimeout(v.ctx, timeout)
	defer cancel()
	err := query(ctx)
	p, isProblem := asProblem(err)
	switch {
	case err == nil:
		return pending{}, nil
	case ctx.Err() != nil && !v.waitsForResults():
		return pending{Late: true}, nil
	case isProblem && p.Status == http.StatusUnprocessableEntity:
		subject := ""
		if verb, _, _ := strings.Cut(p.Detail, " "); p.Field == "experiment" && (verb == "has" || verb == "is") {
			subject = "the experiment "
		}
		return pending{Problem: sentence(subject + p.Detail), Field: p.Field}, nil
	case isProblem && p.Status == http.StatusServiceUnavailable, errors.Is(err, context.DeadlineExceeded):
		return pending{Problem: tooSlow}, nil
	}
	return pending{}, err
}

// showOrPart renders a page, or only its template "part" if the script requests that.
func (v *visit) showOrPart(name, title string, data any) error {
	if v.r.URL.Query().Has(partParam) {
		return v.render(http.StatusOK, name, "part", "", data)
	}
	return v.show(http.StatusOK, name, title, data)
}

// With returns the page's URL with some query parameters replaced. The arguments are pairs of name and value.
func (f frame) With(pairs ...string) string {
	page := pageOf(*f.visit.r.URL)
	if !f.Again { // this is the response to a POST, whose form action is a path below the page
		page.Path, page.RawPath = path.Dir(page.Path), ""
	}
	return withParams(page, pairs...)
}

// Asks reports whether the page's URL has any of the given query parameters.
func (f frame) Asks(names ...string) bool {
	return slices.ContainsFunc(names, f.visit.r.URL.Query().Has)
}
