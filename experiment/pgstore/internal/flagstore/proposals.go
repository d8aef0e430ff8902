package flagstore

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/experiment/pgstore/internal/tables"
	"github.com/xpd-platform/xpd/experiment/wire"
	"github.com/xpd-platform/xpd/internal/access"
	"github.com/xpd-platform/xpd/internal/flagoutbox"
)

// proposeSQL replaces the flag's proposal. A repeat of the pending proposal keeps its ID and its author, unless $6 is true.
const proposeSQL = `
INSERT INTO feature_flag_proposal AS p (key, definition, author, reason, at) VALUES ($1, $2, $3, $4, $5)
ON CONFLICT (key) DO UPDATE
SET id = DEFAULT, definition = excluded.definition, author = excluded.author, reason = excluded.reason, at = excluded.at, approved = false
WHERE p.approved OR p.definition <> excluded.definition OR $6`

// propose stores d as the flag's proposal. domain is the domain that requires approval.
func (e *edit) propose(ctx context.Context, d experiment.FlagDefinition, domain string) error {
	caller, _ := access.PrincipalOf(ctx)
	if caller.Name == "" {
		return newNoTokensError()
	}
	e.warnings = slices.DeleteFunc(e.warnings, func(w string) bool { return strings.HasPrefix(w, discardWarning) }) // The save was undone.
	if p := e.current.Proposal; p != nil && len(listChanges(experiment.FeatureFlag{FlagDefinition: p.Definition, Version: 1}, d)) > 0 {
		e.warnings = append(e.warnings, "approval: this change replaces the pending proposal by "+p.Author)
	}
	e.warnings = append(e.warnings, fmt.Sprintf("approval: the domain %s requires approval, so the change takes effect only after "+
		"a colleague approves it on the flag's page or with xpd flag approve %s", domain, d.Key))
	rejections, err := tables.WarnAboutRejection(ctx, e.tx, findRejectionSQL, d.Key, d)
	if err != nil {
		return err
	}
	for _, w := range rejections {
		e.warnings = append(e.warnings, "approval: "+w)
	}
	isExpired := e.current.Proposal != nil && e.current.Proposal.CheckSchedule(e.current.FeatureFlag, e.now) != nil // Nobody can approve it.
	stored, err := e.tx.Exec(ctx, proposeSQL, d.Key, d, caller.UserName(), e.note.Reason, e.now, isExpired)
	if err != nil || stored.RowsAffected() == 0 {
		return err
	}
	if e.current.Proposal != nil {
		if err := e.recorder().recordClosedProposal(ctx, wire.ProposalReplaced); err != nil {
			return err
		}
	}
	return e.recorder().notify(ctx, d.Key, flagoutbox.KindProposed, "a change of the flag "+d.Key+" was proposed", e.changes)
}

func newNoTokensError() error {
	return &experiment.AgreementError{Reason: "changes of this flag require approval by another user, but xpd cannot identify users without tokens: " +
		"start xpd with --tokens, or remove second_person from the domain"}
}

// Approve applies the proposal with the given ID. It returns an *experiment.AgreementError if that proposal is not pending or the
// caller is its author, and an *experiment.InvalidError if the proposal conflicts with later changes of other definitions.
func (s *Store) Approve(ctx context.Context, key string, id int64) (experiment.FlagStatus, error) {
	caller, _ := access.PrincipalOf(ctx)
	return s.runEdit(ctx, key, func(ctx context.Context, e *edit) error {
		var approved bool
		err := e.tx.QueryRow(ctx, `SELECT EXISTS (SELECT FROM feature_flag_proposal WHERE key = $1 AND id = $2 AND approved)`, key, id).Scan(&approved)
		p := e.current.Proposal
		switch {
		case err != nil || approved:
			return err
		case p == nil || p.ID != id:
			return &experiment.AgreementError{Reason: fmt.Sprintf("the flag %s has no pending proposal %d: the proposal may have been "+
				"replaced or rejected, so review the flag again", key, id)}
		case caller.Name == "":
			return newNoTokensError()
		case access.SameName(p.Author, caller.UserName()):
			return &experiment.AgreementError{Reason: "you cannot approve your own proposal: ask another user to approve it"}
		}
		d, err := e.keepPositions(p.Definition)
		if err := cmp.Or(err, p.CheckSchedule(e.current.FeatureFlag, e.now), s.checkDefinition(ctx, e, d)); err != nil {
			return err
		}
		if _, err := e.tx.Exec(ctx, `UPDATE feature_flag_proposal SET approved = true WHERE key = $1`, key); err != nil {
			return err
		}
		e.note = experiment.Note{Author: p.Author + ", approved by " + caller.UserName(), Reason: strings.Trim(p.Reason+"; "+e.note.Reason, "; ")}
		e.changes, e.current.Proposal, e.gate.Approved, e.gate.Note = p.Changes, nil, true, &e.note
		e.isApproved, e.gate.Request = true, tables.Request{ID: p.ID, At: p.At}
		return e.save(ctx, d, e.current.SwitchedOff)
	})
}

// Reject moves the pending proposal of a flag, if the flag has one, to the history. The note's reason becomes the comment.
func (s *Store) Reject(ctx context.Context, key string) error {
	caller, _ := access.PrincipalOf(ctx)
	_, err := s.runEdit(ctx, key, func(ctx context.Context, e *edit) error {
		if p := e.current.Proposal; p != nil && access.SameName(p.Author, caller.UserName()) {
			return e.recorder().removeProposal(ctx, wire.ProposalWithdrawn)
		}
		return e.recorder().removeProposal(ctx, wire.ProposalRejected)
	})
	return err
}

// checkGuardedDeletion allows only admins to delete a flag that requires approval, because a deletion changes the units' values.
func (e *edit) checkGuardedDeletion(ctx context.Context) error {
	caller, _ := access.PrincipalOf(ctx)
	domain := e.definitions.FlagApprovalDomains()[e.current.Key]
	if domain == "" || e.current.Version == 0 || caller.Name == "" || access.Has(caller.Roles, access.RoleAdmin) {
		return nil
	}
	return access.Denied("the domain %s requires approval for the flag %s, so deleting the flag also needs the role admin", domain, e.current.Key)
}
