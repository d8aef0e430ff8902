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
	partParam = "part" // the script asks for the part of a page that takes long
	waitParam = "wait" // somebody asks for the whole page, however long it takes
)

// How long a page waits for figures.
const (
	atOnce  = 80 * time.Millisecond // where the script can fetch them afterwards
	quickly = 2 * time.Second       // where people would have to ask once more
)

const tooSlow = "This takes too long at the moment: load the page again in a while."

// waits reports whether the viewer wants the figures, however long they take.
func (v *visit) waits() bool {
	q := v.r.URL.Query()
	return q.Has(partParam) || q.Has(waitParam) || q.Has(downloadParam)
}

// patience returns how long the page may take. Only the script tells the zone.
func (v *visit) patience() time.Duration {
	switch {
	case v.waits():
		return reportTime
	case wantedZone(v.r) != "":
		return atOnce
	}
	return quickly
}

// pending is why a page lacks its figures. Templates show it by "pending".
type pending struct {
	Late    bool   // they are on their way
	Coming  string // their sums have to be worked out first, which takes about so long
	Problem string // there are none
	Field   string // of the question, that Problem is about
}

// later runs what reads events, and so takes the longer the more there are. Where the script can
// ask for it afterwards it is not begun: to call it off takes a while, too.
func (v *visit) later(ask func(context.Context) error) (pending, error) {
	if v.patience() == atOnce {
		return pending{Late: true}, nil
	}
	return v.within(reportTime, ask)
}

// within runs what may take long. It returns the errors that leave nothing of a page.
func (v *visit) within(patience time.Duration, ask func(context.Context) error) (pending, error) {
	ctx, cancel := context.WithTimeout(v.ctx, patience)
	defer cancel()
	err := ask(ctx)
	p, answered := refused(err)
	switch {
	case err == nil:
		return pending{}, nil
	case ctx.Err() != nil && !v.waits():
		return pending{Late: true}, nil
	case answered && p.Status == http.StatusUnprocessableEntity:
		subject := ""
		if verb, _, _ := strings.Cut(p.Detail, " "); p.Field == "experiment" && (verb == "has" || verb == "is") {
			subject = "it "
		}
		return pending{Problem: sentence(subject + p.Detail), Field: p.Field}, nil
	case answered && p.Status == http.StatusServiceUnavailable, errors.Is(err, context.DeadlineExceeded):
		return pending{Problem: tooSlow}, nil
	}
	return pending{}, err
}

// showOrPart answers with a page, or with its template "part" if the script asks for that.
func (v *visit) showOrPart(name, title string, data any) error {
	if v.r.URL.Query().Has(partParam) {
		return v.write(http.StatusOK, name, "part", "", data)
	}
	return v.show(http.StatusOK, name, title, data)
}

// With returns the address of the page with other values of some parameters, given in pairs.
func (f frame) With(pairs ...string) string {
	page := pageOf(*f.visit.r.URL)
	if !f.Again { // it answers a form, which is sent to an address below it
		page.Path, page.RawPath = path.Dir(page.Path), ""
	}
	return changed(page, pairs...)
}

// Asks reports whether the address of the page has one of some parameters.
func (f frame) Asks(names ...string) bool {
	return slices.ContainsFunc(names, f.visit.r.URL.Query().Has)
}
