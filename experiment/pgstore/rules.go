package pgstore

import (
	"context"
	"fmt"
	"strings"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/experiment"
)

// listenSQL tells the others by its comment which form of definitions this program reads.
// One without a comment reads forms 1 and 2.
const listenSQL = `LISTEN xpd_definitions /* form 8, leases */`

const olderNodesSQL = `
SELECT DISTINCT coalesce(host(client_addr), 'this host')
FROM pg_stat_activity
WHERE datname = current_database() AND query = ANY ($1)
ORDER BY 1`

// How older programs listen.
const (
	listenOfForm2 = `LISTEN xpd_definitions`
	listenOfForm3 = `LISTEN xpd_definitions /* form 3 */` // up to form 7
	listenOfForm8 = `LISTEN xpd_definitions /* form 8 */` // without leases
)

// everyNodeServes is everyNodeTargets for a domain. An older xpd would also start experiments
// without the second person whom it asks for.
func everyNodeServes(ctx context.Context, tx pgx.Tx, d experiment.Domain) error {
	if d.SecondPerson {
		return noNodeListens(ctx, tx, "second_person", "no second person", listenOfForm2, listenOfForm3)
	}
	return everyNodeTargets(ctx, tx)
}

// everyNodeTargets returns an *experiment.InvalidError while a node runs an xpd that would
// enrol people whom a definition leaves out.
func everyNodeTargets(ctx context.Context, tx pgx.Tx) error {
	return everyNodeKnows(ctx, tx, "eligible", "no rules, ramps and switches")
}

// everyNodeKnows returns an *experiment.InvalidError about a field while a node runs an older
// xpd, of which known says what it knows instead.
func everyNodeKnows(ctx context.Context, tx pgx.Tx, field, known string) error {
	return noNodeListens(ctx, tx, field, known, listenOfForm2)
}

func noNodeListens(ctx context.Context, tx querier, field, known string, listens ...string) error {
	rows, err := tx.Query(ctx, olderNodesSQL, listens)
	if err != nil {
		return err
	}
	older, err := pgx.CollectRows(rows, pgx.RowTo[string])
	if err != nil || len(older) == 0 {
		return err
	}
	return &experiment.InvalidError{
		Field:  field,
		Reason: fmt.Sprintf("an older xpd runs at %s, which knows %s: upgrade every node first", strings.Join(older, ", "), known),
	}
}

// checkEligible is compiler.check of a definition.
func checkEligible(ctx context.Context, s *Store, d experiment.Definition) error {
	return s.compiler.check("eligible", d.Eligible, func() (string, error) {
		stored, err := s.Experiment(ctx, d.Key)
		return stored.Eligible, err
	})
}

// checkRequires returns an *experiment.InvalidError for requirements that no unit can meet.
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
