package analysis

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/report/content"
)

// Fill computes the unit counts and the comparisons of a report into out. The caller must then call Evaluate, which adds the
// verdicts and the overall conclusion. interim is empty unless the run has a group sequential test.
func (d *Design) Fill(ctx context.Context, s Source, interim Interim, settings content.Settings, out *content.Report) error {
	d.isExploratory = !settings.DateRange.IsZero()
	counts, err := d.fillCounts(ctx, s, out)
	if err != nil {
		return err
	}
	arms, caps := d.arms(s.Strata(), counts), runCaps{}
	if out.Metrics, err = d.measureAll(ctx, capRecorder{s, caps}, arms); err != nil {
		return err
	}
	if err := d.applyPlan(ctx, s, interim, out); err != nil {
		return err
	}
	if settings.Baseline != "" {
		if out.AgainstBaseline, err = d.compareWithBaseline(ctx, s, counts, settings.Baseline); err != nil {
			return err
		}
	}
	if settings.By != "" {
		if out.Segments, err = d.measureSegments(ctx, s, settings.By, caps); err != nil {
			return err
		}
	}
	out.Days, err = d.measureDays(ctx, s, settings.Days, arms, caps)
	for _, segment := range out.Segments {
		alignCurrencies(segment.Metrics, out.Metrics)
	}
	for _, day := range out.Days {
		alignCurrencies(day.Metrics, out.Metrics)
	}
	return err
}

// FillGuardrails computes only the unit counts, the SRM check and the guardrail metrics into out. It needs no call of Evaluate.
func (d *Design) FillGuardrails(ctx context.Context, s Source, out *content.Report) error {
	counts, err := d.fillCounts(ctx, s, out)
	if err != nil {
		return err
	}
	if out.Metrics, err = d.measureMetrics(ctx, s, GuardrailsOf(d.e), d.arms(s.Strata(), counts)); err != nil {
		return err
	}
	_, err = d.evaluateFamily(out.Metrics, isGoal, nil, holmCorrection)
	return err
}

func (d *Design) fillCounts(ctx context.Context, s Source, out *content.Report) (counts []Count, err error) {
	if counts, err = s.Counts(ctx); err != nil {
		return nil, err
	}
	out.Treatments, out.LeftOut = d.countTreatments(counts), excludedUnits(counts)
	out.LeftOut.IsUneven = hasUnevenConflicts(d.e.Treatments, counts)
	out.SRM, err = checkSRM(d.e.Treatments, counts, d.weights)
	return counts, err
}

func (d *Design) measureAll(ctx context.Context, s Source, arms []Arm) ([]content.Metric, error) {
	return d.measureMetrics(ctx, s, MetricsOf(d.e), arms)
}

func (d *Design) measureMetrics(ctx context.Context, s Source, metrics []experiment.Metric, arms []Arm) (out []content.Metric, err error) {
	for _, m := range metrics {
		result, err := d.Measure(ctx, s, m, arms)
		if err != nil {
			return nil, fmt.Errorf("metric %q: %w", m.Key, err)
		}
		out = append(out, result)
	}
	return out, nil
}

func newMetric(m experiment.Metric) content.Metric {
	return content.Metric{
		Metric: m.Key, Kind: m.Kind, Event: m.Event, LowerIsBetter: m.LowerIsBetter, Cap: m.Cap, DefinedAs: &m, Results: []content.Result{},
	}
}

// Measure reads a metric's aggregates and compares the treatments. If the data make a result impossible, Measure sets
// the metric's Problem and returns no error.
func (d *Design) Measure(ctx context.Context, s Source, m experiment.Metric, arms []Arm) (content.Metric, error) {
	out, err := d.measureResults(ctx, s, m, arms)
	if err == nil {
		out.UnmatchedFilter, err = explainEmptyResult(ctx, s, m, out)
	}
	return out, err
}

