package pgstore

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/experiment/pgstore/internal/flagstore"
	"github.com/xpd-platform/xpd/experiment/pgstore/internal/tables"
	"github.com/xpd-platform/xpd/internal/access"
)

// checkRights returns an error if the caller may not store next, because of the experiment's owner or a missing approval.
// next is the new version of the experiment. checkRights runs in the transaction that stores next, so that the owner and
// the version cannot change in between. reviewed means that next starts, resumes or switches on the very version that another
// user has approved.
func (s *Store) checkRights(ctx context.Context, tx pgx.Tx, next experiment.Experiment) (reviewed bool, _ error) {
	previous, err := readExperiment(ctx, tx, next.Key)
	if errors.Is(err, experiment.ErrNotFound) {
		return false, checkCreation(ctx, tx, next)
	}
	if err != nil {
		return false, err
	}
	for _, owner := range []string{previous.Owner, next.Owner} {
		if err := access.CheckOwner(ctx, next.Key, owner); err != nil {
			return false, err
		}
	}
	definitions, err := readApprovalDefinitions(ctx, tx)
	rule := definitions.ApprovalRule(next)
	if err != nil || rule.Domain == "" {
		return false, err
	}
	history, err := s.readReviewHistory(ctx, tx, previous)
	if err != nil {
		return false, err
	}
	caller, _ := access.PrincipalOf(ctx)
	approvalsByOthers := slices.DeleteFunc(history.approvals, func(a experiment.Agreement) bool { return access.SameName(a.By, caller.UserName()) })
	err = definitions.CheckReviewed(rule, history.versions, next, approvalsByOthers, history.rejections)
	if err != nil && caller.Name == "" {
		return false, newNoTokensError(rule.Domain)
	}
	goesLive := next.State == experiment.StateRunning && (previous.State != next.State || previous.Run.No != next.Run.No) ||
		previous.SwitchedOff && !next.SwitchedOff
	isApproved := slices.ContainsFunc(approvalsByOthers, func(a experiment.Agreement) bool { return a.Version == previous.Version && !a.Lapsed })
	return rule.GuardsStart() && goesLive && isApproved, err
}

// checkCreation returns an error if the caller may not create an experiment with the owner and the key of e.
func checkCreation(ctx context.Context, tx pgx.Tx, e experiment.Experiment) error {
	if err := access.CheckOwner(ctx, e.Key, e.Owner); err != nil {
		return err
	}
	definitions, err := readApprovalDefinitions(ctx, tx)
	if err != nil {
		return err
	}
	return definitions.CheckNewKey(e.Key)
}

func newNoTokensError(domain string) error {
	return &experiment.AgreementError{Reason: "the domain " + domain + " requires approval by another user, but xpd cannot identify users without tokens: " +
		"start xpd with --tokens, or remove second_person from the domain"}
}

// checkDomainRights allows only admins to remove an approval requirement. Otherwise anyone who needs an approval could
// remove the requirement.
func checkDomainRights(ctx context.Context, domains []experiment.Domain, next experiment.Domain) error {
	caller, _ := access.PrincipalOf(ctx)
	requiringDomain := experiment.SecondPersonFor(next.Key, domains)
	after := append([]experiment.Domain{next}, domains...) // The first domain with a key takes precedence.
	if requiringDomain == "" || experiment.SecondPersonFor(next.Key, after) != "" || caller.Name == "" || access.Has(caller.Roles, access.RoleAdmin) {
		return nil
	}
	return access.Denied("the domain %s requires approval, and removing this requirement from %s also needs the role admin: "+
		"leave second_person and parent unchanged, or ask an admin", requiringDomain, next.Key)
}

