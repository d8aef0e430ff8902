package content

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/xpd-platform/xpd/stats/figure"
)

// Occasion is the event at which the verdict of a run was recorded.
type Occasion string

// The occasions on which a verdict is recorded.
const (
	OccasionStop       Occasion = "stop"               // the run was stopped, or a new run replaced it
	OccasionShip       Occasion = "ship"               // a treatment was shipped
	OccasionConclusion Occasion = "written_conclusion" // the run's conclusion was written
	OccasionUpgrade    Occasion = "upgrade"            // the verdict comes from the last summary of a release that recorded no verdicts
)

// VerdictChange compares the verdict of a stopped run with the verdict that was recorded at the latest decision about the run.
//
//openapi:name ReportVerdictChange
type VerdictChange struct {
	// The decision: the stop, the shipment of a treatment, or the written conclusion. The value upgrade means that an earlier release
	// recorded no verdict, and that its last summary serves instead.
	Occasion  Occasion   `json:"occasion" jsonschema:"enum=stop,enum=ship,enum=written_conclusion,enum=upgrade"`
	DecidedAt time.Time  `json:"decided_at"`
	Recorded  RunVerdict `json:"recorded"`
	Current   RunVerdict `json:"current"`
}

// RunVerdict is the verdict of a stopped run at one point in time. A verdict from the summary of an earlier release has only at,
// outcome and answer.
//
//openapi:name ReportRunVerdict
type RunVerdict struct {
	At          time.Time `json:"at"` // When the verdict was computed.
	Outcome     Outcome   `json:"outcome" jsonschema:"enum=open,enum=won,enum=lost,enum=no_difference,enum=untrusted"`
	Answer      string    `json:"answer"`
	Winner      string    `json:"winner,omitempty"`
	BeatControl []string  `json:"beat_control,omitempty"`
	Worse       []string  `json:"worse,omitempty"` // The treatments that are worse than the control on the first goal.

	Metric   string          `json:"metric,omitempty"`   // The first goal metric, which decides the winner.
	Results  []VerdictResult `json:"results,omitempty"`  // The figures of that metric.
	Compared []string        `json:"compared,omitempty"` // The best or else the most significant treatment, and then the control.
	Evidence string          `json:"evidence,omitempty"` // The values of these two treatments, their difference and its p-value, as text.

	Guardrails []GuardrailVerdict `json:"guardrails,omitempty"` // Absent in a verdict that an earlier release recorded.
}

// GuardrailVerdict is the status of one treatment on one guardrail.
//
//openapi:name ReportGuardrailVerdict
type GuardrailVerdict struct {
	Metric    string  `json:"metric"`
	Treatment string  `json:"treatment"`
	Finding   Finding `json:"finding"` // Such as better, worse, or holds for a guardrail that is within its margin.
}

// VerdictResult holds the figures of one treatment on the metric that decides a verdict.
//
//openapi:name ReportVerdictResult
type VerdictResult struct {
	Treatment string        `json:"treatment"`
	Units     int64         `json:"units"`
	Converted int64         `json:"converted"` // Units with at least one matching event.
	Value     figure.Number `json:"value"`
	P         figure.Number `json:"p"` // The p-value on which the verdict is based. Null for the control.
}

// RunVerdict returns the verdict of r, which must be the report of a stopped run and must still have its keys.
func (r Report) RunVerdict() RunVerdict {
	v := RunVerdict{At: r.GeneratedAt, Outcome: r.Gist().Outcome, Answer: r.Answer, Winner: r.Winner, BeatControl: slices.Clone(r.BeatControl)}
	v.Guardrails = r.listGuardrailVerdicts()
	goal := r.firstGoal()
	if goal == nil {
		return v
	}
	v.Worse = r.listWorseTreatments(*goal)
	v.Metric = goal.Metric
	c, reason := r.rankByFirstGoal()
	for _, result := range goal.Results {
		figures := VerdictResult{Treatment: result.Treatment, Units: result.Units, Converted: result.Converted, Value: result.Shown()}
		if result.Comparison != nil && reason == "" {
			figures.P = c.decidingP(result)
		}
		v.Results = append(v.Results, figures)
	}
	if reason == "" && v.Outcome != OutcomeUntrusted {
		featured := cmp.Or(c.leader, c.mostSignificant)
		v.Compared, v.Evidence = []string{featured.Treatment, c.control.Treatment}, c.evidence(*featured, false)
	}
	return v
}

// listGuardrailVerdicts omits the guardrails that cannot be trusted, because the report has another warning for the cause.
// A treatment that is worse in any currency is worse on the guardrail.
func (r Report) listGuardrailVerdicts() (out []GuardrailVerdict) {
	for _, m := range r.Metrics {
		for _, result := range m.Results {
			if m.DefinedAs == nil || !m.DefinedAs.Guardrail || result.Comparison == nil {
				continue
			}
			finding := r.Find(m, *result.Comparison)
			if slices.ContainsFunc(m.Currencies(), func(in Metric) bool { return slices.Contains(r.listWorseOn(in), result.Treatment) }) {
				finding = Worse
			}
			if finding != Untrusted {
				out = append(out, GuardrailVerdict{Metric: m.Metric, Treatment: result.Treatment, Finding: finding})
			}
		}
	}
	return out
}

