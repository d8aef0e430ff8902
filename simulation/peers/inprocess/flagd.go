package main

import (
	"context"
	"fmt"
	"strings"

	"github.com/open-feature/flagd/core/pkg/evaluator"
	"github.com/open-feature/flagd/core/pkg/logger"
	"github.com/open-feature/flagd/core/pkg/store"
	flagsync "github.com/open-feature/flagd/core/pkg/sync"
)

// flagdFlag is the format of one flag definition, equivalent to an experiment of startCluster. Its argument is the flag's number.
const flagdFlag = `"e%d": {"state": "ENABLED", "defaultVariant": "blue", "variants": {"blue": "blue", "green": "green"}, "targeting":
	{"if": [{"and": [{"in": [{"var": "country"}, ["DE", "AT"]]}, {">=": [{"var": "age"}, 18]}]}, {"fractional": [["blue", 1], ["green", 1]]}, null]}}`

// openFlagd returns the benchmark cases for flagd's evaluator.
func openFlagd() (library, error) {
	const source = "bench"
	log := logger.NewLogger(nil, false)
	flagStore, err := store.NewStore(log, []string{source})
	if err != nil {
		return library{}, err
	}
	flagd := evaluator.NewJSON(log, flagStore)
	flags := make([]string, experiments)
	for i := range flags {
		flags[i] = fmt.Sprintf(flagdFlag, i)
	}
	evalContext := func(unit string) map[string]any {
		all := attributes()
		all["targetingKey"] = unit
		return all
	}
	const matchReason = "TARGETING_MATCH" // returning a default would skip the work that is measured
	noop := func(context.Context) error { return nil }
	return library{name: "flagd", awaitIdle: noop, close: noop, cases: []benchCase{
		{name: "20 flags", newUnits: true, evaluate: func(ctx context.Context, unit string) error {
			values, _, err := flagd.ResolveAllValues(ctx, "", evalContext(unit))
			if err == nil && (len(values) != experiments || values[0].Reason != matchReason) {
				err = fmt.Errorf("flagd did not evaluate the targeting rule of every flag: %v", values)
			}
			return err
		}},
		{name: "one flag", evaluate: func(ctx context.Context, unit string) error {
			_, _, reason, _, err := flagd.ResolveStringValue(ctx, "", "e0", evalContext(unit))
			if err == nil && reason != matchReason {
				err = fmt.Errorf("flagd did not evaluate the targeting rule: the reason is %s", reason)
			}
			return err
		}},
	}}, flagd.SetState(flagsync.DataSync{FlagData: `{"flags": {` + strings.Join(flags, ",") + `}}`, Source: source})
}
