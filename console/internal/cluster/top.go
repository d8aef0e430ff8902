package cluster

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"sync"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/console/internal/display"
	"github.com/xpd-platform/xpd/console/internal/web"
	"github.com/xpd-platform/xpd/failover/explain"
	"github.com/xpd-platform/xpd/internal/certs"
	"github.com/xpd-platform/xpd/internal/words"
	"github.com/xpd-platform/xpd/tuning/activity"
)

// topRows is the number of rows shown in each list.
const topRows = 12

// topPage shows the current request bottleneck, as pgctl top does.
type topPage struct {
	activity.Picture // a snapshot of the activity of all nodes

	Verdict    display.Label // whether there is a bottleneck or another problem
	Rows       []topRow
	Parts      []partRow
	Statements []activity.On[activity.Statement] // the running SQL statements, each with its node
	Sessions   []activity.On[activity.Session]   // the sessions in long transactions, each with its node
}

// topRow holds a node's request statistics, formatted for display.
type topRow struct {
	activity.Judged // the node's activity, with its evaluation

	P50, P95, P99 string
	Holders       string // describes what holds the pool's connections, if more than half are in use
}

// partRow is one component of request latency, as a percentage for each node.
type partRow struct {
	Name   string
	Shares []int
}

func serveTop(v *web.Visit) error {
	page, err := loadTopPage(v)
	if err != nil {
		return err
	}
	return v.Show(http.StatusOK, "top", "Request bottlenecks", page)
}

// serveTopNow renders the part of the page that is refreshed periodically.
func serveTopNow(v *web.Visit) error {
	page, err := loadTopPage(v)
	if err != nil {
		return err
	}
	return v.Render(http.StatusOK, "top", "now", "", page)
}

func loadTopPage(v *web.Visit) (topPage, error) {
	ctx, cancel := v.PageContext()
	defer cancel()
	cluster, err := v.API.Cluster(ctx)
	if err != nil {
		return topPage{}, err
	}
	nodes, unanswered := sampleActivity(ctx, v, cluster)
	picture := activity.JudgeSite(cluster.Site, cluster.Primary, cluster.Findings, nodes, unanswered)
	picture.Findings = groupFindings(picture.Findings)
	return newTopPage(picture), nil
}

// sampleActivity samples the activity of all members concurrently, on behalf of the viewer.
func sampleActivity(ctx context.Context, v *web.Visit, cluster client.Cluster) (nodes []activity.Node, unanswered []activity.Unanswered) {
	ctx, cancel := context.WithTimeout(ctx, activity.Patience) // the timeout for one node's sample
	defer cancel()
	samples, errs := make([]activity.Node, len(cluster.Members)), make([]error, len(cluster.Members))
	var wg sync.WaitGroup
	for i, m := range cluster.Members {
		wg.Go(func() {
			api := v.API
			if m.ID != cluster.SeenBy {
				api, errs[i] = peerClient(v, m)
			}
			if errs[i] == nil {
				samples[i], errs[i] = api.Tuning().Activity(certs.Expect(ctx, m.ID))
			}
		})
	}
	wg.Wait()
	for i, m := range cluster.Members {
		reason := fmt.Sprintf("no response within %s", activity.Patience)
		switch p, isProblem := web.AsProblem(errs[i]); {
		case errs[i] == nil && samples[i].Node == m.ID:
			nodes = append(nodes, samples[i])
			continue
		case errs[i] == nil:
			reason = "a different node responded at this node's address"
		case isProblem:
			reason = p.Detail
		case !errors.Is(errs[i], context.DeadlineExceeded):
			reason = errs[i].Error()
		}
		unanswered = append(unanswered, activity.Unanswered{Node: m.ID, Why: reason})
	}
	return nodes, unanswered
}

func newTopPage(p activity.Picture) topPage {
	page := topPage{Picture: p, Verdict: display.Label{Class: "good", Sign: "✓", Text: "healthy"}, Statements: p.Running(), Sessions: p.Lasting()}
	switch {
	case p.Limit.Kind != activity.None:
		page.Verdict = display.Label{Class: "bad", Sign: "⚠", Text: ""}
	case len(p.Findings) > 0:
		page.Verdict = display.Label{Class: "bad", Sign: "!", Text: "needs attention: see the problems below"}
	}
	page.Statements, page.Sessions = page.Statements[:min(len(page.Statements), topRows)], page.Sessions[:min(len(page.Sessions), topRows)]
	hasLatencyParts := false
	for _, n := range p.Nodes {
		row := topRow{Judged: n, P50: display.Undefined, P95: display.Undefined, P99: display.Undefined}
		if r := n.Requests; r.PerSecond > 0 {
			row.P50, row.P95, row.P99 = words.PreciseDuration(r.P50), words.PreciseDuration(r.P95), words.PreciseDuration(r.P99)
		}
		if n.Pool.InUse > n.Pool.Size/2 {
			row.Holders = explain.Holders(n.Pool)
		}
		page.Rows, hasLatencyParts = append(page.Rows, row), hasLatencyParts || len(n.Time) > 0
	}
	if !hasLatencyParts {
		return page
	}
	for _, part := range activity.Parts() {
		row := partRow{Name: display.SentenceCase(activity.Label(part))}
		for _, n := range p.Nodes {
			row.Shares = append(row.Shares, int(100*n.Time[part]+0.5))
		}
		page.Parts = append(page.Parts, row)
	}
	return page
}

// Rate formats a rate of requests or a number of sessions.
func (topPage) Rate(n float64) string { return activity.Rate(n) }

// Percent formats a share as a whole percentage.
func (topPage) Percent(share float64) string { return fmt.Sprintf("%.0f %%", 100*share) }
