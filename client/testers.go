package client

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"

	"github.com/xpd-platform/xpd/experiment/wire"
)

// Apart lists units that reports ignore: either testers or excluded units. The newest entry is first.
type Apart = wire.UnitsApart

// ApartUnit is one entry of Apart: a tester or an excluded unit.
type ApartUnit = wire.UnitApart

// Testers returns the units whose treatment is forced in an experiment.
func (t Targets) Testers(ctx context.Context, experimentKey string) (Apart, error) {
	return fetch[Apart](ctx, t.c, call{method: http.MethodGet, path: experimentPath(experimentKey) + "/testers"})
}

// Exclusions returns the units that are excluded from all reports.
func (t Targets) Exclusions(ctx context.Context) (Apart, error) {
	return fetch[Apart](ctx, t.c, call{method: http.MethodGet, path: "/v1/exclusions"})
}

// Preview is a time-limited token that forces a treatment. To use a preview, add its Text to the Previews of a Question.
type Preview = wire.Preview

// Preview creates a preview of a treatment that is valid for the given number of hours. Zero means 24 hours.
func (t Targets) Preview(ctx context.Context, experimentKey, treatment string, hours int) (Preview, error) {
	in := wire.PreviewRequest{Treatment: treatment, Hours: hours}
	return fetch[Preview](ctx, t.c, call{method: http.MethodPost, path: experimentPath(experimentKey) + "/previews", in: in})
}

// Account is the explanation of one experiment's decision about a unit. ExplainAll returns an Account for each experiment.
type Account = wire.Account

// ExplainAll explains the treatments of a unit in all experiments for the unit's type. It stores nothing.
func (c *Client) ExplainAll(ctx context.Context, u Unit, attributes map[string]any) ([]Account, error) {
	q := url.Values{"type": {u.Type}, "id": {u.ID}}
	if len(attributes) > 0 {
		text, err := json.Marshal(attributes)
		if err != nil {
			return nil, fmt.Errorf("encode attributes: %w", err)
		}
		q.Set("attributes", string(text))
	}
	var out wire.Accounts
	err := c.do(ctx, call{method: http.MethodGet, path: "/v1/explain?" + q.Encode()}, &out)
	return out.Experiments, err
}
