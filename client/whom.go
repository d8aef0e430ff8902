package client

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"time"

	"github.com/xpd-platform/xpd/experiment"
)

// Apart lists units that are treated apart, the latest first.
type Apart struct {
	Units []ApartUnit `json:"units"`
	More  bool        `json:"more"` // there are more than 10,000
}

// ApartUnit is a tester with its treatment, or an excluded unit with the reason.
type ApartUnit struct {
	Unit      Unit      `json:"unit"` // zero for a tester whose id an earlier xpd did not keep
	Treatment string    `json:"treatment,omitempty"`
	Reason    string    `json:"reason,omitempty"`
	Since     time.Time `json:"since"`
}

// Testers returns those who try an experiment out.
func (t Targets) Testers(ctx context.Context, experimentKey string) (Apart, error) {
	return fetch[Apart](ctx, t.c, call{method: http.MethodGet, path: experimentPath(experimentKey) + "/testers"})
}

// Exclusions returns the units that no report counts.
func (t Targets) Exclusions(ctx context.Context) (Apart, error) {
	return fetch[Apart](ctx, t.c, call{method: http.MethodGet, path: "/v1/exclusions"})
}

// Preview gives a treatment to everybody who sends Text among the Previews of a Question.
type Preview struct {
	Text    string    `json:"preview"`
	Expires time.Time `json:"expires"`
}

// Preview makes one that holds for so many hours; 0 stands for a day.
func (t Targets) Preview(ctx context.Context, experimentKey, treatment string, hours int) (Preview, error) {
	in := map[string]any{"treatment": treatment, "hours": hours}
	return fetch[Preview](ctx, t.c, call{method: http.MethodPost, path: experimentPath(experimentKey) + "/previews", in: in})
}

// Account is what one experiment gives a unit, and why, in words.
type Account struct {
	Decision      Treatment        `json:"decision"`
	Name          string           `json:"name,omitempty"` // of the experiment
	TreatmentName string           `json:"treatment_name,omitempty"`
	State         experiment.State `json:"state"`
	Pending       bool             `json:"pending,omitempty"` // the next question draws the treatment
	Why           string           `json:"why"`
}

// ExplainAll is Explain for every experiment that has units of a type. It stores nothing.
func ExplainAll(ctx context.Context, c *Client, u Unit, attributes map[string]any) ([]Account, error) {
	q := url.Values{"type": {u.Type}, "id": {u.ID}}
	if len(attributes) > 0 {
		text, err := json.Marshal(attributes)
		if err != nil {
			return nil, fmt.Errorf("attributes: %w", err)
		}
		q.Set("attributes", string(text))
	}
	var out struct {
		Experiments []Account `json:"experiments"`
	}
	err := c.do(ctx, call{method: http.MethodGet, path: "/v1/explain?" + q.Encode()}, &out)
	return out.Experiments, err
}