// readApprovalDefinitions returns the definitions that approval rules depend on. They are empty if no domain requires approval.
func readApprovalDefinitions(ctx context.Context, q tables.Querier) (d experiment.Definitions, err error) {
	domains, err := readDomains(ctx, q)
	if err != nil || !slices.ContainsFunc(domains, func(d experiment.Domain) bool { return d.SecondPerson }) {
		return d, err
	}
	d.Domains = domains
	if d.Flags, err = flagstore.ReadAll(ctx, q); err != nil {
		return d, err
	}
	if d.Layers, err = readLayers(ctx, q); err != nil {
		return d, err
	}
	d.Experiments, err = readExperiments(ctx, q, "")
	return d, err
}

// reviewHistory holds all versions of an experiment, oldest first, and their approvals and rejections.
type reviewHistory struct {
	versions   []experiment.Version
	approvals  []experiment.Agreement
	rejections []experiment.VersionRejection
}

func (s *Store) readReviewHistory(ctx context.Context, q tables.Querier, e experiment.Experiment) (reviewHistory, error) {
	one := []experiment.Experiment{e}
	histories, err := readHistories(ctx, q, one)
	if err != nil || len(histories[e.ID]) == 0 {
		return reviewHistory{}, errorOr(err, experiment.ErrNotFound)
	}
	approvals, err := s.readApprovals(ctx, q, one)
	if err != nil {
		return reviewHistory{}, err
	}
	rejections, err := readRejections(ctx, q, listIDs(one))
	return reviewHistory{histories[e.ID], approvals[e.ID], rejections[e.ID]}, err
}

const approvalsSQL = `
SELECT experiment_id, version, person, at, reason FROM agreement WHERE experiment_id = ANY ($1) ORDER BY version, at, person`

// readApprovals returns the approvals of all versions of the given experiments, oldest first, by experiment ID. An approval is
// marked as Lapsed, which means no longer valid, if its approver may no longer approve the experiments of the owner.
func (s *Store) readApprovals(ctx context.Context, q tables.Querier, experiments []experiment.Experiment) (map[int32][]experiment.Agreement, error) {
	owners := map[int32]string{}
	for _, e := range experiments {
		owners[e.ID] = e.Owner
	}
	rows, err := q.Query(ctx, approvalsSQL, listIDs(experiments)) //nolint:rowserrcheck // ForEachRow checks the error
	if err != nil {
		return nil, err
	}
	var id int32
	var a experiment.Agreement
	found := map[int32][]experiment.Agreement{}
	_, err = pgx.ForEachRow(rows, []any{&id, &a.Version, &a.By, &a.At, &a.Reason}, func() error {
		a.At, a.Lapsed = a.At.UTC(), s.mayApprove != nil && !s.mayApprove(a.By, owners[id])
		found[id] = append(found[id], a)
		return nil
	})
	return found, err
}

func listIDs(experiments []experiment.Experiment) []int32 {
	ids := make([]int32, len(experiments))
	for i, e := range experiments {
		ids[i] = e.ID
	}
	return ids
}

// Review returns the approval status of an experiment, or experiment.ErrNotFound.
func (s *Store) Review(ctx context.Context, key string) (review experiment.Review, err error) {
	err = s.db.Read(ctx, func(ctx context.Context, c *pgx.Conn) (err error) {
		_, review, err = s.readReview(ctx, c, key)
		return err
	})
	if err != nil {
		return review, fmt.Errorf("read the approvals of experiment %q: %w", key, err)
	}
	return review, nil
}

// readReview returns the experiment with the given key, and its approval status.
func (s *Store) readReview(ctx context.Context, q tables.Querier, key string) (experiment.Experiment, experiment.Review, error) {
	e, err := readExperiment(ctx, q, key)
	if err != nil {
		return e, experiment.Review{}, err
	}
	definitions, err := readApprovalDefinitions(ctx, q)
	rule := definitions.ApprovalRule(e)
	if err != nil || rule.Domain == "" || rule.ShippingOnly && e.Run == nil {
		return e, experiment.NewReview("", []experiment.Version{{Experiment: e}}, nil), err
	}
	history, err := s.readReviewHistory(ctx, q, e)
	if err != nil {
		return e, experiment.Review{}, err
	}
	return e, rule.Review(history.versions, history.approvals, history.rejections), nil
}

