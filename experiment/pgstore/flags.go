package pgstore

import (
	"cmp"
	"context"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/experiment/pgstore/internal/flagstore"
	"github.com/xpd-platform/xpd/internal/access"
)

// flagLookupTimeout is how long a request for flags waits for the unit's stored data. It is half of the SDKs' default timeout, so
// that the request's other flags still arrive during a failover.
const flagLookupTimeout = 500 * time.Millisecond

// Flags returns the store of feature flags.
func (s *Store) Flags() *flagstore.Store { return s.flags }

// definitionsFor returns the definitions for a request. Only a stateless request for flags may get cached definitions.
func (s *Store) definitionsFor(ctx context.Context, q experiment.Question) (*experiment.Snapshot, error) {
	if s.snapshot.Load() == nil && q.Trace == nil && len(q.Flags) > 0 {
		if snap, err := s.FlagDefinitions(ctx); err != nil || snap.IsStateless(snap.AddFlagExperiments(q)) {
			return snap, err
		}
	}
	return s.definitionsUnlessBlocked(ctx)
}

// decideStateless serves a request for flags that needs no assignment. It reads the database only if stored data can change the
// response, and uses the response from memory if that read fails.
func (s *Store) decideStateless(ctx context.Context, snap *experiment.Snapshot, q experiment.Question) experiment.Answer {
	if a, complete := snap.RespondStateless(q, s.now()); complete {
		return a
	}
	if snap == s.outage.fromFile { // The node has not reached the database yet.
		return s.respondFromMemory(snap, q)
	}
	ctx, cancel := context.WithTimeout(ctx, flagLookupTimeout)
	defer cancel()
	a, err := s.decideWithStoredData(ctx, snap, q)
	if err != nil {
		s.log.DebugContext(ctx, "evaluating feature flags without the unit's stored data", "error", err)
		return s.respondFromMemory(snap, q)
	}
	return a
}

// readCompilableDefinitions returns all definitions, with the function that compiles their rules.
func (s *Store) readCompilableDefinitions(ctx context.Context, tx pgx.Tx) (experiment.Definitions, error) {
	d, err := readDefinitions(ctx, tx)
	d.Compile = s.compiler.rule
	return d, err
}

// syncFlags checks next, the new version of an experiment, against the flags, and updates the rules that the experiment ships. A
// revert also sets next.Hold. syncFlags must run before next is stored.
func syncFlags(ctx context.Context, tx pgx.Tx, next *experiment.Experiment, step experiment.Step, note experiment.Note) error {
	flags, err := flagstore.ReadAll(ctx, tx)
	if err != nil || len(flags) == 0 && step.Rollout == nil {
		return err
	}
	d := experiment.Definitions{Flags: flags}
	if d.Layers, err = readLayers(ctx, tx); err != nil {
		return err
	}
	if d.Domains, err = readDomains(ctx, tx); err != nil {
		return err
	}
	if err := d.CheckExperimentFlags(*next); err != nil && next.State != experiment.StateArchived {
		return err
	}
	if d.Experiments, err = readExperiments(ctx, tx, ""); err != nil {
		return err
	}
	previous, _ := d.FindExperiment(next.Key)
	changed, err := d.ApplyToFlags(previous, next, step)
	if err == nil {
		changed, err = omitUnsupportedPositions(ctx, tx, d, changed)
	}
	if err != nil {
		return err
	}
	note.Reason = cmp.Or(note.Reason, "changed by the experiment "+next.Key)
	for _, f := range changed {
		// The owner of an experiment can always revert what the experiment has shipped.
		if err := access.CheckOwner(ctx, "the flag "+f.Key, f.Owner); err != nil && next.State == experiment.StateStopped && next.Outcome.Ship != "" {
			return err
		}
		if err := flagstore.Save(ctx, tx, f, note, next.UpdatedAt); err != nil {
			return err
		}
	}
	return nil
}
