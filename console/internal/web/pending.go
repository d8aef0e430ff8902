package web

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"net/url"
	"path"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/console/internal/display"
	"github.com/xpd-platform/xpd/console/internal/tables"
)

// The query parameters of pages that wait for results.
const (
	PartParam = "part" // set by the console's browser script to request only the slow part of a page
	WaitParam = "wait" // requests the whole page, however long it takes
	pollParam = "poll" // counts the requests of a page that is waiting for results
)

// How long a page waits for results. A computation continues when a page stops waiting for it.
const (
	BudgetWithScript    = 80 * time.Millisecond // if the script can fetch the results afterwards
	BudgetWithoutScript = 2 * time.Second       // for optional content that the user would have to reload the page for

	// Each poll waits pollBudget longer than the previous poll. The API does not store a small result, so even on a busy
	// host, one request must eventually last for a whole computation.
	pollBudget = 3 * time.Second
	fullBudget = ReportTimeout - 5*time.Second // leaves time for the rest of the page
)

// ErrStillComputing means that the results for a download were not ready in time.
var ErrStillComputing = errors.New("the computation continues in the background: reload this page to download the file")

// TimeBudget returns how long the page may wait for results. The time zone cookie shows that the script is running,
// because only the script sets it.
func (v *Visit) TimeBudget() time.Duration {
	switch q := v.Request.URL.Query(); {
	case q.Has(WaitParam), q.Has(tables.DownloadParam):
		return fullBudget
	case q.Has(PartParam), q.Has(pollParam), browserZoneName(v.Request) == "":
		return min(fullBudget, pollBudget*time.Duration(max(1, v.countPolls())))
	}
	return BudgetWithScript
}

// countPolls returns how often the page has polled for its results, including this request.
func (v *Visit) countPolls() int {
	n, _ := strconv.ParseUint(v.Request.URL.Query().Get(pollParam), 10, 8) // an invalid number gives 0, and a large number 255
	return int(n)
}

// Pending explains why a page has no results yet, or how old its results are. The template "pending" renders it.
type Pending struct {
	Late     bool   // the results are being computed
	Progress string // the progress of that computation, if it is known
	Problem  string // why the results cannot be computed
	Field    string // the query field that Problem refers to

	ComputedAt *time.Time // set if the page shows a stored result
	OutdatedAt time.Time  // the latest import or other change that the stored result lacks, or zero
	ResultID   string     // the value of recomputeParam that replaces the stored result; empty if the viewer cannot
}

func (p Pending) isLate() bool { return p.Late }

// RunWithin runs a slow query with a timeout. It converts timeouts and invalid queries to a Pending, and returns only
// the errors that fail the whole page.
func (v *Visit) RunWithin(timeout time.Duration, query func(context.Context) error) (Pending, error) {
	ctx, cancel := context.WithTimeout(v.Ctx, timeout)
	defer cancel()
	err := query(ctx)
	p, isProblem := AsProblem(err)
	switch {
	case err == nil:
		return Pending{}, nil
	case ctx.Err() != nil && v.Request.URL.Query().Has(tables.DownloadParam):
		return Pending{}, ErrStillComputing
	case isProblem && p.Type == client.ProblemComputing:
		progress, _, _ := strings.Cut(p.Detail, ";") // the rest is advice for API clients
		return Pending{Late: true, Progress: progress}, nil
	case ctx.Err() != nil:
		return Pending{Late: true}, nil
	case isProblem && p.Status == http.StatusUnprocessableEntity:
		subject := ""
		if verb, _, _ := strings.Cut(p.Detail, " "); p.Field == "experiment" && (verb == "has" || verb == "is") {
			subject = "the experiment "
		}
		return Pending{Problem: display.Sentence(subject + p.Detail), Field: p.Field}, nil
	}
	return Pending{}, err
}

// ShowOrPart renders a page, or only its template "part" if the script requests that.
func (v *Visit) ShowOrPart(name, title string, data any) error {
	if v.Request.URL.Query().Has(PartParam) {
		return v.Render(http.StatusOK, name, "part", "", data)
	}
	return v.Show(http.StatusOK, name, title, data)
}

// With returns the page's URL with some query parameters replaced. The arguments are pairs of name and value.
func (f frame) With(pairs ...string) string {
	page := pageOf(*f.visit.Request.URL)
	if !f.Again { // this is the response to a POST, whose form action is a path below the page
		page.Path, page.RawPath = path.Dir(page.Path), ""
	}
	return tables.WithParams(page, pairs...)
}

// PollURL returns the URL from which the script loads the results that the page or fragment is waiting for.
func (f frame) PollURL() string {
	return f.With(PartParam, cmp.Or(f.visit.Request.URL.Query().Get(PartParam), "1"), pollParam, strconv.Itoa(f.visit.countPolls()+1), WaitParam, "")
}

// ReloadURL returns the URL that a browser without the script loads next, or "" if the page is not waiting for results.
func (f frame) ReloadURL() string {
	if page, ok := f.Data.(interface{ isLate() bool }); !ok || !page.isLate() || !f.Again {
		return ""
	}
	return f.With(pollParam, strconv.Itoa(f.visit.countPolls()+1), WaitParam, "")
}

// Asks reports whether the page's URL has any of the given query parameters.
func (f frame) Asks(names ...string) bool {
	return slices.ContainsFunc(names, f.visit.Request.URL.Query().Has)
}

// pageOf returns the URL of the page that contains the fragment at u.
func pageOf(u url.URL) url.URL {
	for _, part := range []string{"/now", "/reach"} {
		if before, ok := strings.CutSuffix(u.Path, part); ok && strings.Count(before, "/") == strings.Count(Root, "/") {
			u.Path, u.RawPath = before, ""
		}
	}
	q := u.Query()
	q.Del(PartParam)
	q.Del(pollParam)
	q.Del("after")
	u.RawQuery = q.Encode()
	return u
}
