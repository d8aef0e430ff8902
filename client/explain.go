package client

import (
	"context"
	"net/http"

	"github.com/xpd-platform/xpd/experiment"
)

// Question is what POST /v1/treatments takes.
type Question struct {
	Unit        Unit           `json:"unit"`
	Units       []Unit         `json:"units,omitempty"` // other ids of the same person
	Attributes  map[string]any `json:"attributes,omitempty"`
	Previews    []string       `json:"previews,omitempty"`
	Experiments []string       `json:"experiments,omitempty"` // none: all that apply
}

// Answer has either treatments or a problem.
type Answer struct {
	Treatments []Treatment
	Values     map[string]experiment.Value
	Problem    *Problem
	Warnings   []string // about ids that look wrong, and attributes that were left out
}

// Treatment returns what the unit gets from one experiment. Where that is nothing, as beside an
// error, StringOr and the like return their defaults.
func (a Answer) Treatment(experiment string) Treatment {
	for _, t := range a.Treatments {
		if t.Experiment == experiment {
			return t
		}
	}
	return Treatment{Experiment: experiment}
}

// TreatmentsOfMany answers up to 1,000 questions at once, each by itself and in their order.
func TreatmentsOfMany(ctx context.Context, c *Client, questions []Question) ([]Answer, error) {
	in := struct {
		Requests []Question `json:"requests"`
	}{questions}
	var out struct {
		Results []struct {
			Answer struct {
				Treatments []Treatment                 `json:"treatments"`
				Values     map[string]experiment.Value `json:"values"`
				Warnings   []string                    `json:"warnings"`
			} `json:"answer"`
			Problem *Problem `json:"problem"`
		} `json:"results"`
	}
	if err := c.do(ctx, call{method: http.MethodPost, path: "/v1/treatments/batch", in: in, races: true}, &out); err != nil {
		return nil, err
	}
	answers := make([]Answer, len(out.Results))
	for i, r := range out.Results {
		answers[i] = Answer{r.Answer.Treatments, r.Answer.Values, r.Problem, r.Answer.Warnings}
		if i < len(questions) {
			noteRuns(c.exposures, questions[i].Unit, r.Answer.Treatments)
		}
	}
	return answers, nil
}

// Explanation is how the decision about a unit comes about; the last step decides.
type Explanation struct {
	Unit     Unit                 `json:"unit"`
	Steps    []experiment.Finding `json:"steps"`
	Decision Treatment            `json:"decision"`
}

// Explain says why a unit has, or would get, what it gets from an experiment. It stores nothing.
func Explain(ctx context.Context, c *Client, key string, q Question) (Explanation, error) {
	return fetch[Explanation](ctx, c, call{method: http.MethodPost, path: experimentPath(key) + "/explain", in: q})
}
