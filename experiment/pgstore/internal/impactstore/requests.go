package impactstore

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/experiment/internal/impact"
	"github.com/xpd-platform/xpd/experiment/pgstore/internal/tables"
	"github.com/xpd-platform/xpd/internal/access"
	"github.com/xpd-platform/xpd/internal/flagoutbox"
)

// Statuses of change requests. The values are stored.
const (
	statusPending  = "pending"
	statusApproved = "approved"
	statusRejected = "rejected"
	statusReplaced = "replaced"
	statusOutdated = "outdated"
)

// Request is a change in a form that can be stored and made later. One of the fields after Key is set.
type Request struct {
	Kind string `json:"-"`
	Key  string `json:"-"`

	Segment    *experiment.Segment    `json:"segment,omitempty"`
	List       *experiment.ListChange `json:"list,omitempty"`
	Domain     *experiment.Domain     `json:"domain,omitempty"`
	Definition *experiment.Definition `json:"definition,omitempty"`
	Step       *Step                  `json:"step,omitempty"`
	Tester     *Tester                `json:"tester,omitempty"`

	Preview     string `json:"preview,omitempty"`      // the treatment for which to allow preview links
	Deletion    bool   `json:"deletion,omitempty"`     // delete the draft
	FlagRelease bool   `json:"flag_release,omitempty"` // release the flag's kill switch

	AcceptBias bool                 `json:"accept_bias,omitempty"` // for Definition
	Units      []experiment.UnitKey `json:"-"`                     // the new ID list, for List
}

// Step is the stored form of an experiment.Step.
type Step struct {
	To        experiment.State    `json:"to,omitempty"`
	Outcome   experiment.Outcome  `json:"outcome,omitzero"`
	Rollout   *experiment.Rollout `json:"rollout,omitempty"`
	SwitchOff bool                `json:"switch_off,omitempty"`
	SwitchOn  bool                `json:"switch_on,omitempty"`
	NewRun    bool                `json:"new_run,omitempty"`
}

// Tester is a unit, and the treatment to force for the unit.
type Tester struct {
	Type      string `json:"type"`
	ID        string `json:"id"`
	Treatment string `json:"treatment"`
}

// Unit returns the tester's unit.
func (t Tester) Unit() experiment.Unit { return experiment.Unit{Type: t.Type, ID: t.ID} }

// approval is the change request that the change in a context applies.
type approval struct {
	experiment.ChangeRequest

	note experiment.Note // the approver and the comment
}

type approvalKey struct{}

// NewGate returns the gate for the change r, which stores r as a change request if r needs approval. After the transaction has
// committed, pending returns the *experiment.AgreementError that says so, or nil.
func (s *Store) NewGate(ctx context.Context, r Request) (gate *tables.Gate, pending func() error) {
	gate = &tables.Gate{Subject: impact.Subject{Kind: r.Kind, Key: r.Key}}
	if r.List != nil {
		gate.List = *r.List
	}
	if a, ok := ctx.Value(approvalKey{}).(approval); ok {
		gate.Request = tables.Request{ID: a.ID, At: a.At}
		gate.Prepare = func(ctx context.Context, tx pgx.Tx) error { return s.markApproved(ctx, tx, a) }
		gate.Check = func(i experiment.Impact) error {
			gate.Approved = true
			return checkReviewed(a.ChangeRequest, i)
		}
	}
	note := experiment.NoteOf(ctx)
	var outcome error
	gate.Propose = func(ctx context.Context, tx pgx.Tx, c impact.Change, i experiment.Impact) error {
		caller, _ := access.PrincipalOf(ctx)
		if caller.Name == "" {
			return &experiment.AgreementError{Reason: describeRequirement(i) + ", but xpd cannot identify users without tokens: " +
				"start xpd with --tokens, or remove second_person from the domain"}
		}
		_, changes := impact.DescribeSubject(c)
		rejections, err := tables.WarnAboutRejection(ctx, tx, findRejectionSQL, r.Kind, r.Key, append([]experiment.Change{}, changes...))
		if note.Impact != nil {
			note.Impact.Warnings = rejections
		}
		if err != nil || note.DryRun {
			return err
		}
		id, err := storeRequest(ctx, tx, r, c, i, experiment.Note{Author: caller.UserName(), Reason: note.Reason})
		reason := fmt.Sprintf("%s, so the change is stored as change request %d and has no effect yet: "+
			"ask a colleague to approve it under Approvals in the console, or with xpd change-request approve %[2]d", describeRequirement(i), id)
		if r.Preview != "" {
			reason += ", and then create the preview link again"
		}
		outcome = requestedError{&experiment.AgreementError{Reason: reason}}
		return err
	}
	return gate, func() error { return outcome }
}