func (d *Design) measureResults(ctx context.Context, s Source, m experiment.Metric, arms []Arm) (content.Metric, error) {
	out := newMetric(m)
	metricMethod, ok := methodOf(m)
	if !ok { // the metric was defined by a later version of xpd
		out.Problem = unknownKindProblem(m)
		return out, nil
	}
	if s.IsMissing(m) {
		out.Problem = "the metric is not part of the run's final results, and its events are archived"
		return out, nil
	}
	arms, immature, err := d.matureArms(ctx, s, m, arms)
	if err != nil {
		return out, err
	}
	if m.Kind.Traits().Quantile {
		return d.measureQuantile(ctx, s, m, arms, out)
	}
	caps, err := s.Caps(ctx, m, ExposedOf(arms))
	if err != nil {
		return out, err
	}
	rows, err := s.Sums(ctx, m, caps)
	if err != nil {
		return out, err
	}
	isCounted := func(r SumsRow) bool { return r.Counted > 0 }
	if mayLackAType(m, rows) {
		if out.Problem, err = s.NeverReceived(ctx, m); err != nil {
			return out, err
		}
	} else if problem := describeMissingValues(m, rows, arms); problem != "" {
		out.Problem = problem
	} else if m.CapQuantile != 0 && len(caps) == 0 && slices.ContainsFunc(rows, isCounted) {
		out.Problem = zeroCapProblem(m, rows)
	}
	describeEvents(&out, m, rows)
	out.LeftOut.OpenWindow = immature
	metricMethod.weighsByExposure = weighsByExposure(s, m)
	err = d.addResults(&out, metricMethod, currencies(m, rows), rows, caps, arms)
	return out, err
}

// mayLackAType reports whether the rows leave open that one of m's event types was never received.
func mayLackAType(m experiment.Metric, rows []SumsRow) bool {
	if m.Kind.Traits().Steps {
		return !slices.ContainsFunc(rows, func(r SumsRow) bool { return r.Counted > 0 && r.CurrencyCode() == strconv.Itoa(len(StepsOf(m))) })
	}
	lacksDenominator := m.Per != "" && m.Per != m.Event && !slices.ContainsFunc(rows, func(r SumsRow) bool { return r.Others > 0 })
	return lacksDenominator || !slices.ContainsFunc(rows, SumsRow.Found)
}

func unknownKindProblem(m experiment.Metric) string {
	return fmt.Sprintf("this version of xpd does not support metrics of kind %q", m.Kind)
}

// zeroCapProblem explains why m has no quantile cap, given the sums without a cap.
func zeroCapProblem(m experiment.Metric, rows []SumsRow) string {
	hasPositiveEvents := slices.ContainsFunc(rows, func(r SumsRow) bool {
		sum, _ := strconv.ParseFloat(r.Sum, 64) // An empty sum is 0.
		return sum+r.Volume > 1e-12*r.Volume
	})
	if m.Per != "" || !hasPositiveEvents { // The cap of a ratio considers only the units with a value above 0.
		return "no unit has a value above 0, and cap_quantile limits only such values; remove cap_quantile"
	}
	return fmt.Sprintf("less than %.6g %% of the units have a value above 0, so the cap would be 0; choose a higher cap_quantile, or remove it", 100*(1-m.CapQuantile))
}

// addResults adds the results for each currency to out. The first currency is the main currency, and the remaining ones go
// to out.Others. If a sum overflows, addResults sets out.Problem and returns no error.
func (d *Design) addResults(out *content.Metric, metricMethod method, currencies []string, rows []SumsRow, caps Caps, arms []Arm) error {
	m := *out.DefinedAs
	for i, currency := range currencies {
		byStratum, ok := sumsByStratum(currency, m, rows, arms)
		if !ok {
			out.Problem = "the metric's values are too large: their sum or sum of squares overflows"
			return nil
		}
		results, err := d.compare(metricMethod, m, arms, byStratum)
		if err != nil {
			return err
		}
		if countValueless(m, rows) > 0 {
			clearValues(results)
		}
		unsigned := unsignedShare(currency, rows)
		if i == 0 {
			out.Currency, out.Results, out.Cap, out.Unsigned = currency, results, caps.forCurrency(currency), unsigned
		} else {
			out.Others = append(out.Others, content.InCurrency{Currency: currency, Cap: caps.forCurrency(currency), Results: results, Unsigned: unsigned})
		}
	}
	return nil
}

