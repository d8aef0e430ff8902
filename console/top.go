package console

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"sync"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/failover/explain"
	"github.com/xpd-platform/xpd/internal/certs"
	"github.com/xpd-platform/xpd/internal/words"
	"github.com/xpd-platform/xpd/tuning/activity"
)

// topRows is the number of rows shown in each list.
const topRows = 12

type topPage struct {
	activity.Picture

	Verdict    label
	Rows       []topRow
	Parts      []partRow
	Statements []activity.On[activity.Statement]
	Sessions   []activity.On[activity.Session]
}

// topRow holds a node's request statistics, formatted for display.
type topRow struct {
	activity.Judged

	P50, P95, P99 string
	Holders       string
}

// partRow is one component of request latency, as a percentage for each node.
type partRow struct {
	Name   string
	Shares []int
}

func (c *console) top(v *visit) error {
	page, err := c.loadTopPage(v)
	if err != nil {
		return err
	}
	return v.show(http.StatusOK, "top", "Top", page)
}

// topNow renders the part of the page that is refreshed periodically.
func (c *console) topNow(v *visit) error {
	page, err := c.loadTopPage(v)
	if err != nil {
		return err
	}
	return v.render(http.StatusOK, "top", "now", "", page)
}

func (c *console) loadTopPage(v *visit) (topPage, error) {
	ctx, cancel := v.pageContext()
	defer cancel()
	now, err := v.api.Cluster(ctx)
	if err != nil {
		return topPage{}, err
	}
	nodes, unanswered := c.sampleActivity(ctx, v, now)
	return newTopPage(activity.Judge(now.Primary, now.Findings, nodes, unanswered)), nil
}

// sampleActivity samples the activity of all members concurrently, on behalf of the viewer.
func (c *console) sampleActivity(ctx context.Context, v *visit, now client.Cluster) (nodes []activity.Node, unanswered []activity.Unanswered) {
	ctx, cancel := context.WithTimeout(ctx, activity.Patience)
	defer cancel()
	seen, errs := make([]activity.Node, len(now.Members)), make([]error, len(now.Members))
	var wg sync.WaitGroup
	for i, m := range now.Members {
		wg.Go(func() {
			api := v.api
			if m.ID != now.SeenBy {
				api, errs[i] = c.peerClient(v, m)
			}
			if errs[i] == nil {
				seen[i], errs[i] = api.Tuning().Activity(certs.Expect(ctx, m.ID))
			}
		})
	}
	wg.Wait()
	for i, m := range now.Members {
		why := fmt.Sprintf("no answer within %s", activity.Patience)
		switch p, answered := asProblem(errs[i]); {
		case errs[i] == nil && seen[i].Node == m.ID:
			nodes = append(nodes, seen[i])
			continue
		case errs[i] == nil:
			why = "another node answers at its address"
		case answered:
			why = p.Detail
		case !errors.Is(errs[i], context.DeadlineExceeded):
			why = errs[i].Error()
		}
		unanswered = append(unanswered, activity.Unanswered{Node: m.ID, Why: why})
	}
	return nodes, unanswered
}

func newTopPage(p activity.Picture) topPage {
	page := topPage{Picture: p, Verdict: label{"good", "✓", "all is well"}, Statements: p.Running(), Sessions: p.Lasting()}
	switch {
	case p.Limit.Kind != activity.None:
		page.Verdict = label{"bad", "⚠", ""}
	case len(p.Findings) > 0:
		page.Verdict = label{"bad", "!", "something wants you: see below"}
	}
	page.Statements, page.Sessions = page.Statements[:min(len(page.Statements), topRows)], page.Sessions[:min(len(page.Sessions), topRows)]
	timed := false
	for _, n := range p.Nodes {
		row := topRow{Judged: n, P50: undefined, P95: undefined, P99: undefined}
		if r := n.Requests; r.PerSecond > 0 {
			row.P50, row.P95, row.P99 = words.Brief(r.P50), words.Brief(r.P95), words.Brief(r.P99)
		}
		if n.Pool.InUse > n.Pool.Size/2 {
			row.Holders = explain.Holders(n.Pool)
		}
		page.Rows, timed = append(page.Rows, row), timed || len(n.Time) > 0
	}
	if !timed {
		return page
	}
	for _, part := range activity.Parts() {
		row := partRow{Name: sentenceCase(activity.Label(part))}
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
