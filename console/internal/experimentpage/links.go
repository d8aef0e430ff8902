package experimentpage

import (
	"context"
	"net/http"
	"net/url"
	"strconv"
	"time"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/console/internal/display"
	"github.com/xpd-platform/xpd/console/internal/lifecycle"
	"github.com/xpd-platform/xpd/console/internal/results"
	"github.com/xpd-platform/xpd/console/internal/web"
	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/access"
	"github.com/xpd-platform/xpd/internal/words"
	"github.com/xpd-platform/xpd/report/content"
)

// resultLinks is the page that manages an experiment's share links, which show results without a sign-in.
type resultLinks struct {
	client.Experiment

	Links   []experiment.Link
	Runs    []int            // newest first; empty if there is only one run
	Made    *experiment.Link // the link that this request created; its secret is shown only once
	Origin  string           // the origin as the browser sees it
	For     string           // the recipient that the user entered
	Ended   bool             // the viewer has just revoked a link
	Problem string
}

func linksPage(v *web.Visit) error {
	return showLinks(v, http.StatusOK, resultLinks{Ended: v.Request.URL.Query().Has("ended")})
}

func showLinks(v *web.Visit, status int, page resultLinks) (err error) {
	ctx, cancel := v.PageContext()
	defer cancel()
	if page.Experiment, err = v.API.Experiment(ctx, v.Request.PathValue("key")); err != nil {
		return err
	}
	if page.Links, err = v.API.Links().Of(ctx, page.Key); err != nil {
		return err
	}
	if page.Run != nil && page.Run.No > 1 {
		for no := page.Run.No; no > 0; no-- {
			page.Runs = append(page.Runs, no)
		}
	}
	return v.Show(status, "links", "Share "+page.Title(), page)
}

func changeLinks(v *web.Visit) error {
	ctx, cancel := v.PageContext()
	defer cancel()
	key, links := v.Request.PathValue("key"), v.API.Links()
	if id := v.Request.PostFormValue("end"); id != "" {
		err := links.End(ctx, key, id)
		if p, ok := web.AsProblem(err); err != nil && (!ok || p.Status != http.StatusNotFound) { // 404 means that the link was already revoked
			return err
		}
		return v.Redirect(web.Root + "experiments/" + url.PathEscape(key) + "/links?ended")
	}
	days, _ := strconv.ParseInt(v.Request.PostFormValue("days"), 10, 16) // the API rejects an expiry that is not in the future
	page := resultLinks{For: v.Request.PostFormValue("for"), Origin: originOf(v.Request)}
	link, err := links.Share(ctx, experiment.Link{Experiment: key, Run: v.RequestedRun(), For: page.For, ExpiresAt: v.Server.Now().Add(time.Duration(days) * 24 * time.Hour)})
	if p, ok := web.AsProblem(err); ok && p.Status == http.StatusUnprocessableEntity {
		subject := map[string]string{"experiment": "the experiment", "run": "the run", "for": "the recipient", "expires_at": "the expiry time"}
		page.Problem = display.Sentence(subject[p.Field] + " " + p.Detail)
		return showLinks(v, p.Status, page)
	}
	if err != nil {
		return err
	}
	page.Made = &link
	return showLinks(v, http.StatusOK, page)
}

// originOf returns the origin of the page that submitted a form. It prefers the Origin header, because a proxy may
// change the scheme and the host.
func originOf(r *http.Request) string {
	if origin := r.Header.Get("Origin"); origin != "" && origin != "null" {
		return origin
	}
	if r.TLS != nil {
		return "https://" + r.Host
	}
	return "http://" + r.Host
}

// serveSharedResult shows the results behind a share link. It calls the API with the viewer role without any sign-in,
// so the link's secret must be the only part of the request that reaches the API.
func serveSharedResult(v *web.Visit) error {
	v.Writer.Header().Set("X-Robots-Tag", "noindex, nofollow")
	ctx := asLinkViewer(v.Ctx)
	secret := v.Request.URL.Query().Get("link")
	link, err := v.API.Links().Find(ctx, secret[:min(len(secret), 100)]) // real secrets are shorter
	if p, ok := web.AsProblem(err); ok && p.Status < http.StatusInternalServerError {
		return web.ErrNoLink
	}
	if err != nil {
		return err
	}
	page, err := loadSharedPage(ctx, v.API, link)
	if err != nil {
		return err
	}
	page.Pending, err = v.RunWithin(v.TimeBudget(), func(ctx context.Context) error {
		r, err := v.API.ReportWith(asLinkViewer(ctx), page.Key, content.Settings{Run: link.Run})
		if err != nil {
			return err
		}
		for i := range r.Edits {
			r.Edits[i].Author = "" // hide token names from outsiders
		}
		for _, periods := range [][]experiment.KillSwitchPeriod{r.KillSwitches, r.Withdrawals} {
			for i := range periods {
				periods[i].Author, periods[i].Reason = "", ""
			}
		}
		v.Missing = web.FindMissingInReport(r)
		v.NoteAge(web.AgeOfReport(r), r.GeneratedAt)
		page.Result = results.NewNamedResult(r, page.Definition, page.Unit, false)
		return nil
	})
	if err != nil {
		return err
	}
	if r := page.Result; r != nil && !r.Report.MovedOut && r.Report.Watermark.Before(r.Report.GeneratedAt) {
		page.ComputedAt, page.OutdatedAt = &r.Report.Watermark, r.Report.NewerDataAt
	}
	return v.ShowOrPart("experiment", page.Title(), page)
}

// asLinkViewer returns a context whose API calls have the viewer role.
func asLinkViewer(ctx context.Context) context.Context {
	return access.WithPreauthenticated(ctx, access.Principal{Name: "a shared link", Roles: []access.Role{access.RoleViewer}})
}

func loadSharedPage(ctx context.Context, api *client.Client, link experiment.Link) (experimentPage, error) {
	e, err := api.Experiment(ctx, link.Experiment)
	if err != nil {
		return experimentPage{}, err
	}
	layer, err := api.Layer(ctx, e.Layer)
	if err != nil {
		return experimentPage{}, err
	}
	conclusion, err := lifecycle.LoadConclusion(ctx, api, e, link.Run, false)
	if err != nil {
		return experimentPage{}, err
	}
	if conclusion.Saved != nil {
		conclusion.Saved.Author = ""
	}
	e.Description, e.Owner, e.Tags = "", "", nil // internal information
	if link.Run < e.Run.No {
		e.State, e.SwitchedOff = experiment.StateStopped, false
	}
	unit := layer.UnitType
	page := experimentPage{Experiment: e, Unit: unit, Units: words.Plural(unit), Asked: link.Run, Alone: true}
	page.Rights.Conclusion = conclusion
	return page, nil
}
