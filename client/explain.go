package client

import (
	"context"
	"net/http"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/experiment/wire"
)

// Question is a request for the treatments of a unit. An empty list counts as an omitted list, so a Question without experiments and
// flags enrolls the unit in all experiments.
type Question = wire.TreatmentsRequest

// Answer is the response to a Question. It has either treatments or a problem.
type Answer struct {
	Treatments []Treatment                 // one for each experiment
	Values     map[string]experiment.Value // the merged parameters of all treatments, flags and domains, by name
	Flags      []experiment.FlagDecision   // the details of the flags that the request names
	Problem    *Problem                    // why one request of TreatmentsOfMany failed, or nil
	Warnings   []string                    // about suspicious IDs and ignored attributes

	// Unavailable lists the flags and parameters that Values lacks because they are unknown during an outage.
	Unavailable []string
}

// BoolOr returns the value of a flag or a parameter. It returns fallback if the request failed, or if the value is missing or has
// another type.
func (a Answer) BoolOr(name string, fallback bool) bool {
	return a.asTreatment().BoolOr(name, fallback)
}

// StringOr is BoolOr for a string.
func (a Answer) StringOr(name, fallback string) string {
	return a.asTreatment().StringOr(name, fallback)
}

// IntOr is BoolOr for an integer.
func (a Answer) IntOr(name string, fallback int64) int64 {
	return a.asTreatment().IntOr(name, fallback)
}

// FloatOr is BoolOr for any number.
func (a Answer) FloatOr(name string, fallback float64) float64 {
	return a.asTreatment().FloatOr(name, fallback)
}

// JSONOr decodes a JSON flag or parameter into a new T, as json.Unmarshal does. values is Answer.Values or Treatment.Values.
// JSONOr returns fallback if the value is missing, is not an object or an array, or does not fit T. A number in an interface
// value is a json.Number.
func JSONOr[T any](values map[string]experiment.Value, name string, fallback T) T {
	var decoded T
	if j, ok := values[name].Any().(experiment.JSON); ok && j.Decode(&decoded) == nil {
		return decoded
	}
	return fallback
}

func (a Answer) asTreatment() Treatment { return Treatment{Values: a.Values} }

// Treatment returns the unit's treatment in one experiment. If the unit has no treatment or the request failed, the
// result is still usable: StringOr and similar methods return their defaults.
func (a Answer) Treatment(experiment string) Treatment {
	for _, t := range a.Treatments {
		if t.Experiment == experiment {
			return t
		}
	}
	return Treatment{Experiment: experiment}
}

// TreatmentsOfMany sends up to 1,000 independent requests and returns the results in the same order.
func (c *Client) TreatmentsOfMany(ctx context.Context, questions []Question) ([]Answer, error) {
	in := wire.BatchRequest{Requests: questions}
	var out struct {
		Results []struct {
			Answer  wire.TreatmentsResponse `json:"answer"`
			Problem *Problem                `json:"problem"`
		} `json:"results"`
	}
	if err := c.do(ctx, call{method: http.MethodPost, path: "/v1/treatments/batch", in: in, hedgeable: true}, &out); err != nil {
		return nil, err
	}
	answers := make([]Answer, len(out.Results))
	for i, r := range out.Results {
		answers[i] = Answer{r.Answer.Treatments, r.Answer.Values, r.Answer.Flags, r.Problem, r.Answer.Warnings, r.Answer.Unavailable}
		withholdUnknownFlags(&answers[i])
		if i < len(questions) {
			cacheRuns(c.exposures, questions[i].Unit, r.Answer.Treatments)
		}
	}
	return answers, nil
}

// Explanation lists the checks that lead to the decision about a unit.
type Explanation = wire.Explanation

// Explain explains the treatment that a unit has or would get in an experiment. It stores nothing.
func (c *Client) Explain(ctx context.Context, key string, q Question) (Explanation, error) {
	return fetch[Explanation](ctx, c, call{method: http.MethodPost, path: experimentPath(key) + "/explain", in: q})
}
