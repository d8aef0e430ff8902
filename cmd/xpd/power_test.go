package main

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/report"
	"github.com/xpd-platform/xpd/report/content"
)

// Power runs xpd's real power analysis, for queries that supply all their inputs.
func (s *shop) Power(ctx context.Context, q content.PowerQuery) (content.Power, error) {
	r, err := report.New(report.Options{DB: noDatabase{}, Experiments: noDatabase{}, Now: time.Now})
	if err != nil {
		return content.Power{}, err
	}
	return r.Power(ctx, q)
}

// noDatabase is a stub for queries that need no database.
type noDatabase struct{}

func (noDatabase) Read(context.Context, func(context.Context, *pgx.Conn) error) error {
	return errors.New("there is no database")
}

func (noDatabase) Experiment(context.Context, string) (experiment.Experiment, error) {
	return experiment.Experiment{}, experiment.ErrNotFound
}

func TestPower(t *testing.T) {
	t.Parallel()
	out, err := runAt(t, &shop{}, "", "power", "--lift", "10%", "--units-per-day", "6000", "--rate", "4%")
	if err != nil {
		t.Fatal(err)
	}
	want := `
To detect a lift of 10 %, run the experiment for up to 27 days. With the default
sequential test, you can check the results at any time and stop as soon as they
are significant. A fixed-horizon test (fixed_horizon), which is evaluated once,
at the end, takes 14 days.
A group sequential test (planned_units: 80600) needs only slightly more units
than a fixed-horizon test, and has an interim analysis at each quarter of the
units.

Assuming 6,000 new units a day, a control conversion rate of 4 %, weights 1:1,
100 % of the layer's traffic. The power (the probability of detecting a real
effect) is 80 %.

minimum detectable lift           units     sequential  fixed-horizon
after 1 week                     42,000         19.4 %         13.8 %
after 2 weeks                    84,000         13.7 %         9.69 %
after 4 weeks                   168,000         9.77 %         6.81 %
after 8 weeks                   336,000         7.02 %         4.79 %

for a lift of 10 %                          sequential  fixed-horizon
units                                          160,047         78,950
as planned                                     27 days        14 days

CUPED: adjusting for each unit's behavior in the 14 days before its exposure,
with a correlation of 0.5 (an example value: to measure it, choose an experiment
whose units have earlier events).
without                                        27 days        14 days
with                                           20 days        10 days

Factorial design: varying 2 factors together instead of testing each change as
its own treatment. Every unit then contributes to all factors.
without                                        45 days        24 days
with                                           30 days        16 days

Run the experiment for full weeks, because users behave differently on weekends.
The plan assumes the same number of new units every day. In practice the number
declines, because returning units are not new. Choose an experiment that has run
to plan with its traffic.
`
	if diff := cmp.Diff(want, "\n"+out); diff != "" {
		t.Errorf("output (-want +got):\n%s", diff)
	}
	out, err = runAt(t, &shop{}, "", "power", "--days", "14", "--units-per-day", "6000", "--mean", "12.5", "--sd", "40", "--weights", "2,1,1", "--json")
	if err != nil || !strings.Contains(out, `"weights": [`) || !strings.Contains(out, `"days": 14`) {
		t.Errorf("JSON = %s, %v", out, err)
	}
	for _, lift := range []string{"5", "much"} {
		if _, err := runAt(t, &shop{}, "", "power", "--lift", lift); err == nil || !strings.Contains(err.Error(), "such as 5% or 0.05") {
			t.Errorf("a lift of %s: %v", lift, err)
		}
	}
	if _, err := runAt(t, &shop{}, "", "power", "--lift=-5%"); err == nil || !strings.Contains(err.Error(), "units_per_day") {
		t.Errorf("without any figures: %v", err)
	}
}