// insertApprovalSQL also retracts the person's rejection of the version.
const insertApprovalSQL = `
WITH retraction AS (UPDATE rejection SET retracted = true WHERE experiment_id = $1 AND version = $2 AND lower(person) = lower($3))
INSERT INTO agreement (experiment_id, version, person, reason, at) VALUES ($1, $2, $3, $4, $5)
ON CONFLICT (experiment_id, version, person) DO UPDATE SET reason = excluded.reason`

// Agree records that the principal of ctx approves a version, which must be the current version. It returns the new
// approval status, or experiment.ErrNotFound, experiment.ErrConflict or an *experiment.AgreementError.
func (s *Store) Agree(ctx context.Context, key string, version int64) (experiment.Review, error) {
	caller, _ := access.PrincipalOf(ctx)
	reason := experiment.NoteOf(ctx).Reason
	return s.changeApproval(ctx, key, func(ctx context.Context, c *pgx.Conn, e experiment.Experiment, status experiment.Review) error {
		if err := checkReviewer(caller, "approve", e, status, version); err != nil {
			return err
		}
		_, err := c.Exec(ctx, insertApprovalSQL, e.ID, version, caller.UserName(), reason, s.timestamp())
		return err
	})
}

// checkReviewer returns an error unless the caller can review the given version of e. verb is "approve" or "reject".
func checkReviewer(caller access.Principal, verb string, e experiment.Experiment, status experiment.Review, version int64) error {
	switch {
	case status.Domain == "" || e.State == experiment.StateArchived:
		return &experiment.AgreementError{Reason: "the experiment needs no approval: either the experiment is archived, or its domain does not require approval"}
	case caller.Name == "":
		return newNoTokensError(status.Domain)
	case version != status.Version:
		return experiment.ErrConflict
	case isAuthor(caller, status):
		return &experiment.AgreementError{Reason: fmt.Sprintf("you cannot %s version %d, because you are its author: ask another user to %[1]s it", verb, version)}
	}
	return nil
}

// isAuthor reports whether the caller wrote the current version.
func isAuthor(caller access.Principal, status experiment.Review) bool {
	return access.SameName(status.Author, caller.Name) || access.SameName(status.Author, caller.UserName())
}

// Withdraw revokes the caller's approval of the current version, if there is one, and returns the new approval status.
func (s *Store) Withdraw(ctx context.Context, key string) (experiment.Review, error) {
	caller, _ := access.PrincipalOf(ctx)
	return s.changeApproval(ctx, key, func(ctx context.Context, c *pgx.Conn, e experiment.Experiment, _ experiment.Review) error {
		_, err := c.Exec(ctx, `DELETE FROM agreement WHERE experiment_id = $1 AND version = $2 AND lower(person) = lower($3)`, e.ID, e.Version, caller.UserName())
		return err
	})
}

// changeApproval calls apply with the experiment and its current approval status, and returns the resulting status. It
// needs no lock, because an approval applies only to its own version, even if that version is replaced concurrently.
func (s *Store) changeApproval(
	ctx context.Context, key string, apply func(context.Context, *pgx.Conn, experiment.Experiment, experiment.Review) error,
) (review experiment.Review, err error) {
	err = s.db.Do(ctx, func(ctx context.Context, c *pgx.Conn) error {
		e, status, err := s.readReview(ctx, c, key)
		if err != nil {
			return err
		}
		if err := apply(ctx, c, e, status); err != nil {
			return err
		}
		_, review, err = s.readReview(ctx, c, key)
		return err
	})
	if err != nil {
		return review, fmt.Errorf("cannot change the approval of experiment %q: %w", key, err)
	}
	return review, nil
}
