package flagstore

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/experiment/internal/impact"
	"github.com/xpd-platform/xpd/experiment/pgstore/internal/tables"
	"github.com/xpd-platform/xpd/experiment/wire"
	"github.com/xpd-platform/xpd/internal/access"
	"github.com/xpd-platform/xpd/internal/flagoutbox"
)

// edit is the state of one transaction that changes a flag.
type edit struct {
	tx          pgx.Tx
	definitions experiment.Definitions
	current     experiment.FlagStatus // has no key if the flag is neither stored nor proposed
	note        experiment.Note
	now         time.Time

	changes  []experiment.Change
	warnings []string
	written  bool // the live definitions have changed

	isApproved bool // the edit applies a proposal

	gate     *tables.Gate
	proposed experiment.FlagDefinition // becomes the proposal if the gate requires approval
}

// runEdit calls apply under the definitions lock, and returns the flag's resulting status. An edit that needs approval becomes the
// flag's proposal.
func (s *Store) runEdit(ctx context.Context, key string, apply func(context.Context, *edit) error) (experiment.FlagStatus, error) {
	return s.runGatedEdit(ctx, &tables.Gate{Subject: impact.Subject{Kind: impact.KindFlag, Key: key}}, apply)
}

// runGatedEdit is runEdit with a gate that may have its own Propose function.
func (s *Store) runGatedEdit(ctx context.Context, gate *tables.Gate, apply func(context.Context, *edit) error) (result experiment.FlagStatus, err error) {
	key, note := gate.Key, experiment.NoteOf(ctx)
	var e *edit
	finish := func(ctx context.Context) (err error) {
		result, err = e.readStatus(ctx, key)
		result.Changes, result.Warnings = e.changes, e.warnings
		return err
	}
	if gate.Propose == nil {
		gate.Propose = func(ctx context.Context, tx pgx.Tx, _ impact.Change, i experiment.Impact) error {
			e.tx = tx
			if err := e.propose(ctx, e.proposed, i.ApprovalDomain); err != nil {
				return err
			}
			return finish(ctx)
		}
	}
	err = s.Change(ctx, tables.Change{Gate: gate, Apply: func(ctx context.Context, tx pgx.Tx) (done bool, err error) {
		e = &edit{tx: tx, note: note, now: s.Now(), gate: gate}
		if e.definitions, err = s.ReadDefinitions(ctx, tx); err != nil {
			return false, err
		}
		if e.current, err = e.readStatus(ctx, key); err != nil {
			return false, err
		}
		if err := access.CheckOwner(ctx, "the flag "+key, e.current.Owner); err != nil && e.current.Key != "" {
			return false, err
		}
		if err := apply(ctx, e); err != nil {
			return false, err
		}
		return !e.written, finish(ctx)
	}})
	if err != nil {
		return result, fmt.Errorf("change the flag %q: %w", key, err)
	}
	return result, nil
}

func (e *edit) readStatus(ctx context.Context, key string) (experiment.FlagStatus, error) {
	found, err := readStatuses(ctx, e.tx, key)
	if err != nil || len(found) == 0 || key == "" {
		return experiment.FlagStatus{}, err
	}
	return describeFlags(e.definitions, found, experiment.DefaultStaleDays, e.now).Flags[0], nil
}

// Put creates or replaces the definition of a flag, or proposes the change if the change needs approval. version must be the
// current version, or 0 to skip that check. Live experiments keep their positions. Put returns an *experiment.InvalidError or experiment.ErrConflict.
func (s *Store) Put(ctx context.Context, d experiment.FlagDefinition, version int64) (experiment.FlagStatus, error) {
	d = d.Normalize()
	if err := s.validate(ctx, d); err != nil {
		return experiment.FlagStatus{}, err
	}
	return s.runEdit(ctx, d.Key, func(ctx context.Context, e *edit) error {
		d, err := e.keepPositions(d)
		if err != nil {
			return err
		}
		if e.changes = listChanges(e.current.FeatureFlag, d); len(e.changes) == 0 {
			return nil
		}
		if version != 0 && version != e.current.Version {
			return experiment.ErrConflict
		}
		if err := s.checkDefinition(ctx, e, d); err != nil {
			return err
		}
		e.proposed = d
		return e.save(ctx, d, e.current.SwitchedOff)
	})
}

