package impactstore

import (
	"context"
	"fmt"
	"strings"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/experiment/pgstore/internal/tables"
	"github.com/xpd-platform/xpd/internal/access"
	"github.com/xpd-platform/xpd/internal/pgtx"
)

// storedRequest is a row of the table change_request, without its ID list.
type storedRequest struct {
	experiment.ChangeRequest

	request Request
	version int64  // the version of the subject on which the request is based
	owner   string // the current owner of the subject, if that is an experiment or a flag
}

// requestsSQL reads the request $1, or the pending and the latest closed requests if $1 is 0.
const requestsSQL = `
SELECT r.id, r.kind, r.key, r.changes, r.impact, r.author, r.reason, r.at, r.status, r.closed_by, r.comment, r.request, r.version,
	coalesce(v.definition ->> 'owner', f.definition ->> 'owner', '')
FROM change_request r
LEFT JOIN experiment e ON r.kind = 'experiment' AND e.key = r.key
LEFT JOIN experiment_version v ON v.experiment_id = e.id AND v.version = e.version
LEFT JOIN feature_flag f ON r.kind = 'flag' AND f.key = r.key
WHERE $1::bigint IN (0, r.id) AND r.status <> 'issued'
ORDER BY r.status <> 'pending', r.id DESC
LIMIT $2`

func readRequests(ctx context.Context, q tables.Querier, id int64) ([]storedRequest, error) {
	rows, err := q.Query(ctx, requestsSQL, id, maxListed)
	if err != nil {
		return nil, err
	}
	caller, _ := access.PrincipalOf(ctx)
	return pgx.CollectRows(rows, func(row pgx.CollectableRow) (r storedRequest, err error) {
		err = row.Scan(&r.ID, &r.Kind, &r.Key, &r.Changes, &r.Impact, &r.Author, &r.Reason, &r.At, &r.Status, &r.ClosedBy, &r.Comment, &r.request, &r.version, &r.owner)
		r.At, r.request.Kind, r.request.Key = r.At.UTC(), r.Kind, r.Key
		mayDecide := access.Has(caller.Roles, access.RoleExperimenter) || r.owner != "" && access.Owns(caller.Roles, r.owner)
		r.MayApprove = mayDecide && r.Status == statusPending && caller.Name != "" && !access.SameName(r.Author, caller.UserName())
		r.MayReject = r.Status == statusPending && (mayDecide || caller.Name == "")
		if t := r.request.Tester; t != nil && mayDecide { // Viewers must not see the IDs of units.
			r.Changes[0].Field += " " + t.Type + "/" + t.ID
		}
		return r, err
	})
}

func readRequest(ctx context.Context, q tables.Querier, id int64) (storedRequest, error) {
	found, err := readRequests(ctx, q, id)
	if err == nil && (len(found) == 0 || id == 0) {
		err = experiment.ErrNotFound
	}
	if err != nil {
		return storedRequest{}, err
	}
	return found[0], nil
}

// ListRequests returns the pending change requests, followed by the latest closed ones. Each group starts with the newest request.
func (s *Store) ListRequests(ctx context.Context) (requests []experiment.ChangeRequest, err error) {
	err = pgtx.Read(ctx, s.DB, func(ctx context.Context, tx pgx.Tx) error {
		found, err := readRequests(ctx, tx, 0)
		requests = make([]experiment.ChangeRequest, len(found))
		for i, r := range found {
			if requests[i] = r.ChangeRequest; err == nil && r.Status == statusPending {
				requests[i].Impact.Warnings, err = tables.WarnAboutRejection(ctx, tx, findRejectionSQL, r.Kind, r.Key, r.Changes)
			}
		}
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("list the change requests: %w", err)
	}
	return requests, nil
}

// ApproveRequest makes the change that another user has requested, with the caller's rights. It returns experiment.ErrNotFound, an
// *experiment.AgreementError, or an error of the change.
func (s *Store) ApproveRequest(ctx context.Context, id int64) error {
	var r storedRequest
	err := pgtx.ReadSnapshot(ctx, s.DB, func(ctx context.Context, tx pgx.Tx) (err error) {
		if r, err = readRequest(ctx, tx, id); err != nil {
			return err
		}
		var units [][16]byte
		err = tx.QueryRow(ctx, `SELECT units FROM change_request WHERE id = $1`, id).Scan(&units)
		for _, u := range units {
			r.request.Units = append(r.request.Units, u)
		}
		return err
	})
	if err == nil && r.Status != statusApproved {
		err = s.applyRequest(ctx, r)
	}
	if err != nil {
		return fmt.Errorf("approve change request %d: %w", id, err)
	}
	return nil
}

func (s *Store) applyRequest(ctx context.Context, r storedRequest) error {
	caller, _ := access.PrincipalOf(ctx)
	step, now := r.request.Step, s.Now()
	switch {
	case r.Status != statusPending:
		return newClosedError(r.ChangeRequest)
	case caller.Name == "" || access.SameName(r.Author, caller.UserName()):
		return &experiment.AgreementError{Reason: "you cannot approve your own change request: ask another user to approve it"}
	case !r.MayApprove:
		return newDeniedError(r)
	case step != nil && step.Rollout != nil && step.Rollout.PercentAt(now) > step.Rollout.PercentAt(r.At):
		return &experiment.AgreementError{Reason: fmt.Sprintf("a scheduled step has passed since the request, so the rollout would start at %g %% "+
			"instead of %g %%: ask %s to request a new schedule", step.Rollout.PercentAt(now), step.Rollout.PercentAt(r.At), r.Author)}
	}
	note := experiment.NoteOf(ctx)
	ctx = context.WithValue(ctx, approvalKey{}, approval{r.ChangeRequest, experiment.Note{Author: caller.UserName(), Reason: note.Reason}})
	note.Author, note.Reason, note.AcceptBias = r.Author+", approved by "+caller.UserName(), strings.Trim(r.Reason+"; "+note.Reason, "; "), r.request.AcceptBias
	return s.Apply(experiment.WithNote(ctx, note), r.request, r.version)
}

func newDeniedError(r storedRequest) error {
	return access.Denied("change request %d changes the %s %s, which your roles do not allow: ask a user with the role experimenter", r.ID, r.Kind, r.Key)
}

// RejectRequest closes a pending change request. The note's reason becomes the comment. It returns experiment.ErrNotFound, or an
// *experiment.AgreementError if the request has ended in another way.
func (s *Store) RejectRequest(ctx context.Context, id int64) error {
	caller, _ := access.PrincipalOf(ctx)
	note := experiment.Note{Author: caller.UserName(), Reason: experiment.NoteOf(ctx).Reason}
	err := s.Change(ctx, func(ctx context.Context, tx pgx.Tx) (done bool, err error) {
		r, err := readRequest(ctx, tx, id)
		switch {
		case err != nil || r.Status == statusRejected:
			return true, err
		case r.Status != statusPending:
			return true, newClosedError(r.ChangeRequest)
		case !r.MayReject:
			return true, newDeniedError(r)
		}
		return true, closeRequests(ctx, tx, closing{statusRejected, note, s.Now()}, `id = $5`, id)
	})
	if err != nil {
		return fmt.Errorf("reject change request %d: %w", id, err)
	}
	return nil
}
