package flagstore

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/experiment/wire"
	"github.com/xpd-platform/xpd/internal/flagoutbox"
	"github.com/xpd-platform/xpd/internal/pgtx"
)

// recorder writes the consequences of one change of a flag: the fate of the pending proposal, and the notifications.
type recorder struct {
	tx   pgx.Tx
	old  experiment.FlagStatus // the flag before the change
	note experiment.Note
	at   time.Time

	placed     []string // the draft experiments to which the change gives a position
	isApproved bool     // another user has approved the change
}

func (e *edit) recorder() recorder {
	return recorder{tx: e.tx, old: e.current, note: e.note, at: e.now}
}

// recordVersion keeps or discards the pending proposal after next was saved, and notifies the receivers.
func (r recorder) recordVersion(ctx context.Context, next experiment.FeatureFlag) error {
	kind, verb, changes := flagoutbox.KindChanged, "changed", listChanges(r.old.FeatureFlag, next.FlagDefinition)
	switch {
	case r.old.Version == 0:
		verb = "created"
	case next.SwitchedOff && !r.old.SwitchedOff:
		kind, verb = flagoutbox.KindSwitchedOff, "switched off"
	case !next.SwitchedOff && r.old.SwitchedOff:
		verb = "switched on"
	}
	if err := r.notify(ctx, next.Key, kind, fmt.Sprintf("flag %s was %s", next.Key, verb), changes); err != nil || r.old.Proposal == nil {
		return err
	}
	if discardsProposal(r.old, next.FlagDefinition, r.placed) {
		return r.removeProposal(ctx, wire.ProposalDiscarded)
	}
	proposed, _ := r.old.Proposal.Definition.KeepPositions(next.FlagDefinition, r.placed)
	if proposed.Description == r.old.Description {
		proposed.Description = next.Description
	}
	if slices.Equal(proposed.Tags, r.old.Tags) {
		proposed.Tags = next.Tags
	}
	_, err := r.tx.Exec(ctx, `UPDATE feature_flag_proposal SET definition = $2 WHERE key = $1`, next.Key, proposed)
	return err
}

// discardsProposal reports whether saving next ends the pending proposal of old, because an approval would undo the change. A new
// description, new tags and the positions of the placed experiments are carried over into the proposal instead.
func discardsProposal(old experiment.FlagStatus, next experiment.FlagDefinition, placed []string) bool {
	next.Rules = slices.DeleteFunc(slices.Clone(next.Rules), func(r experiment.FlagRule) bool { return slices.Contains(placed, r.Experiment) })
	next.Description, next.Tags = old.Description, old.Tags
	return old.Proposal != nil && len(listChanges(old.FeatureFlag, next)) > 0
}

// removeProposal deletes the pending proposal, if the flag has one, and keeps the proposal in the history.
func (r recorder) removeProposal(ctx context.Context, outcome wire.ProposalOutcome) error {
	if r.old.Proposal == nil {
		return nil
	}
	if _, err := r.tx.Exec(ctx, `DELETE FROM feature_flag_proposal WHERE key = $1`, r.old.Key); err != nil {
		return err
	}
	return r.recordClosedProposal(ctx, outcome)
}

// DiscardProposal ends the pending proposal of a flag, if the flag has one. The caller must hold the definitions lock.
func DiscardProposal(ctx context.Context, tx pgx.Tx, key string, note experiment.Note, at time.Time) error {
	found, err := readStatuses(ctx, tx, key)
	if err != nil || len(found) == 0 {
		return err
	}
	return recorder{tx: tx, old: found[0], note: note, at: at}.removeProposal(ctx, wire.ProposalDiscarded)
}

const closeProposalSQL = `
INSERT INTO feature_flag_closed_proposal (key, id, proposal, outcome, closed_by, comment, closed_at) VALUES ($1, $2, $3, $4, $5, $6, $7)`

// recordClosedProposal adds the pending proposal to the history, and notifies the receivers.
func (r recorder) recordClosedProposal(ctx context.Context, outcome wire.ProposalOutcome) error {
	p := r.old.Proposal
	if _, err := r.tx.Exec(ctx, closeProposalSQL, r.old.Key, p.ID, p, outcome, r.note.Author, r.note.Reason, r.at); err != nil {
		return err
	}
	event := fmt.Sprintf("the change that %s proposed for the flag %s was %s", p.Author, r.old.Key, outcome)
	return r.notify(ctx, r.old.Key, flagoutbox.KindProposalClosed, event, nil)
}

// notify queues a notification. Its summary is the event, followed by the author, the reason and the changes.
func (r recorder) notify(ctx context.Context, key string, kind flagoutbox.Kind, event string, changes []experiment.Change) error {
	if r.note.Author != "" {
		event += " by " + r.note.Author
	}
	if r.note.Reason != "" {
		event += " (" + r.note.Reason + ")"
	}
	var details []string
	for _, c := range changes {
		if c.From == nil {
			details = append(details, fmt.Sprintf("%s: %.200s", c.Field, fmt.Sprint(c.To)))
		} else if c.To == nil {
			details = append(details, c.Field+" was removed")
		} else {
			details = append(details, fmt.Sprintf("%s: %.200s → %.200s", c.Field, fmt.Sprint(c.From), fmt.Sprint(c.To)))
		}
	}
	summary := strings.TrimSuffix(event+": "+strings.Join(details, "; "), ": ")
	return flagoutbox.Add(ctx, r.tx, flagoutbox.Entry{Flag: key, Kind: kind, Summary: strings.ReplaceAll(summary, "\x00", ""), At: r.at})
}

const closedProposalsSQL = `
SELECT proposal, outcome, closed_by, comment, closed_at FROM feature_flag_closed_proposal WHERE key = $1 ORDER BY id DESC`

// ListClosedProposals returns the proposals for a flag that ended without an approval, newest first. The flag need not exist.
func (s *Store) ListClosedProposals(ctx context.Context, key string) (closed []wire.ClosedFlagProposal, err error) {
	err = pgtx.Read(ctx, s.DB, func(ctx context.Context, tx pgx.Tx) error {
		rows, err := tx.Query(ctx, closedProposalsSQL, key)
		if err != nil {
			return err
		}
		closed, err = pgx.CollectRows(rows, func(r pgx.CollectableRow) (p wire.ClosedFlagProposal, err error) {
			err = r.Scan(&p.FlagProposal, &p.Outcome, &p.ClosedBy, &p.Comment, &p.ClosedAt)
			p.ClosedAt = p.ClosedAt.UTC()
			return p, err
		})
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("list the closed proposals of the flag %q: %w", key, err)
	}
	return closed, nil
}
