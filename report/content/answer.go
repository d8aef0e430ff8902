package content

import (
	"fmt"
	"math"
	"strings"

	"github.com/xpd-platform/xpd/internal/words"
	"github.com/xpd-platform/xpd/stats/figure"
)

// Decide returns which treatment won, in plain words, and its key if one did and the run is
// over. The first goal decides.
func Decide(r Report) (answer, winner string) {
	exposed := int64(0)
	for _, t := range r.Treatments {
		exposed += t.Exposed
	}
	none := "No answer yet: "
	if r.StoppedAt != nil {
		none = "No answer: "
	}
	switch {
	case r.SRM.Mismatch:
		return "No answer: the units are not split as the weights say, so that no figure can be trusted.", ""
	case exposed == 0:
		return none + "no unit has seen its treatment.", ""
	}
	first := r.firstGoal()
	switch {
	case first == nil:
		return "No answer: there is no metric that decides.", ""
	case first.Problem != "":
		return "No answer: " + first.Problem + ".", ""
	case r.Method.FixedHorizon && r.StoppedAt == nil:
		return "No answer yet: the result is judged once, when the run is over.", ""
	}
	c := newContest(r, *first)
	switch {
	case len(c.others) == 0:
		return "No answer: there is only one treatment.", ""
	case c.closest == nil:
		return none + "too little has happened to compare the treatments by " + c.metric.Metric + ".", ""
	case c.best != nil:
		answer = c.wins(c.best.Treatment, *c.best, c.control) + c.alsoBetter() + c.drawbacks(r)
		winner = c.best.Treatment
	case c.worse == len(c.others):
		answer = c.wins(c.control.Treatment+", the control,", c.control, *c.closest)
		winner = c.control.Treatment
	default:
		return c.undecided(), ""
	}
	if len(r.Edits) > 0 {
		answer += " But the experiment was edited on the way, which may have made the difference."
	}
	if r.StoppedAt == nil {
		return answer + " It holds although the run goes on.", ""
	}
	return answer, winner
}

// firstGoal returns nil if there is none.
func (r Report) firstGoal() *Metric {
	for i, m := range r.Metrics {
		if m.DefinedAs == nil || m.DefinedAs.IsGoal() {
			return &r.Metrics[i]
		}
	}
	return nil
}

// contest is what the treatments come to by the metric that decides.
type contest struct {
	metric  Metric
	over    bool
	control Result
	others  []Result
	best    *Result // of those that beat the control
	closest *Result // whose difference is the clearest; nil if none can be tested
	better  []string
	worse   int // than the control
}

func newContest(r Report, m Metric) contest {
	c := contest{metric: m, over: r.StoppedAt != nil}
	for _, result := range c.metric.Results {
		if result.Comparison == nil {
			c.control = result
		} else {
			c.others = append(c.others, result)
		}
	}
	for i := range c.others {
		o := &c.others[i]
		p := o.Comparison.Decisive
		if !p.Defined {
			continue
		}
		if c.closest == nil || p.Value < c.closest.Comparison.Decisive.Value {
			c.closest = o
		}
		switch {
		case p.Value >= r.Alpha:
		case c.metric.gain(o.Comparison.Difference.Estimate) < 0:
			c.worse++
		default:
			c.better = append(c.better, o.Treatment)
			if c.best == nil || c.metric.gain(o.Value) > c.metric.gain(c.best.Value) {
				c.best = o
			}
		}
	}
	return c
}

// gain is greater where a metric is better.
func (m Metric) gain(n figure.Number) float64 {
	if m.LowerIsBetter {
		return -n.Value
	}
	return n.Value
}

// by names the metric that decides.
func (c contest) by() string {
	if c.metric.LowerIsBetter {
		return c.metric.Metric + " (lower is better)"
	}
	return c.metric.Metric
}

// wins says that first is ahead of second, one of which is the control.
func (c contest) wins(name string, first, second Result) string {
	verb := "is ahead"
	if c.over {
		verb = "won"
	}
	tested := first.Comparison
	if tested == nil {
		tested = second.Comparison
	}
	return fmt.Sprintf("%s %s by %s: %s against %s in %s (p %s).", name, verb, c.by(), c.value(first), c.value(second), second.Treatment, pValue(tested.Decisive))
}

func (c contest) value(r Result) string {
	switch {
	case c.metric.Kind.Traits().Share:
		return percent(r.Value)
	case c.metric.Currency != "" && r.Value.Defined:
		return words.Money(int64(math.Round(r.Value.Value)), c.metric.Currency)
	}
	return number(r.Value, 6)
}

// alsoBetter names the others that beat the control.
func (c contest) alsoBetter() string {
	var names []string
	for _, name := range c.better {
		if name != c.best.Treatment {
			names = append(names, name)
		}
	}
	if len(names) == 0 {
		return ""
	}
	return " Also better than the control: " + strings.Join(names, ", ") + "; nothing tests these against each other."
}

// drawbacks names the other metrics by which the best treatment is worse than the control.
func (c contest) drawbacks(r Report) string {
	var names []string
	for _, m := range r.Metrics {
		for _, result := range m.Results {
			t := result.Comparison
			if result.Treatment == c.best.Treatment && t != nil && t.Decisive.Defined && t.Decisive.Value < r.Alpha && m.gain(t.Difference.Estimate) < 0 {
				names = append(names, m.Metric)
			}
		}
	}
	if len(names) == 0 {
		return ""
	}
	return " But it is worse by " + strings.Join(names, ", ") + "."
}

func (c contest) undecided() string {
	begin := "No winner yet"
	if c.over {
		begin = "No winner"
	}
	if c.worse > 0 {
		return fmt.Sprintf("%s by %s: nothing beats %s, the control, and %s is worse (p %s).", begin, c.by(),
			c.control.Treatment, c.closest.Treatment, pValue(c.closest.Comparison.Decisive))
	}
	return fmt.Sprintf("%s by %s: %s in %s against %s in %s, the control, may well be chance (p %s).", begin, c.by(),
		c.value(*c.closest), c.closest.Treatment, c.value(c.control), c.control.Treatment, pValue(c.closest.Comparison.Decisive))
}
