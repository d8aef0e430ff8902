package pgstore

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/experiment/internal/impact"
	"github.com/xpd-platform/xpd/experiment/pgstore/internal/flagstore"
	"github.com/xpd-platform/xpd/experiment/pgstore/internal/impactstore"
	"github.com/xpd-platform/xpd/experiment/pgstore/internal/tables"
	"github.com/xpd-platform/xpd/internal/access"
)

// Impacts returns the store of the flags' histories of served values, and of change requests.
func (s *Store) Impacts() *impactstore.Store { return s.impacts }

// changeOrRequest applies fn, which makes the change r. If the change needs approval, changeOrRequest stores r as a change request
// instead, and returns an *experiment.AgreementError.
func (s *Store) changeOrRequest(ctx context.Context, r impactstore.Request, fn func(context.Context, pgx.Tx, *tables.Gate) (done bool, err error)) error {
	gate, pending := s.impacts.NewGate(ctx, r)
	apply := func(ctx context.Context, tx pgx.Tx) (bool, error) { return fn(ctx, tx, gate) }
	if err := s.applyChange(ctx, tables.Change{Apply: apply, Gate: gate}); err != nil {
		return err
	}
	return pending()
}

// applyRequest makes the change of an approved change request. version is the version of the subject that the author changed.
func (s *Store) applyRequest(ctx context.Context, r impactstore.Request, version int64) (err error) {
	switch {
	case r.Segment != nil:
		_, err = s.PutSegment(ctx, *r.Segment, version)
	case r.List != nil:
		_, _, err = s.ReviseList(ctx, r.Key, r.Units, version)
	case r.Domain != nil:
		_, err = s.PutDomain(ctx, *r.Domain, version)
	case r.Definition != nil && version == 0:
		_, err = s.CreateExperiment(ctx, *r.Definition)
	case r.Definition != nil:
		_, err = s.ReviseExperiment(ctx, *r.Definition, version)
	case r.Step != nil:
		_, err = s.StepExperiment(ctx, r.Key, experiment.Step(*r.Step), version)
	case r.Tester != nil:
		err = s.ForceTreatment(ctx, r.Key, r.Tester.Unit(), r.Tester.Treatment)
	case r.Preview != "":
		err = s.recordPreview(ctx, r.Key, r.Preview, s.timestamp().Add(impactstore.PreviewApprovalLifetime))
	case r.Deletion:
		err = s.Delete(ctx, r.Key, version)
	case r.FlagRelease:
		_, err = s.flags.SetKillSwitch(ctx, r.Key, false)
	default:
		err = errors.New("a later version of xpd made the change request: approve the request on an upgraded node")
	}
	return err
}

// passGate runs ch.Apply, and computes the change's impact on the feature flags. It refuses the change if the caller lacks the
// right of an affected flag's owner, turns the change into a proposal if it needs approval, and otherwise records the impact and the holds.
func (s *Store) passGate(ctx context.Context, tx pgx.Tx, ch tables.Change, note experiment.Note) (done bool, err error) {
	gate := ch.Gate
	if gate == nil {
		return ch.Apply(ctx, tx)
	}
	if gate.Prepare != nil {
		if err := gate.Prepare(ctx, tx); err != nil {
			return false, err
		}
	}
	c := impact.Change{Now: s.timestamp()}
	if c.Before, err = s.readCurrentDefinitions(ctx, tx); err != nil {
		return false, err
	}
	if c.Pending, err = impactstore.ReadPending(ctx, tx); err != nil {
		return false, err
	}
	if len(c.Before.Flags)+len(c.Pending) == 0 && gate.Kind != impact.KindFlag {
		return ch.Apply(ctx, tx)
	}
	if c.Tested, err = tables.ReadTested(ctx, tx, c.Now); err != nil {
		return false, err
	}
	savepoint, err := tx.Begin(ctx)
	if err != nil {
		return false, err
	}
	if done, err = ch.Apply(ctx, savepoint); err != nil || done {
		return done, err
	}
	c.Subject = gate.Subject
	a, err := s.assessChange(ctx, tx, &c, gate)
	if err != nil {
		return false, err
	}
	if note.Impact != nil {
		*note.Impact = a.Impact
	}
	if gate.Note != nil {
		note = *gate.Note
	}
	holds, err := reviewHolds(ctx, tx, c, a, gate, note)
	if err != nil {
		return false, err
	}
	if a.ApprovalDomain != "" {
		if err := savepoint.Rollback(ctx); err != nil {
			return false, err
		}
		return true, gate.Propose(ctx, tx, c, a.Impact)
	}
	return false, recordChange(ctx, tx, c, a, holds, note)
}

