package enginetest

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/report/content"
	"github.com/xpd-platform/xpd/simulation/localcluster"
)

// experimentKey names the sample experiment that enrolls every user. Its metrics are buyers and sales.
const experimentKey = "search_columns"

// totals holds the assigned units, the exposed units, the buyers and the sales of each treatment.
type totals map[string][4]int64

// totalsSQL shares nothing with xpd's queries. It assumes one currency, and no corrected orders, aliases or exclusions.
const totalsSQL = `
SELECT t.key, count(*), count(x.unit_key), count(bought.amount), coalesce(sum(bought.amount), 0)::bigint
FROM public.experiment e
JOIN public.assignment a ON a.run_id = e.run_id
JOIN public.treatment t ON t.experiment_id = e.id AND t.no = a.treatment
LEFT JOIN public.exposure x ON x.run_id = a.run_id AND x.unit_key = a.unit_key
CROSS JOIN LATERAL (
    SELECT sum(items_total - coalesce(discounts, 0)) AS amount FROM public.event
    WHERE unit_key = x.unit_key AND type = 'purchase' AND occurred_at >= greatest(x.exposed_at, a.assigned_at) - interval '1 minute'
) bought
WHERE e.key = $1 AND NOT EXISTS (SELECT FROM public.assignment_conflict c WHERE c.run_id = a.run_id AND c.unit_key = a.unit_key)
GROUP BY t.key`

// CheckReports waits until each node that is not down computes a report on its engine, and checks the report as CheckReport does.
func CheckReports(ctx context.Context, c *localcluster.Cluster, down ...pgcluster.NodeID) error {
	for _, m := range c.Members() {
		if slices.Contains(down, m.ID) {
			continue
		}
		var mismatch error
		err := retry(ctx, func() error {
			engine, err := CheckReport(ctx, c, m.ID)
			if errors.Is(err, errMismatch) { // A wrong report gets no second chance.
				mismatch = err
				return nil
			}
			if err == nil && engine != "duckdb" {
				return fmt.Errorf("the reports of %s come from %q", m.ID, engine)
			}
			return err
		})
		if err := errors.Join(err, mismatch); err != nil {
			return err
		}
	}
	return nil
}

var errMismatch = errors.New("the report differs from the rows in PostgreSQL")

// CheckReport makes one node compute a report, and returns the name of the engine. Each total must lie between the primary's
// totals before and after the request, so the check is exact if there is no load.
func CheckReport(ctx context.Context, c *localcluster.Cluster, id pgcluster.NodeID) (engine string, err error) {
	api, err := c.NodeClient(id)
	if err != nil {
		return "", err
	}
	before, err := queryTotals(ctx, c)
	if err != nil {
		return "", err
	}
	r, err := api.ReportWith(ctx, experimentKey, content.Settings{Afresh: true})
	if err != nil {
		return "", fmt.Errorf("request a report from %s: %w", id, err)
	}
	after, err := queryTotals(ctx, c)
	if err != nil {
		return "", err
	}
	if len(after) == 0 {
		return "", errors.New("the experiment has no units")
	}
	got := extractTotals(r)
	for treatment, values := range got {
		for i, value := range values {
			if a, b := before[treatment][i], after[treatment][i]; value < min(a, b) || value > max(a, b) {
				return "", fmt.Errorf("%w: %s on %s has %v as assigned, exposed, buyers and sales; want between %v and %v",
					errMismatch, r.Engine, id, got, before, after)
			}
		}
	}
	return r.Engine, nil
}

func extractTotals(r content.Report) totals {
	all := totals{}
	for i, t := range r.Treatments {
		buyers, sales := r.Metrics[0].Results[i], r.Metrics[1].Results[i]
		all[t.Treatment] = [4]int64{t.Assigned, t.Exposed, buyers.Converted, int64(math.Round(sales.Value.Value * float64(sales.Units)))}
	}
	return all
}

func queryTotals(ctx context.Context, c *localcluster.Cluster) (totals, error) {
	primary, err := c.Primary(ctx)
	if err != nil {
		return nil, err
	}
	conn, err := c.Admin(ctx, primary)
	if err != nil {
		return nil, err
	}
	defer conn.Close(ctx)
	rows, err := conn.Query(ctx, totalsSQL, experimentKey)
	if err != nil {
		return nil, err
	}
	all, treatment, n := totals{}, "", [4]int64{}
	_, err = pgx.ForEachRow(rows, []any{&treatment, &n[0], &n[1], &n[2], &n[3]}, func() error {
		all[treatment] = n
		return nil
	})
	return all, errors.Join(err, rows.Err())
}
