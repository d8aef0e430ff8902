package client

import (
	"encoding/json"
	"fmt"
	"html/template"

	"github.com/xpd-platform/xpd/experiment"
)

// Embed returns the HTML element that gives the treatments and values to the browser SDK, which then sends no request for
// them. The element is safe to insert into a page as it is. With the Answer of a failed request, the page uses its defaults.
//
// token is the result of [SignUnit], or empty if the cluster requires no token. u and otherIDs are the units of the Question.
func (a Answer) Embed(token string, u Unit, otherIDs ...Unit) (template.HTML, error) {
	options := struct {
		Unit       Unit                        `json:"unit"`
		Units      []Unit                      `json:"units,omitempty"`
		Token      string                      `json:"token"`
		Treatments []Treatment                 `json:"treatments"`
		Values     map[string]experiment.Value `json:"values,omitempty"`
	}{Unit: u, Units: otherIDs, Token: token, Treatments: []Treatment{}, Values: a.Values}
	for _, t := range a.Treatments {
		if t.Treatment != "" {
			t.Values, t.Detail, t.Version = nil, "", 0 // The page needs only the merged values.
			options.Treatments = append(options.Treatments, t)
		}
	}
	text, err := json.Marshal(options)
	if err != nil {
		return "", fmt.Errorf("client: embed the treatments: %w", err)
	}
	return template.HTML(`<script type="application/json" id="xpd">` + string(text) + `</script>`), nil //nolint:gosec // Marshal escapes <, > and &.
}