// recordChange stores what follows from a change that has taken effect.
func recordChange(ctx context.Context, tx pgx.Tx, c impact.Change, a impact.Assessment, holds []holdRow, note experiment.Note) error {
	if err := impactstore.Record(ctx, tx, c, a.Notable, note); err != nil {
		return err
	}
	if err := writeHolds(ctx, tx, holds); err != nil {
		return err
	}
	return cancelReviews(ctx, tx, c, a.Canceled, note.Author)
}

// cancelReviews ends the approvals, proposals and change requests that the change c has made obsolete.
func cancelReviews(ctx context.Context, tx pgx.Tx, c impact.Change, reviews []experiment.CanceledReview, author string) (err error) {
	for _, r := range reviews {
		note := experiment.Note{Author: author, Reason: fmt.Sprintf("a change of the %s %s altered the impact on the flag %s", c.Kind, c.Key, r.Flag)}
		if r.Kind == impact.KindFlag {
			err = flagstore.DiscardProposal(ctx, tx, r.Key, note, c.Now)
		} else {
			err = impactstore.CancelReview(ctx, tx, c, r, note)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// assessChange completes c with the definitions that tx has written, and checks the caller's rights. The result has an
// ApprovalDomain only if the approval is missing.
func (s *Store) assessChange(ctx context.Context, tx pgx.Tx, c *impact.Change, gate *tables.Gate) (a impact.Assessment, err error) {
	if c.After, err = s.readCompilableDefinitions(ctx, tx); err != nil {
		return a, err
	}
	a = impact.Assess(*c)
	if err := checkFlagOwners(ctx, a); err != nil {
		return a, err
	}
	if a.Guardrail, err = describeOverruledGuardrail(ctx, tx, c); err != nil {
		return a, err
	}
	if gate.Check != nil {
		err = gate.Check(a.Impact)
	}
	if gate.Approved {
		a.ApprovalDomain = ""
	}
	return a, err
}

// describeOverruledGuardrail returns Impact.Guardrail for the change c, which tx has written.
func describeOverruledGuardrail(ctx context.Context, tx pgx.Tx, c *impact.Change) (string, error) {
	old, _ := c.Before.FindExperiment(c.Key)
	next, _ := c.After.FindExperiment(c.Key)
	continues := !next.SwitchedOff && (old.SwitchedOff || old.State == experiment.StatePaused && next.State == experiment.StateRunning)
	if c.Kind != impact.KindExperiment || !continues || old.Run == nil || next.Run == nil || old.Run.ID != next.Run.ID {
		return "", nil
	}
	histories, err := readHistories(ctx, tx, []experiment.Experiment{old})
	if err != nil {
		return "", err
	}
	return experiment.DescribeGuardrailStop(slices.DeleteFunc(histories[old.ID], func(v experiment.Version) bool { return v.Version > old.Version })), nil
}

// checkFlagOwners returns an error if the caller may not change what one of the affected flags serves.
func checkFlagOwners(ctx context.Context, a impact.Assessment) error {
	for _, f := range a.Restricted {
		if access.CheckOwner(ctx, f.Flag, f.Owner) != nil {
			return access.Denied("the change affects the flag %s, which has the owner %q (%s): ask that owner or a user with the role experimenter",
				f.Flag, f.Owner, f.Moves[0].Describe())
		}
	}
	return nil
}

// readCurrentDefinitions is readCompilableDefinitions for a transaction that has changed nothing yet. It usually reads only the version.
func (s *Store) readCurrentDefinitions(ctx context.Context, tx pgx.Tx) (experiment.Definitions, error) {
	var version int64
	if err := tx.QueryRow(ctx, versionSQL).Scan(&version); err != nil {
		return experiment.Definitions{}, err
	}
	if d := s.loaded.Load(); d != nil && d.Version == version {
		return *d, nil
	}
	return s.readCompilableDefinitions(ctx, tx)
}