func (g GuardrailVerdict) passes() bool { return g.Finding == Better || g.Finding == Holds }

// Agrees reports whether the recorded and the current verdict would lead to the same decision. Their figures may differ.
func (c VerdictChange) Agrees() bool { return c.agreesOnGoal() && c.describeGuardrails() == "" }

// describeGuardrails returns a sentence for each guardrail that is in both verdicts, and has moved between passing, being worse and
// being undecided. Each sentence starts with a space.
func (c VerdictChange) describeGuardrails() string {
	var text strings.Builder
	for _, was := range c.Recorded.Guardrails {
		for _, is := range c.Current.Guardrails {
			hasChanged := was.passes() != is.passes() || (was.Finding == Worse) != (is.Finding == Worse)
			if is.Metric == was.Metric && is.Treatment == was.Treatment && hasChanged {
				fmt.Fprintf(&text, " The guardrail %s for %s has changed from “%s” to “%s”.", is.Metric, is.Treatment, was.Finding.Label(), is.Finding.Label())
			}
		}
	}
	return text.String()
}

func (c VerdictChange) agreesOnGoal() bool {
	was, is := c.Recorded, c.Current
	switch {
	case was.Outcome != is.Outcome:
		return false
	case c.Occasion == OccasionUpgrade: // A summary does not have the winner's key.
		return true
	case was.Winner != "" || is.Winner != "":
		return was.Winner == is.Winner
	}
	return isSameSet(was.BeatControl, is.BeatControl) && isSameSet(was.Worse, is.Worse)
}

func isSameSet(a, b []string) bool {
	return slices.Equal(slices.Sorted(slices.Values(a)), slices.Sorted(slices.Values(b)))
}

// warning returns the text that says what has changed.
func (c VerdictChange) warning() string {
	since, was := c.describeOccasion(), c.Recorded.describe()
	if c.Occasion == OccasionUpgrade {
		was = "“" + c.Recorded.Answer + "”"
	}
	text := "The verdict has changed since " + since + "."
	if !c.agreesOnGoal() {
		text += " Then: " + was + " Now: " + c.Current.describe()
	}
	return text + c.describeGuardrails() +
		" The data, the metrics or the statistical methods have changed in the meantime." +
		" Review the decision, and then write or update the run's conclusion to accept the current verdict."
}

// describeOccasion says when the verdict was recorded.
func (c VerdictChange) describeOccasion() string {
	const maxDelay = time.Minute // A verdict that was computed later than this may differ from the verdict at the decision.
	decision, computed := "the run was stopped", c.Recorded.At.UTC().Format(minuteLayout)
	switch c.Occasion {
	case OccasionUpgrade:
		return computed + ", before an upgrade of xpd"
	case OccasionShip:
		decision = "a treatment was shipped"
	case OccasionConclusion:
		decision = "the conclusion was written"
	case OccasionStop:
	}
	decision += " on " + c.DecidedAt.UTC().Format(minuteLayout)
	if c.Recorded.At.Sub(c.DecidedAt) > maxDelay {
		return computed + ", when it was first recorded after " + decision
	}
	return decision
}

// describe returns the verdict and its figures as one sentence.
func (v RunVerdict) describe() string {
	var text string
	switch {
	case v.Outcome == OutcomeUntrusted:
		return "no result that can be trusted."
	case len(v.Compared) != 2:
		return "no result."
	case v.Winner == v.Compared[1]:
		text = v.Winner + " (control) wins on " + v.Metric
	case v.Winner != "":
		text = v.Winner + " wins on " + v.Metric
	case len(v.BeatControl) > 0:
		text = "no single winner on " + v.Metric + ", but the control loses to " + joinNames(v.BeatControl)
	case len(v.Worse) > 0:
		text = "no winner on " + v.Metric + ", and the control beats " + joinNames(v.Worse)
	default:
		text = "no winner on " + v.Metric
	}
	return text + "; " + v.Compared[0] + " vs " + v.Compared[1] + " is " + v.Evidence + "."
}

// renameVerdicts returns a copy of c with display names, for the text of the warning.
func (n Names) renameVerdicts(c *VerdictChange) *VerdictChange {
	if c == nil {
		return nil
	}
	named := *c
	for _, v := range []*RunVerdict{&named.Recorded, &named.Current} {
		v.Metric, v.Winner = n.Metric(v.Metric), n.Treatment(v.Winner)
		v.Guardrails = slices.Clone(v.Guardrails)
		for i, g := range v.Guardrails {
			v.Guardrails[i].Metric, v.Guardrails[i].Treatment = n.Metric(g.Metric), n.Treatment(g.Treatment)
		}
		for _, keys := range []*[]string{&v.BeatControl, &v.Worse, &v.Compared} {
			*keys = slices.Clone(*keys)
			for i, key := range *keys {
				(*keys)[i] = n.Treatment(key)
			}
		}
	}
	return &named
}