// validate runs before the definitions are locked, because compiling rules is slow and enrollment waits for that lock.
func (s *Store) validate(ctx context.Context, d experiment.FlagDefinition) error {
	if err := d.Validate(); err != nil {
		return err
	}
	for i, r := range d.Rules {
		readStored := func() (string, error) {
			stored, err := s.Get(ctx, d.Key)
			if slices.ContainsFunc(stored.Rules, func(old experiment.FlagRule) bool { return old.When == r.When }) {
				return r.When, err
			}
			return "", err
		}
		if err := s.CheckRule(fmt.Sprintf("rules[%d].when", i), r.When, readStored); err != nil {
			return err
		}
	}
	return nil
}

// checkDefinition checks d against the other definitions, the caller's roles and the nodes' versions, and adds to e.warnings.
func (s *Store) checkDefinition(ctx context.Context, e *edit, d experiment.FlagDefinition) error {
	if err := e.definitions.CheckFlag(d); err != nil {
		return err
	}
	live, _ := e.definitions.FindFlag(d.Key)
	if err := s.CheckPositions(ctx, e.tx, live.FlagDefinition, d); err != nil {
		return err
	}
	e.warnings = append(e.warnings, e.definitions.FlagWarnings(d)...)
	if err := access.CheckOwner(ctx, "the flag "+d.Key, d.Owner); err != nil || e.current.Version != 0 {
		return err
	}
	for _, affected := range e.definitions.ExperimentsOn(d.Key) { // The new flag's kill switch will control these experiments.
		if err := access.CheckOwner(ctx, affected.Key, affected.Owner); err != nil {
			return err
		}
	}
	return s.CheckNodes(ctx, e.tx)
}

// SetKillSwitch activates or releases the kill switch of a flag. Activating never needs approval, and ignores Note.IfVersion. It
// returns experiment.ErrNotFound, experiment.ErrConflict, or an *experiment.AgreementError if the release was stored as a change request.
func (s *Store) SetKillSwitch(ctx context.Context, key string, off bool) (experiment.FlagStatus, error) {
	toggle := func(ctx context.Context, e *edit) error {
		if off {
			e.warnings = e.definitions.KillSwitchWarnings(key)
		}
		switch {
		case e.current.Version == 0:
			return notFoundError(key)
		case e.current.SwitchedOff == off:
			return nil
		}
		if err := e.note.CheckVersion(e.current.Version); err != nil && !off {
			return err
		}
		e.changes = experiment.FlagChanges(e.current.FeatureFlag, experiment.FeatureFlag{FlagDefinition: e.current.FlagDefinition, SwitchedOff: off})
		return e.save(ctx, e.current.FlagDefinition, off)
	}
	if off {
		return s.runEdit(ctx, key, toggle)
	}
	gate, pending := s.NewReleaseGate(ctx, key)
	status, err := s.runGatedEdit(ctx, gate, toggle)
	if err = cmp.Or(err, pending()); err != nil {
		return experiment.FlagStatus{}, err
	}
	return status, nil
}

const discardWarning = "approval: this change discards the pending proposal by "

func (e *edit) save(ctx context.Context, d experiment.FlagDefinition, switchedOff bool) error {
	r := recorder{tx: e.tx, note: e.note, at: e.now, placed: e.listPlacedDrafts(d), isApproved: e.isApproved}
	if discardsProposal(e.current, d, r.placed) {
		e.warnings = append(e.warnings, discardWarning+e.current.Proposal.Author)
	}
	e.written = true
	return r.save(ctx, experiment.FeatureFlag{FlagDefinition: d, SwitchedOff: switchedOff})
}