// NewReleaseGate is NewGate for the release of a flag's kill switch.
func (s *Store) NewReleaseGate(ctx context.Context, flag string) (gate *tables.Gate, pending func() error) {
	return s.NewGate(ctx, Request{Kind: impact.KindFlag, Key: flag, FlagRelease: true})
}

// requestedError reports that a change was stored as a change request. Clients recognize it by its field.
type requestedError struct{ *experiment.AgreementError }

func (e requestedError) Unwrap() error { return e.AgreementError }

// Problem implements problem.Classified.
func (e requestedError) Problem() (slug, detail, field string) {
	slug, detail, _ = e.AgreementError.Problem()
	return slug, detail, "change_request"
}

func describeRequirement(i experiment.Impact) string {
	k := slices.IndexFunc(i.Flags, func(f experiment.FlagImpact) bool { return f.ApprovalDomain == i.ApprovalDomain && !f.Rollback })
	if k < 0 && len(i.Unguarded) > 0 {
		return fmt.Sprintf("the change ends the requirement of the domain %s to approve changes of the flag %s", i.ApprovalDomain, i.Unguarded[0])
	}
	return fmt.Sprintf("the change affects the flag %s, for which the domain %s requires approval", i.Flags[max(k, 0)].Flag, i.ApprovalDomain)
}

const (
	// sameRequestSQL finds the pending request that a retry or a repeated file has already stored.
	sameRequestSQL = `
SELECT id FROM change_request
WHERE status = 'pending' AND kind = $1 AND key = $2 AND request = $3 AND units = $4 AND impact = $5`

	findRejectionSQL = `
SELECT closed_by, comment, closed_at FROM change_request
WHERE status = 'rejected' AND kind = $1 AND key = $2 AND changes = $3 AND closed_by <> author
ORDER BY id DESC LIMIT 1`

	insertRequestSQL = `
INSERT INTO change_request (kind, key, request, units, impact, topic, version, changes, author, reason, at)
VALUES ($1, $2, $3, $4, $5, $6, $7, $8, $9, $10, $11)
RETURNING id`
)

// storeRequest stores r, which would make the change c, and replaces an earlier request with the same topic.
func storeRequest(ctx context.Context, tx pgx.Tx, r Request, c impact.Change, i experiment.Impact, note experiment.Note) (id int64, err error) {
	units := make([][16]byte, 0, len(r.Units))
	for _, u := range r.Units {
		units = append(units, u)
	}
	topic := ""
	switch {
	case r.List != nil:
		topic = "list"
	case r.Preview != "":
		topic = "preview " + r.Preview
	case r.Tester != nil:
		units = append(units, r.Tester.Unit().Key())
		topic = fmt.Sprintf("%x", units[0])
	}
	if err := tx.QueryRow(ctx, sameRequestSQL, r.Kind, r.Key, r, units, i).Scan(&id); !errors.Is(err, pgx.ErrNoRows) {
		return id, err
	}
	if err := closeRequests(ctx, tx, closing{statusReplaced, note, c.Now}, `kind = $5 AND key = $6 AND topic = $7`, r.Kind, r.Key, topic); err != nil {
		return 0, err
	}
	version, changes := impact.DescribeSubject(c)
	err = tx.QueryRow(ctx, insertRequestSQL, r.Kind, r.Key, r, units, i, topic, version, append([]experiment.Change{}, changes...), note.Author, note.Reason, c.Now).Scan(&id)
	if err != nil {
		return 0, err
	}
	event := fmt.Sprintf("would change through the %s %s, if change request %d%s is approved", r.Kind, r.Key, id, describeNote(note))
	return id, notify(ctx, tx, i.Flags, flagoutbox.KindProposed, c.Now, event)
}

