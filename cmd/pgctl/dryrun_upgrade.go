package main

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/failover"
	"github.com/xpd-platform/xpd/failover/explain"
	"github.com/xpd-platform/xpd/internal/words"
	"github.com/xpd-platform/xpd/pgcluster"
)

// preflightTimeout is long enough for pg_upgrade on a schema with very many tables.
const preflightTimeout = time.Hour

// upgradeDryRun prints the steps and obstacles of an upgrade, and fails if an obstacle blocks the upgrade.
func upgradeDryRun(ctx context.Context, env *env, to int) error {
	plan, err := planUpgrade(ctx, env, to)
	if err != nil {
		return err
	}
	if err := env.print(plan, upgradePlanText(plan)); err != nil {
		return err
	}
	if !plan.Possible {
		return exitError{code: exitFailed}
	}
	return nil
}

// planUpgrade runs the preflight checks on every node that has data. One node also runs pg_upgrade on a copy of the
// schema.
func planUpgrade(ctx context.Context, env *env, to int) (explain.UpgradePlan, error) {
	ctx, cancel := env.withTimeout(ctx, preflightTimeout)
	defer cancel()
	soon, done := context.WithTimeout(ctx, readTimeout)
	defer done()
	cluster, err := env.fetchCluster(soon)
	if err != nil {
		return explain.UpgradePlan{}, err
	}
	members := slices.DeleteFunc(cluster.Members, func(m client.ClusterMember) bool { return m.Witness })
	shown, began, id := newProgress(env.err), time.Now(), rand.Text()
	defer shown.end()
	surveys := make([]pgcluster.Survey, len(members))
	var wg sync.WaitGroup
	for i, m := range members {
		q := pgcluster.SurveyRequest{ID: id, To: to, Rehearse: m.ID == pickDryRunNode(cluster.Status)}
		wg.Go(func() {
			surveys[i] = runPreflight(ctx, env, m, q, func(step string) {
				if q.Rehearse {
					shown.step(time.Since(began), string(m.ID)+": "+step)
				}
			})
		})
	}
	wg.Wait()
	plan := explain.PlanUpgrade(to, surveys)
	if to <= plan.From {
		return plan, fmt.Errorf("the cluster runs PostgreSQL %d: name a later version", plan.From)
	}
	return plan, ctx.Err()
}

// pickDryRunNode returns a streaming standby or, if there is none, the primary.
func pickDryRunNode(s failover.Status) pgcluster.NodeID {
	for _, n := range s.Nodes {
		if n.State == explain.StateStreaming {
			return n.ID
		}
	}
	return s.Primary
}

// runPreflight runs the preflight checks on m. If the request fails, the result has a blocker that gives the reason.
func runPreflight(ctx context.Context, env *env, m client.ClusterMember, q pgcluster.SurveyRequest, step func(string)) pgcluster.Survey {
	var s pgcluster.Survey
	cl, err := env.nodeClient(m, env.direct)
	if err == nil {
		s, err = cl.Upgrades().Survey(ctx, q, step)
	}
	if err == nil && s.Node != m.ID {
		err = fmt.Errorf("%s answers at its address", s.Node)
	}
	if err == nil {
		return s
	}
	why := err.Error()
	if p, ok := errors.AsType[*client.Problem](err); ok && p.Detail != "" {
		why = p.Detail
	}
	return pgcluster.Survey{Node: m.ID, Snags: []pgcluster.Snag{{Kind: pgcluster.SnagUnanswered, Detail: why}}}
}

func upgradePlanText(p explain.UpgradePlan) string {
	const mostItems = 10
	var b strings.Builder
	for i, step := range p.Steps {
		writeWrapped(&b, "   ", "%d. %s", i+1, step)
	}
	blocking := 0
	for _, o := range p.Obstacles {
		mark := "note"
		if o.Blocks {
			mark = "BLOCKS"
			blocking++
		}
		b.WriteByte('\n')
		writeWrapped(&b, "  ", "%s: %s:", mark, o.What)
		for _, item := range o.Items[:min(len(o.Items), mostItems)] {
			writeWrapped(&b, "    ", "  - %s", item)
		}
		if more := len(o.Items) - mostItems; more > 0 {
			writeWrapped(&b, "    ", "  - and %d more, which --json lists", more)
		}
		writeWrapped(&b, "      ", "  do: %s", o.Do)
	}
	b.WriteString("\nRestrictions from the upgrade until --finish:\n")
	for _, restriction := range p.Restrictions {
		writeWrapped(&b, "    ", "  - %s", restriction)
	}
	b.WriteByte('\n')
	for _, s := range p.Surveys {
		if s.Rehearsal > 0 {
			writeWrapped(&b, "", "pg_upgrade has checked and upgraded a copy of the schema on %s, in %s. Writes will pause for about %s.", s.Node, formatDuration(s.Rehearsal), formatDuration(p.Pause))
		}
	}
	if p.Possible {
		writeWrapped(&b, "", "Nothing blocks the upgrade from PostgreSQL %d to %d.", p.From, p.To)
	} else {
		writeWrapped(&b, "", "The upgrade to PostgreSQL %d cannot begin: see to the %s above, and look again.", p.To, words.Counted(blocking, "blocking obstacle"))
	}
	return b.String()
}
