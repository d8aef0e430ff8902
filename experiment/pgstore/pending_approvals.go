package pgstore

import (
	"context"
	"fmt"
	"slices"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/experiment/pgstore/internal/tables"
	"github.com/xpd-platform/xpd/internal/access"
	"github.com/xpd-platform/xpd/internal/pgtx"
)

// PendingApprovals returns the experiments whose Review says that they wait for approval, sorted by key. The number of
// queries does not depend on the number of experiments.
func (s *Store) PendingApprovals(ctx context.Context) (pending []experiment.PendingApproval, err error) {
	err = pgtx.ReadSnapshot(ctx, s.db, func(ctx context.Context, tx pgx.Tx) (err error) {
		pending, err = s.readPendingApprovals(ctx, tx)
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("list the experiments that wait for approval: %w", err)
	}
	return pending, nil
}

func (s *Store) readPendingApprovals(ctx context.Context, q tables.Querier) ([]experiment.PendingApproval, error) {
	pending := []experiment.PendingApproval{}
	definitions, err := readApprovalDefinitions(ctx, q)
	if err != nil || len(definitions.Experiments) == 0 {
		return pending, err
	}
	authors, err := readCandidateAuthors(ctx, q)
	if err != nil {
		return nil, err
	}
	ruleOf := definitions.ApprovalRules()
	candidates := slices.DeleteFunc(slices.Clone(definitions.Experiments), func(e experiment.Experiment) bool {
		_, isCandidate := authors[e.ID]
		return !isCandidate || !ruleOf(e).GuardsStart()
	})
	// The status of a draft does not depend on its earlier versions.
	started := slices.DeleteFunc(slices.Clone(candidates), func(e experiment.Experiment) bool { return e.Run == nil })
	histories, err := readHistories(ctx, q, started)
	if err != nil {
		return nil, err
	}
	approvals, err := s.readApprovals(ctx, q, candidates)
	if err != nil {
		return nil, err
	}
	rejections, err := readRejections(ctx, q, listIDs(candidates))
	if err != nil {
		return nil, err
	}
	caller, _ := access.PrincipalOf(ctx)
	for _, e := range candidates {
		versions := histories[e.ID]
		if versions == nil {
			versions = []experiment.Version{{Experiment: e, Author: authors[e.ID]}}
		}
		if r := ruleOf(e).Review(versions, approvals[e.ID], rejections[e.ID]); r.Waits {
			pending = append(pending, experiment.PendingApproval{
				Experiment: e.Key, Version: r.Version, Author: r.Author, Rejected: r.Rejected, MayApprove: canAddApproval(caller, e, r),
			})
		}
	}
	return pending, nil
}

// canAddApproval reports whether the caller may approve the current version of e, and has not approved it yet.
func canAddApproval(caller access.Principal, e experiment.Experiment, r experiment.Review) bool {
	mayChange := access.Has(caller.Roles, access.RoleExperimenter) || access.Owns(caller.Roles, e.Owner)
	return caller.Name != "" && mayChange && !isAuthor(caller, r) && !slices.ContainsFunc(r.Agreements, func(a experiment.Agreement) bool {
		return a.Version == r.Version && access.SameName(a.By, caller.UserName())
	})
}

// candidateAuthorsSQL reads the author of the current version of each experiment that may be waiting for approval. It
// saves reading the history of most experiments that have run. Such an experiment does not wait if it is unchanged since
// it was last live, apart from fields that need no approval, and nobody has reviewed it since.
const candidateAuthorsSQL = `
SELECT e.id, coalesce(n.author, '')
FROM experiment e
JOIN experiment_version v ON v.experiment_id = e.id AND v.version = e.version
LEFT JOIN change_note n ON n.change_id = v.change_id
LEFT JOIN LATERAL (
	SELECT version, definition
	FROM experiment_version
	WHERE experiment_id = e.id AND state = 'running' AND NOT definition ? 'switched_off'
	ORDER BY version DESC
	LIMIT 1
) live ON true
CROSS JOIN (SELECT '{form,name,description,owner,tags,switched_off,ship,ship_to_audience,keep,hold,accepted_bias}'::text[] AS fields) harmless
WHERE e.state <> 'archived' AND (
	live.version IS NULL
	OR live.version < e.version AND live.definition - harmless.fields <> v.definition - harmless.fields
	OR EXISTS (SELECT FROM agreement a WHERE a.experiment_id = e.id AND a.version > live.version)
	OR EXISTS (SELECT FROM rejection r WHERE r.experiment_id = e.id AND r.version = e.version)
)`

// readCandidateAuthors returns the result of candidateAuthorsSQL by experiment ID.
func readCandidateAuthors(ctx context.Context, q tables.Querier) (map[int32]string, error) {
	rows, err := q.Query(ctx, candidateAuthorsSQL) //nolint:rowserrcheck // ForEachRow checks the error
	if err != nil {
		return nil, err
	}
	var id int32
	var author string
	authors := map[int32]string{}
	_, err = pgx.ForEachRow(rows, []any{&id, &author}, func() error {
		authors[id] = author
		return nil
	})
	return authors, err
}
