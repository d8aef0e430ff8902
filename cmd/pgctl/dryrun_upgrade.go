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

// surveyTime allows for pg_upgrade on a schema of very many tables.
const surveyTime = time.Hour

// upgradeDryRun prints what an upgrade would do and meet, and fails if something blocks it.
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

// planUpgrade has every node with data survey itself, and one standby rehearse.
func planUpgrade(ctx context.Context, env *env, to int) (explain.UpgradePlan, error) {
	ctx, cancel := env.within(ctx, surveyTime)
	defer cancel()
	soon, done := context.WithTimeout(ctx, askTime)
	defer done()
	cluster, err := env.cluster(soon)
	if err != nil {
		return explain.UpgradePlan{}, err
	}
	members := slices.DeleteFunc(cluster.Members, func(m client.ClusterMember) bool { return m.Witness })
	shown, began, id := newProgress(env.err), time.Now(), rand.Text()
	defer shown.end()
	surveys := make([]pgcluster.Survey, len(members))
	var wg sync.WaitGroup
	for i, m := range members {
		q := pgcluster.SurveyRequest{ID: id, To: to, Rehearse: m.ID == rehearser(cluster.Status)}
		wg.Go(func() {
			surveys[i] = surveyOf(ctx, env, m, q, func(step string) {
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

// rehearser is a standby that streams, or else the primary.
func rehearser(s failover.Status) pgcluster.NodeID {
	for _, n := range s.Nodes {
		if n.State == explain.StateStreaming {
			return n.ID
		}
	}
	return s.Primary
}

// surveyOf makes a snag of a node that gives none.
func surveyOf(ctx context.Context, env *env, m client.ClusterMember, q pgcluster.SurveyRequest, step func(string)) pgcluster.Survey {
	var s pgcluster.Survey
	cl, err := env.one(m, env.direct)
	if err == nil {
		s, err = client.Survey(ctx, cl, q, step)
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
		sentence(&b, "   ", "%d. %s", i+1, step)
	}
	blocking := 0
	for _, o := range p.Obstacles {
		mark := "note"
		if o.Blocks {
			mark = "BLOCKS"
			blocking++
		}
		b.WriteByte('\n')
		sentence(&b, "  ", "%s: %s:", mark, o.What)
		for _, item := range o.Items[:min(len(o.Items), mostItems)] {
			sentence(&b, "    ", "  - %s", item)
		}
		if more := len(o.Items) - mostItems; more > 0 {
			sentence(&b, "    ", "  - and %d more, which --json lists", more)
		}
		sentence(&b, "      ", "  do: %s", o.Do)
	}
	b.WriteByte('\n')
	for _, s := range p.Surveys {
		if s.Rehearsal > 0 {
			sentence(&b, "", "pg_upgrade has checked and upgraded a copy of the schema on %s, in %s. Writes will pause for about %s.", s.Node, duration(s.Rehearsal), duration(p.Pause))
		}
	}
	if p.Possible {
		sentence(&b, "", "Nothing blocks the upgrade from PostgreSQL %d to %d.", p.From, p.To)
	} else {
		sentence(&b, "", "The upgrade to PostgreSQL %d cannot begin: see to the %s above, and look again.", p.To, words.Counted(blocking, "blocking obstacle"))
	}
	return b.String()
}
