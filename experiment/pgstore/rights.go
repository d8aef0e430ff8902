package pgstore

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/access"
)

// checkRights refuses to store next if whoever asks may not. It runs in the transaction that
// stores it, so that nobody changes owner or version in between.
func checkRights(ctx context.Context, tx pgx.Tx, next experiment.Experiment) error {
	was, err := readExperiment(ctx, tx, next.Key)
	if errors.Is(err, experiment.ErrNotFound) {
		return access.CheckOwner(ctx, next.Key, next.Owner)
	}
	if err != nil {
		return err
	}
	for _, owner := range []string{was.Owner, next.Owner} {
		if err := access.CheckOwner(ctx, next.Key, owner); err != nil {
			return err
		}
	}
	domain, err := secondPersonFor(ctx, tx, was)
	if err != nil || domain == "" {
		return err
	}
	versions, agreements, err := readAgreed(ctx, tx, was)
	if err != nil {
		return err
	}
	asker, _ := access.PrincipalOf(ctx)
	others := slices.DeleteFunc(agreements, func(a experiment.Agreement) bool { return access.SameName(a.By, asker.Who()) })
	err = experiment.CheckAgreed(domain, versions, next, others)
	if err != nil && asker.Name == "" {
		return errNameless(domain)
	}
	return err
}

func errNameless(domain string) error {
	return &experiment.AgreementError{Reason: "the domain " + domain + " wants a second person, and without tokens nobody can be told from another: " +
		"start xpd with --tokens, or take second_person off the domain"}
}

// checkDomainRights leaves it to admins to do away with a second person: or whoever needs one would.
func checkDomainRights(ctx context.Context, all []experiment.Domain, next experiment.Domain) error {
	asker, _ := access.PrincipalOf(ctx)
	wanted := experiment.SecondPersonFor(next.Key, all)
	after := append([]experiment.Domain{next}, all...) // the first of a key counts
	if wanted == "" || experiment.SecondPersonFor(next.Key, after) != "" || asker.Name == "" || access.Has(asker.Roles, access.RoleAdmin) {
		return nil
	}
	return access.Denied("the domain %s wants a second person, and only somebody who also has the role admin may end that for %s: keep its second_person and its parent", wanted, next.Key)
}

func secondPersonFor(ctx context.Context, q querier, e experiment.Experiment) (string, error) {
	domains, err := readDomains(ctx, q)
	if err != nil || !slices.ContainsFunc(domains, func(d experiment.Domain) bool { return d.SecondPerson }) {
		return "", err
	}
	layer, err := readLayer(ctx, q, e.Layer)
	return experiment.SecondPersonFor(layer.Domain, domains), err
}

const agreementsSQL = `
SELECT version, person, at, reason FROM agreement WHERE experiment_id = $1 ORDER BY version, at, person`

func readAgreed(ctx context.Context, q querier, e experiment.Experiment) ([]experiment.Version, []experiment.Agreement, error) {
	rows, err := q.Query(ctx, versionsSQL, e.Key)
	if err != nil {
		return nil, nil, err
	}
	stored, err := pgx.CollectRows(rows, pgx.RowToStructByName[versionRow])
	if err != nil {
		return nil, nil, err
	}
	versions, err := versionsOf(stored)
	if err != nil || len(versions) == 0 {
		return nil, nil, errorOr(err, experiment.ErrNotFound)
	}
	if rows, err = q.Query(ctx, agreementsSQL, e.ID); err != nil {
		return nil, nil, err
	}
	agreements, err := pgx.CollectRows(rows, func(r pgx.CollectableRow) (a experiment.Agreement, err error) {
		err = r.Scan(&a.Version, &a.By, &a.At, &a.Reason)
		a.At = a.At.UTC()
		return a, err
	})
	return versions, agreements, err
}

// Reviews keeps who has agreed to what. Who asks is the principal of the context.
type Reviews struct{ Store *Store }

// Review returns where an experiment stands with the second person, or experiment.ErrNotFound.
func (r Reviews) Review(ctx context.Context, key string) (review experiment.Review, err error) {
	err = r.Store.db.Read(ctx, func(ctx context.Context, c *pgx.Conn) (err error) {
		_, review, err = readReview(ctx, c, key)
		return err
	})
	if err != nil {
		return review, fmt.Errorf("agreements to %q: %w", key, err)
	}
	return review, nil
}

func readReview(ctx context.Context, q querier, key string) (experiment.Experiment, experiment.Review, error) {
	e, err := readExperiment(ctx, q, key)
	if err != nil {
		return e, experiment.Review{}, err
	}
	domain, err := secondPersonFor(ctx, q, e)
	if err != nil || domain == "" {
		return e, experiment.NewReview("", []experiment.Version{{Experiment: e}}, nil), err
	}
	versions, agreements, err := readAgreed(ctx, q, e)
	if err != nil {
		return e, experiment.Review{}, err
	}
	return e, experiment.NewReview(domain, versions, agreements), nil
}

const agreeSQL = `
INSERT INTO agreement (experiment_id, version, person, reason, at) VALUES ($1, $2, $3, $4, $5)
ON CONFLICT (experiment_id, version, person) DO UPDATE SET reason = excluded.reason`

// Agree agrees to a version, which must be the current one. It returns experiment.ErrNotFound,
// experiment.ErrConflict or an *experiment.AgreementError.
func (r Reviews) Agree(ctx context.Context, key string, version int64) (experiment.Review, error) {
	asker, _ := access.PrincipalOf(ctx)
	reason := experiment.NoteOf(ctx).Reason
	return r.change(ctx, key, func(ctx context.Context, c *pgx.Conn, e experiment.Experiment, now experiment.Review) error {
		switch {
		case now.Domain == "" || e.State == experiment.StateArchived:
			return &experiment.AgreementError{Reason: "there is nothing to agree to: the experiment is archived, or its domain wants no second person"}
		case asker.Name == "":
			return errNameless(now.Domain)
		case version != now.Version:
			return experiment.ErrConflict
		case access.SameName(now.Author, asker.Name) || access.SameName(now.Author, asker.Who()):
			return &experiment.AgreementError{Reason: fmt.Sprintf("you made version %d yourself: ask a colleague to agree to it", version)}
		}
		_, err := c.Exec(ctx, agreeSQL, e.ID, version, asker.Who(), reason, r.Store.stamp())
		return err
	})
}

// Withdraw takes back the agreement of whoever asks to the current version, if there is one.
func (r Reviews) Withdraw(ctx context.Context, key string) (experiment.Review, error) {
	asker, _ := access.PrincipalOf(ctx)
	return r.change(ctx, key, func(ctx context.Context, c *pgx.Conn, e experiment.Experiment, _ experiment.Review) error {
		_, err := c.Exec(ctx, `DELETE FROM agreement WHERE experiment_id = $1 AND version = $2 AND lower(person) = lower($3)`, e.ID, e.Version, asker.Who())
		return err
	})
}

// change needs no lock: an agreement to a version that is replaced meanwhile is to that one alone.
func (r Reviews) change(
	ctx context.Context, key string, do func(context.Context, *pgx.Conn, experiment.Experiment, experiment.Review) error,
) (review experiment.Review, err error) {
	err = r.Store.db.Do(ctx, func(ctx context.Context, c *pgx.Conn) error {
		e, now, err := readReview(ctx, c, key)
		if err != nil {
			return err
		}
		if err := do(ctx, c, e, now); err != nil {
			return err
		}
		_, review, err = readReview(ctx, c, key)
		return err
	})
	if err != nil {
		return review, fmt.Errorf("agreement to %q: %w", key, err)
	}
	return review, nil
}
