package upgradecmd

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
	"github.com/xpd-platform/xpd/cmd/pgctl/internal/command"
	"github.com/xpd-platform/xpd/cmd/pgctl/internal/display"
	"github.com/xpd-platform/xpd/cmd/pgctl/internal/exitcode"
	"github.com/xpd-platform/xpd/failover"
	"github.com/xpd-platform/xpd/failover/explain"
	"github.com/xpd-platform/xpd/internal/words"
	"github.com/xpd-platform/xpd/pgcluster"
)

// preflightTimeout is long enough for pg_upgrade on a schema with very many tables.
const preflightTimeout = time.Hour

// upgradeDryRun prints the steps and obstacles of an upgrade to the major version to, and fails if an obstacle blocks the upgrade.
func upgradeDryRun(ctx context.Context, env *command.Env, to int) error {
	plan, err := planUpgrade(ctx, env, to)
	if err != nil {
		return err
	}
	if err := env.Print(plan, upgradePlanText(plan)); err != nil {
		return err
	}
	if !plan.Possible {
		return exitcode.Error{Code: exitcode.Failed}
	}
	return nil
}

// planUpgrade runs the preflight checks on every node that has data. One node also runs pg_upgrade on a copy of the
// schema.
func planUpgrade(ctx context.Context, env *command.Env, to int) (explain.UpgradePlan, error) {
	ctx, cancel := env.WithTimeout(ctx, preflightTimeout)
	defer cancel()
	readCtx, cancelRead := context.WithTimeout(ctx, command.ReadTimeout)
	defer cancelRead()
	cluster, err := env.FetchCluster(readCtx)
	if err != nil {
		return explain.UpgradePlan{}, err
	}
	members := slices.DeleteFunc(cluster.Members, func(m client.ClusterMember) bool { return m.Witness })
	steps, began, id := display.NewProgress(env.Err), time.Now(), rand.Text()
	defer steps.End()
	results := make([]pgcluster.Survey, len(members))
	var wg sync.WaitGroup
	for i, m := range members {
		q := pgcluster.SurveyRequest{ID: id, To: to, Rehearse: m.ID == pickDryRunNode(cluster.Status)} // Rehearse adds the pg_upgrade run.
		wg.Go(func() {
			results[i] = runPreflight(ctx, env, m, q, func(step string) {
				if q.Rehearse {
					steps.Step(time.Since(began), string(m.ID)+": "+step)
				}
			})
		})
	}
	wg.Wait()
	plan := explain.PlanUpgrade(to, results)
	if to <= plan.From {
		return plan, fmt.Errorf("cannot upgrade to PostgreSQL %d: the cluster runs PostgreSQL %d, so --to must be a later version", to, plan.From)
	}
	return plan, ctx.Err()
}

// pickDryRunNode returns the node that tests pg_upgrade on a copy of the schema: a streaming standby or, if there is none,
// the primary.
func pickDryRunNode(s failover.Status) pgcluster.NodeID {
	for _, n := range s.Nodes {
		if n.State == explain.StateStreaming {
			return n.ID
		}
	}
	return s.Primary
}

// runPreflight runs the preflight checks (a Survey) on m. If the request fails, the result has a blocker (a Snag) with
// the reason. step receives the name of each step as the step begins.
func runPreflight(ctx context.Context, env *command.Env, m client.ClusterMember, q pgcluster.SurveyRequest, step func(string)) pgcluster.Survey {
	var s pgcluster.Survey
	cl, err := env.NodeClient(m, env.Direct)
	if err == nil {
		s, err = cl.Upgrades().Survey(ctx, q, step)
	}
	if err == nil && s.Node != m.ID {
		err = fmt.Errorf("a different node, %s, responds at this node's address", s.Node)
	}
	if err == nil {
		return s
	}
	reason := err.Error()
	if p, ok := errors.AsType[*client.Problem](err); ok && p.Detail != "" {
		reason = p.Detail
	}
	return pgcluster.Survey{Node: m.ID, Snags: []pgcluster.Snag{{Kind: pgcluster.SnagUnanswered, Detail: reason}}}
}

func upgradePlanText(p explain.UpgradePlan) string {
	const maxItems = 10
	var b strings.Builder
	for i, step := range p.Steps {
		display.WriteWrapped(&b, "   ", "%d. %s", i+1, step)
	}
	blocking := 0
	for _, o := range p.Obstacles {
		mark := "note"
		if o.Blocks {
			mark = "BLOCKS"
			blocking++
		}
		b.WriteByte('\n')
		display.WriteWrapped(&b, "  ", "%s: %s:", mark, o.What)
		for _, item := range o.Items[:min(len(o.Items), maxItems)] {
			display.WriteWrapped(&b, "    ", "  - %s", item)
		}
		if more := len(o.Items) - maxItems; more > 0 {
			display.WriteWrapped(&b, "    ", "  - and %d more (--json lists all)", more)
		}
		display.WriteWrapped(&b, "      ", "  what to do: %s", o.Do)
	}
	if len(p.Restrictions) > 0 {
		b.WriteString("\nRestrictions from the upgrade until --finish:\n")
	}
	for _, restriction := range p.Restrictions {
		display.WriteWrapped(&b, "    ", "  - %s", restriction)
	}
	b.WriteByte('\n')
	for _, s := range p.Surveys {
		if s.Rehearsal > 0 { // Rehearsal is the duration of the pg_upgrade run on the schema copy.
			display.WriteWrapped(&b, "", "pg_upgrade has checked and upgraded a copy of the schema on %s, in %s. Writes will pause for about %s.",
				s.Node, display.FormatDuration(s.Rehearsal), display.FormatDuration(p.Pause))
		}
	}
	if p.Possible {
		display.WriteWrapped(&b, "", "Nothing blocks the upgrade from PostgreSQL %d to %d.", p.From, p.To)
	} else {
		display.WriteWrapped(&b, "", "The upgrade to PostgreSQL %d cannot start. Fix the %s above, and run the command again.", p.To, words.CountNoun(blocking, "blocker"))
	}
	return b.String()
}