// unsignedShare returns how much of a metric came from browser clients without a signed user token, or nil if nothing
// did. If currency is empty, all rows count.
func unsignedShare(currency string, rows []SumsRow) *content.Unsigned {
	var unsigned, total float64
	// Sort the rows, because sources return them in any order and a floating-point sum depends on the order.
	for _, r := range slices.SortedFunc(slices.Values(rows), func(a, b SumsRow) int {
		return cmp.Or(cmp.Compare(a.Treatment, b.Treatment), cmp.Compare(a.CurrencyCode(), b.CurrencyCode()))
	}) {
		if currency == "" || r.CurrencyCode() == currency {
			unsigned, total = unsigned+r.Unsigned, total+r.Volume
		}
	}
	if unsigned == 0 {
		return nil
	}
	out := &content.Unsigned{Share: unsigned / total}
	if currency != "" {
		out.Amount = int64(min(unsigned, MaxSum))
	}
	return out
}

// matureArms excludes the units whose metric window has not ended yet, and returns their number as immature.
func (d *Design) matureArms(ctx context.Context, s Source, m experiment.Metric, arms []Arm) (mature []Arm, immature int64, err error) {
	if m.Window == nil || countsOpenWindows(s, m) {
		return arms, 0, nil
	}
	units, err := s.Mature(ctx, Hours(m.Window.ToHours))
	if err != nil {
		return nil, 0, err
	}
	mature = d.arms(s.Strata(), units)
	return mature, ExposedOf(arms) - ExposedOf(mature), nil
}

// excludedEvents counts, by reason, the events that a metric does not include.
func excludedEvents(kind experiment.MetricTraits, rows []SumsRow) (out content.LeftOutEvents) {
	for _, r := range rows {
		out.BeforeExposure += r.BeforeExposure
		out.AfterStop += r.AfterStop
		out.Corrected += r.Corrected
		out.Cancelled += r.Cancelled
		out.WithoutOrder += r.WithoutOrder
		out.OutOfRange += r.OutOfRange
		if kind.NeedsValue {
			out.WithoutValue += r.WithoutValue
		}
	}
	return out
}

// sumsByStratum returns the sums in one currency by stratum (a period of constant treatment weights) and treatment number,
// including the units without events. It returns false if a sum overflows float64.
func sumsByStratum(currency string, m experiment.Metric, rows []SumsRow, arms []Arm) ([]map[int16]sums, bool) {
	out := make([]map[int16]sums, len(arms[0].unitsByStratum))
	for stratum := range out {
		var ok bool
		if out[stratum], ok = sumsOfStratum(stratum, currency, m, rows, arms); !ok {
			return nil, false
		}
	}
	return out, true
}

// sumsOfStratum returns the sums of one stratum by treatment number. It returns false if a sum overflows float64.
func sumsOfStratum(stratum int, currency string, m experiment.Metric, rows []SumsRow, arms []Arm) (map[int16]sums, bool) {
	byTreatment := make(map[int16]sums, len(arms))
	for _, a := range arms {
		find := func(currency string) SumsRow {
			if i := slices.IndexFunc(rows, func(r SumsRow) bool { return r.Treatment == cell(stratum, a.No) && r.CurrencyCode() == currency }); i >= 0 {
				return rows[i]
			}
			return SumsRow{}
		}
		primary, secondary := find(currency), find(currency)
		if IsMoneyPerCount(m) {
			secondary = find("")
		}
		sum, ok := primary.parseSums(a.unitsByStratum[stratum], secondary, m.Per != "")
		if !ok {
			return nil, false
		}
		if m.Kind.Traits().Steps {
			primary = find(strconv.Itoa(len(StepsOf(m))))
		}
		sum.history = parseHistory(m, find(""), primary, secondary)
		byTreatment[a.No] = sum
	}
	if m.Kind.Traits().Steps {
		addSteps(byTreatment, stratum, m, rows)
	}
	return byTreatment, true
}

// addSteps adds how many units reached each step of a funnel. The currency of a funnel's row holds the number of the last
// step that the row's units reached.
func addSteps(byTreatment map[int16]sums, stratum int, m experiment.Metric, rows []SumsRow) {
	steps := len(StepsOf(m))
	for no, s := range byTreatment {
		s.steps = make([]int64, steps)
		for _, r := range rows {
			last, err := strconv.Atoi(r.CurrencyCode())
			if err != nil || r.Treatment != cell(stratum, no) {
				continue
			}
			for i := range last {
				s.steps[i] += r.Converted
			}
		}
		s.converted = s.steps[steps-1]
		byTreatment[no] = s
	}
}
