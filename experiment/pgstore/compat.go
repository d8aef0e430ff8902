package pgstore

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/experiment/pgstore/internal/tables"
)

// The SQL comment in listenSQL advertises this node's features to other nodes, through pg_stat_activity. A "form" is a
// version of the format in which definitions are stored; see recordForm. A node without such a comment reads forms 1 and 2.
const listenSQL = `LISTEN xpd_definitions /* format 6 */`

const olderNodesSQL = `
SELECT DISTINCT coalesce(host(client_addr), 'this host')
FROM pg_stat_activity
WHERE datname = current_database() AND query = ANY ($1)
ORDER BY 1`

// The LISTEN statements of older versions of xpd.
const (
	listenOfForm2 = `LISTEN xpd_definitions`
	listenOfForm3 = `LISTEN xpd_definitions /* form 3 */` // up to form 7
	listenOfForm8 = `LISTEN xpd_definitions /* form 8 */` // without leases

	listenWithoutAudiences = `LISTEN xpd_definitions /* form 8, leases */`            // cannot ship to the tested audience
	listenOfFormat4        = `LISTEN xpd_definitions /* form 9, leases, audiences */` // release 0.4
	listenOfFormat5        = `LISTEN xpd_definitions /* format 5 */`                  // release 0.5
)

// listensBeforeFormat6 returns the LISTEN statements of release 0.5 and of all earlier releases.
func listensBeforeFormat6() []string {
	return []string{listenOfForm2, listenOfForm3, listenOfForm8, listenWithoutAudiences, listenOfFormat4, listenOfFormat5}
}

// requireFormat5 returns an *experiment.InvalidError for field while a node runs release 0.4 or an earlier release. feature
// names the unsupported feature in the error message.
func requireFormat5(ctx context.Context, q tables.Querier, field, feature string) error {
	return rejectOlderNodes(ctx, q, field, feature, listenOfForm2, listenOfForm3, listenOfForm8, listenWithoutAudiences, listenOfFormat4)
}

// requireDomainSupport is requireTargetingSupport for a domain. If d requires approvals (SecondPerson), it also returns an
// error while a node runs an xpd that would start experiments without approval.
func requireDomainSupport(ctx context.Context, tx pgx.Tx, d experiment.Domain) error {
	if err := requireJSONSupport(ctx, tx, "values", slices.Collect(maps.Values(d.Values))...); err != nil {
		return err
	}
	if d.SecondPerson {
		return rejectOlderNodes(ctx, tx, "second_person", "approvals", listenOfForm2, listenOfForm3)
	}
	return requireTargetingSupport(ctx, tx)
}

// requireTargetingSupport returns an *experiment.InvalidError while a node runs an xpd that ignores targeting rules, ramps and
// kill switches, and so would enroll units that a definition excludes.
func requireTargetingSupport(ctx context.Context, tx pgx.Tx) error {
	return requireForm3(ctx, tx, "eligible", "targeting rules, ramps or kill switches")
}

// requireAudienceSupport returns an *experiment.InvalidError while a node runs an xpd that cannot ship to the tested
// audience.
func requireAudienceSupport(ctx context.Context, tx pgx.Tx) error {
	return rejectOlderNodes(ctx, tx, "tested_audience", "shipping to the tested audience", listenOfForm2, listenOfForm3, listenOfForm8, listenWithoutAudiences)
}

// requireFlagSupport returns an *experiment.InvalidError while a node runs a release without feature flags.
func requireFlagSupport(ctx context.Context, q tables.Querier) error {
	return rejectOlderNodes(ctx, q, "key", "feature flags", listenOfForm2, listenOfForm3, listenOfForm8, listenWithoutAudiences)
}

// requireRejectionSupport returns an *experiment.InvalidError while a node runs a release that would start a rejected version.
func requireRejectionSupport(ctx context.Context, q tables.Querier) error {
	return rejectOlderNodes(ctx, q, "key", "rejections", listenOfForm2, listenOfForm3, listenOfForm8, listenWithoutAudiences)
}

// requireLeaseSupport returns an *experiment.InvalidError while a node runs an xpd without SDK leases.
func requireLeaseSupport(ctx context.Context, q tables.Querier) error {
	return rejectOlderNodes(ctx, q, "leases", "SDK leases", listenOfForm2, listenOfForm3, listenOfForm8)
}

// requireForm3 returns an *experiment.InvalidError for field while a node reads only forms 1 and 2. feature names the
// unsupported feature in the error message.
func requireForm3(ctx context.Context, tx pgx.Tx, field, feature string) error {
	return rejectOlderNodes(ctx, tx, field, feature, listenOfForm2)
}

// rejectOlderNodes returns an *experiment.InvalidError for field if any node listens with one of the given statements.
// feature names the feature that such a node does not support.
func rejectOlderNodes(ctx context.Context, tx tables.Querier, field, feature string, listens ...string) error {
	older, err := findOlderNodes(ctx, tx, listens...)
	if err != nil || len(older) == 0 {
		return err
	}
	return &experiment.InvalidError{
		Field:  field,
		Reason: fmt.Sprintf("an older version of xpd runs on %s and does not support %s: upgrade every node first", strings.Join(older, ", "), feature),
	}
}

// findOlderNodes returns the hosts that listen with one of the given statements.
func findOlderNodes(ctx context.Context, q tables.Querier, listens ...string) ([]string, error) {
	rows, err := q.Query(ctx, olderNodesSQL, listens)
	if err != nil {
		return nil, err
	}
	return pgx.CollectRows(rows, pgx.RowTo[string])
}

// NodesWithoutPartitions returns the hosts that run a release of xpd that does not support partitions of the event table.
func (s *Store) NodesWithoutPartitions(ctx context.Context) (hosts []string, err error) {
	err = s.db.Read(ctx, func(ctx context.Context, c *pgx.Conn) (err error) {
		hosts, err = findOlderNodes(ctx, c, listenOfForm2, listenOfForm3, listenOfForm8, listenWithoutAudiences)
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("look for nodes with an older version of xpd: %w", err)
	}
	return hosts, nil
}

// checkRules returns an *experiment.InvalidError if a metric's filter is invalid, or if d.Eligible, the targeting rule, is invalid, or is
// new and exceeds the limits.
func checkRules(ctx context.Context, s *Store, d experiment.Definition) error {
	for i, m := range d.Metrics {
		if err := s.compiler.checkFilters(fmt.Sprintf("metrics[%d].", i), m); err != nil {
			return err
		}
	}
	return s.compiler.check("eligible", d.Eligible, func() (string, error) {
		stored, err := s.Experiment(ctx, d.Key)
		return stored.Eligible, err
	})
}

// checkRequires returns an *experiment.InvalidError if e has prerequisites that no unit can meet. others lists all stored experiments.
func checkRequires(ctx context.Context, tx pgx.Tx, e experiment.Experiment, others []experiment.Experiment) error {
	if len(e.Requires) == 0 {
		return nil
	}
	layers, err := readLayers(ctx, tx)
	if err != nil {
		return err
	}
	return e.CheckRequires(others, layers)
}
