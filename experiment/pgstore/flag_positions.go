package pgstore

import (
	"context"
	"errors"
	"slices"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/experiment/pgstore/internal/tables"
)

// requirePositionSupport returns an *experiment.InvalidError if next adds the position of an experiment to the flag old while a
// node runs a release that would evaluate the position as a rule without a value. It also checks that every node can read a new
// flag's values.
func requirePositionSupport(ctx context.Context, q tables.Querier, old, next experiment.FlagDefinition) error {
	if old.Type != next.Type {
		if err := requireJSONSupport(ctx, q, "default", next.Default); err != nil {
			return err
		}
	}
	if !next.AddsPosition(old) {
		return nil
	}
	return requireFormat5(ctx, q, "rules", "experiments among the rules of a flag")
}

// omitUnsupportedPositions returns the flags that a step of an experiment changes, without the positions that an older node cannot
// evaluate. Refusing the step instead would block a revert during an upgrade. d has the flags before the step.
func omitUnsupportedPositions(
	ctx context.Context, q tables.Querier, d experiment.Definitions, changed []experiment.FeatureFlag,
) (supported []experiment.FeatureFlag, _ error) {
	for _, f := range changed {
		old, _ := d.FindFlag(f.Key)
		err := requirePositionSupport(ctx, q, old.FlagDefinition, f.FlagDefinition)
		if _, unsupported := errors.AsType[*experiment.InvalidError](err); unsupported {
			f.Rules = slices.DeleteFunc(f.Rules, experiment.FlagRule.IsExperiment)
		} else if err != nil {
			return nil, err
		}
		if len(experiment.FlagChanges(old, f)) > 0 {
			supported = append(supported, f)
		}
	}
	return supported, nil
}