// closing says how and by whom change requests end.
type closing struct {
	status string
	note   experiment.Note
	at     time.Time
}

// closeRequestsSQL also deletes the IDs of units, which only a pending request needs.
const closeRequestsSQL = `
UPDATE change_request SET status = $1, closed_by = $2, comment = $3, closed_at = $4, request = '{}', units = '{}', topic = ''
WHERE status = 'pending' AND `

// closeRequests ends the pending requests that meet a condition, whose parameters start at $5. It notifies the receivers of the
// requests that end without effect.
func closeRequests(ctx context.Context, tx pgx.Tx, c closing, condition string, args ...any) error {
	rows, err := tx.Query(ctx, closeRequestsSQL+condition+` RETURNING id, kind, key, impact`, append([]any{c.status, c.note.Author, c.note.Reason, c.at}, args...)...)
	if err != nil {
		return err
	}
	closed, err := pgx.CollectRows(rows, func(row pgx.CollectableRow) (r experiment.ChangeRequest, err error) {
		err = row.Scan(&r.ID, &r.Kind, &r.Key, &r.Impact)
		return r, err
	})
	for _, r := range closed {
		if err == nil && c.status != statusApproved {
			event := fmt.Sprintf("will not change through the %s %s, because change request %d was %s%s", r.Kind, r.Key, r.ID, c.status, describeNote(c.note))
			err = notify(ctx, tx, r.Impact.Flags, flagoutbox.KindProposalClosed, c.at, event)
		}
	}
	return err
}

// EraseUnitSQL removes the unit with the key $1 from the pending change requests.
const EraseUnitSQL = `
WITH testers AS (DELETE FROM change_request WHERE status = 'pending' AND topic <> 'list' AND $1::uuid = ANY (units))
UPDATE change_request SET units = array_remove(units, $1) WHERE status = 'pending' AND topic = 'list' AND $1 = ANY (units)`

// markApproved closes the request in the transaction that applies it. A request that is already approved belongs to a retry.
func (s *Store) markApproved(ctx context.Context, tx pgx.Tx, a approval) error {
	if err := closeRequests(ctx, tx, closing{statusApproved, a.note, s.Now()}, `id = $5`, a.ID); err != nil {
		return err
	}
	if err := tx.QueryRow(ctx, `SELECT status FROM change_request WHERE id = $1`, a.ID).Scan(&a.Status); err != nil || a.Status == statusApproved {
		return err
	}
	return newClosedError(a.ChangeRequest)
}

func newClosedError(r experiment.ChangeRequest) error {
	return &experiment.AgreementError{Reason: fmt.Sprintf("change request %d is %s: if the change is still needed, make it again", r.ID, r.Status)}
}

// checkReviewed returns an *experiment.AgreementError if the change would now give a guarded flag a value that r did not show, or end
// a guard that r did not name.
func checkReviewed(r experiment.ChangeRequest, now experiment.Impact) error {
	unreviewed := slices.DeleteFunc(slices.Clone(now.Unguarded), func(flag string) bool { return slices.Contains(r.Impact.Unguarded, flag) })
	for _, f := range now.Flags {
		var reviewed []experiment.ValueMove
		if k := slices.IndexFunc(r.Impact.Flags, func(o experiment.FlagImpact) bool { return o.Flag == f.Flag }); k >= 0 {
			reviewed = r.Impact.Flags[k].Moves
		}
		isNew := func(m experiment.ValueMove) bool {
			return !slices.ContainsFunc(reviewed, func(o experiment.ValueMove) bool { return o.To == m.To && o.Percent >= m.Percent })
		}
		if f.ApprovalDomain != "" && !f.Rollback && slices.ContainsFunc(f.Moves, isNew) {
			unreviewed = append(unreviewed, f.Flag)
		}
	}
	if len(unreviewed) == 0 {
		return nil
	}
	return &experiment.AgreementError{Reason: fmt.Sprintf("other definitions have changed since change request %d was made, so its effect "+
		"on the flag %s differs from the one shown: ask %s to make the change again", r.ID, unreviewed[0], r.Author)}
}