const saveSQL = `
WITH history AS (
	INSERT INTO target_version (kind, key, version, definition, at, author, reason)
	VALUES ('flag', @key, @version, @definition::jsonb || jsonb_build_object('switched_off', @off::boolean), @at, @author, @reason)
)
INSERT INTO feature_flag (key, definition, switched_off, version, updated_at)
VALUES (@key, @definition::jsonb || @approved::jsonb, @off, @version, @at)
ON CONFLICT (key) DO UPDATE
SET definition = excluded.definition, switched_off = excluded.switched_off, version = excluded.version, updated_at = excluded.updated_at`

// Save stores f as the next version, without any checks. It also updates or discards the pending proposal, and queues a
// notification. The caller must hold the definitions lock.
func Save(ctx context.Context, tx pgx.Tx, f experiment.FeatureFlag, note experiment.Note, at time.Time) error {
	return recorder{tx: tx, note: note, at: at}.save(ctx, f)
}

func (r recorder) save(ctx context.Context, f experiment.FeatureFlag) error {
	found, err := readStatuses(ctx, r.tx, f.Key)
	if err != nil {
		return err
	}
	if len(found) > 0 {
		r.old = found[0]
	}
	version, err := tables.NextTargetVersion(ctx, r.tx, experiment.TargetFlag, f.Key, r.old.Version)
	if err != nil {
		return err
	}
	var approved struct { // The history omits these values, so that restoring a version cannot approve them.
		Values []experiment.Value `json:"approved_safe_values,omitempty"`
	}
	approved.Values = slices.DeleteFunc(slices.Clone(f.SafeValues), func(v experiment.Value) bool {
		return !r.isApproved && !slices.Contains(r.old.ApprovedSafeValues, v)
	})
	_, err = r.tx.Exec(ctx, saveSQL, pgx.NamedArgs{
		"key": f.Key, "version": version, "definition": f.FlagDefinition, "approved": approved, "off": f.SwitchedOff,
		"at": r.at, "author": r.note.Author, "reason": r.note.Reason,
	})
	if err != nil {
		return err
	}
	return r.recordVersion(ctx, f)
}

const deleteSQL = `
WITH proposal AS (DELETE FROM feature_flag_proposal WHERE key = $1), usage AS (DELETE FROM feature_flag_usage WHERE key = $1)
DELETE FROM feature_flag WHERE key = $1`

// Delete removes an unused flag, and keeps its history. With force, it also removes a flag that was evaluated recently. It returns
// an *experiment.InvalidError, experiment.ErrConflict or experiment.ErrNotFound.
func (s *Store) Delete(ctx context.Context, key string, force bool) error {
	attempted := false
	_, err := s.runEdit(ctx, key, func(ctx context.Context, e *edit) error {
		switch {
		case e.current.Key == "" && attempted: // An earlier attempt has committed.
			return nil
		case e.current.Key == "":
			return notFoundError(key)
		}
		if err := cmp.Or(e.note.CheckVersion(e.current.Version), e.current.CheckDelete(force, e.now), e.checkGuardedDeletion(ctx)); err != nil {
			return err
		}
		attempted, e.written, e.gate.Approved = true, true, true // An admin needs no approver.
		if err := e.recorder().removeProposal(ctx, wire.ProposalDiscarded); err != nil || e.current.Version == 0 {
			return err
		}
		if _, err := e.tx.Exec(ctx, deleteSQL, key); err != nil {
			return err
		}
		if err := tables.RecordDeletion(ctx, e.tx, impact.KindFlag, key, e.now); err != nil {
			return err
		}
		return e.recorder().notify(ctx, key, flagoutbox.KindChanged, "flag "+key+" was deleted", nil)
	})
	if note := experiment.NoteOf(ctx); err == nil && !note.DryRun {
		s.Logger.InfoContext(ctx, "deleted a feature flag", "flag", key, "by", note.Author, "reason", note.Reason)
	}
	return err
}
