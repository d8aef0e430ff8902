package client

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"

	"github.com/xpd-platform/xpd/experiment/wire"
)

// Apart lists testers or excluded units, with the newest first.
type Apart = wire.UnitsApart

// ApartUnit is a tester or an excluded unit.
type ApartUnit = wire.UnitApart

// Testers returns the units whose treatment is forced in an experiment.
func (t Targets) Testers(ctx context.Context, experimentKey string) (Apart, error) {
	return fetch[Apart](ctx, t.c, call{method: http.MethodGet, path: experimentPath(experimentKey) + "/testers"})
}

// Exclusions returns the units that are excluded from all reports.
func (t Targets) Exclusions(ctx context.Context) (Apart, error) {
	return fetch[Apart](ctx, t.c, call{method: http.MethodGet, path: "/v1/exclusions"})
}

// Preview forces a treatment for every Question that has Text among its Previews.
type Preview = wire.Preview

// Preview creates a preview of a treatment that is valid for the given number of hours. Zero means 24 hours.
func (t Targets) Preview(ctx context.Context, experimentKey, treatment string, hours int) (Preview, error) {
	in := wire.PreviewRequest{Treatment: treatment, Hours: hours}
	return fetch[Preview](ctx, t.c, call{method: http.MethodPost, path: experimentPath(experimentKey) + "/previews", in: in})
}

// Account explains the decision of one experiment about a unit.
type Account = wire.Account

// ExplainAll explains the treatments of a unit in all experiments for the unit's type. It stores nothing.
func (c *Client) ExplainAll(ctx context.Context, u Unit, attributes map[string]any) ([]Account, error) {
	q := url.Values{"type": {u.Type}, "id": {u.ID}}
	if len(attributes) > 0 {
		text, err := json.Marshal(attributes)
		if err != nil {
			return nil, fmt.Errorf("attributes: %w", err)
		}
		q.Set("attributes", string(text))
	}
	var out wire.Accounts
	err := c.do(ctx, call{method: http.MethodGet, path: "/v1/explain?" + q.Encode()}, &out)
	return out.Experiments, err
}
