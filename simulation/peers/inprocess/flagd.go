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

const flagdFlag = `"e%d": {"state": "ENABLED", "defaultVariant": "blue", "variants": {"blue": "blue", "green": "green"}, "targeting":
	{"if": [{"and": [{"in": [{"var": "country"}, ["DE", "AT"]]}, {">=": [{"var": "age"}, 18]}]}, {"fractional": [["blue", 1], ["green", 1]]}, null]}}`

// flagdSide returns the benchmark cases for flagd's evaluator.
func flagdSide() (side, error) {
	const source = "bench"
	log := logger.NewLogger(nil, false)
	kept, err := store.NewStore(log, []string{source})
	if err != nil {
		return side{}, err
	}
	flagd := evaluator.NewJSON(log, kept)
	flags := make([]string, experiments)
	for i := range flags {
		flags[i] = fmt.Sprintf(flagdFlag, i)
	}
	who := func(unit string) map[string]any {
		all := attributes()
		all["targetingKey"] = unit
		return all
	}
	const drawn = "TARGETING_MATCH" // returning a default would skip the work that is measured
	nothing := func(context.Context) error { return nil }
	return side{name: "flagd", settle: nothing, close: nothing, ways: []way{
		{name: "20 flags", fresh: true, decide: func(ctx context.Context, unit string) error {
			values, _, err := flagd.ResolveAllValues(ctx, "", who(unit))
			if err == nil && (len(values) != experiments || values[0].Reason != drawn) {
				err = fmt.Errorf("flagd did not evaluate the targeting rule of every flag: %v", values)
			}
			return err
		}},
		{name: "one flag", decide: func(ctx context.Context, unit string) error {
			_, _, reason, _, err := flagd.ResolveStringValue(ctx, "", "e0", who(unit))
			if err == nil && reason != drawn {
				err = fmt.Errorf("flagd did not evaluate the targeting rule: the reason is %s", reason)
			}
			return err
		}},
	}}, flagd.SetState(flagsync.DataSync{FlagData: `{"flags": {` + strings.Join(flags, ",") + `}}`, Source: source})
}
