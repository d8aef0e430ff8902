package api_test

import (
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/open-feature/go-sdk-contrib/providers/ofrep"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/access"
	"github.com/xpd-platform/xpd/internal/testkit"
)

func (s testNode) signingKey() string {
	s.t.Helper()
	entries, err := access.ReadFile(s.tokens)
	testkit.NoError(s.t, err)
	key, err := access.SigningKey(secret, entries[0])
	testkit.NoError(s.t, err)
	return key
}

func (s testNode) signToken(user string, more ...client.Unit) string {
	s.t.Helper()
	token, err := client.SignUnit(s.signingKey(), time.Now().Add(time.Hour), client.Unit{Type: "user", ID: user}, more...)
	testkit.NoError(s.t, err)
	return token
}

// startExperiment starts an experiment that assigns green to all units of the given type.
func (s testNode) startExperiment(key, unitType string) {
	s.t.Helper()
	s.want(server, "/v1/layers", fmt.Sprintf(`{"key":%q,"unit_type":%q}`, key, unitType), 201, "")
	s.want(server, "/v1/experiments", fmt.Sprintf(`{"key":%[1]q,"layer":%[1]q,"slots":[{"from":0,"to":10000}],
		"treatments":[{"key":"green","control":true,"weight":1},{"key":"blue","weight":0}]}`, key), 201, "")
	_, err := s.Store.MoveExperiment(s.t.Context(), key, experiment.StateRunning, 0)
	testkit.NoError(s.t, err)
}

func TestSignedPage_isLimitedToItsUnits(t *testing.T) {
	t.Parallel()
	s := newTestNode(t)
	s.startExperiment("button", "user")
	s.startExperiment("prices", "company")
	ann, atAcme := s.signToken("ann"), s.signToken("ann", client.Unit{Type: "company", ID: "acme"})
	const (
		flags = "/ofrep/v1/evaluate/flags"
		both  = `{"unit":{"type":"user","id":"ann"},"units":[{"type":"company","id":"acme"}]}`
	)
	s.want(ann, "/v1/treatments", `{"unit":{"type":"user","id":"bob"}}`, 403, "is not covered by the browser's signed user token")
	s.want(ann, "/v1/treatments", `{"unit":{"type":"company","id":"ann"}}`, 403, "is not covered by the browser's signed user token")
	s.want(ann, "/v1/treatments", both, 403, "units[0]")
	s.want(ann, "/v1/exposures", `{"unit":{"type":"user","id":"bob"},"experiments":["button"]}`, 403, "is not covered by the browser's signed user token")
	s.want(ann, flags, `{"context":{"targetingKey":"bob"}}`, 403, "is not covered by the browser's signed user token")
	s.want(ann, flags+"/button", `{"context":{"targetingKey":"ann","user":"bob"}}`, 200, "DISABLED")
	s.want(ann, flags+"/prices", `{"context":{"targetingKey":"ann","company":"acme"}}`, 200, "the company is not covered by the browser's signed user token")
	s.want(atAcme, flags+"/button", `{"context":{"targetingKey":"acme"}}`, 200, "DISABLED")
	for _, path := range []string{"/v1/aliases", "/v1/treatments/batch", "/v1/import/events", "/v1/layers"} {
		s.want(ann, path, "{}", 403, "")
	}
	s.want(ann, "/v1/units/user/ann", "", 403, "")
	s.wantStored(`SELECT id FROM unit`, "")

	s.want(ann, flags, `{"context":{"targetingKey":"ann"}}`, 200, `"value":"green"`)
	s.want(atAcme, "/v1/treatments", both, 200, `"prices","treatment":"green"`)
	s.want(ann, "/v1/exposures", `{"unit":{"type":"user","id":"ann"},"experiments":["button"]}`, 200, "confirmed")
	s.want(ann, "/v1/events", events(event(1, "ann", view), event(2, "bob", view)), 200, `"field":"events[1].unit"`)
	s.wantStored(`SELECT id FROM unit ORDER BY id`, "(acme) (ann)")
	s.wantStored(`SELECT sender FROM event`, "(2)")

	sdk := ofrep.NewProvider(s.URL, ofrep.WithBearerToken(ann))
	for user, want := range map[string]string{"ann": "green", "bob": "default"} {
		if got := sdk.StringEvaluation(t.Context(), "button", "default", map[string]any{"targetingKey": user}); got.Value != want {
			t.Errorf("OpenFeature gives %s %+v, want %s", user, got, want)
		}
	}
}

func TestSignedPage_asDocumented(t *testing.T) {
	t.Parallel()
	page, err := os.ReadFile("../docs/operations/signed-user-tokens.md")
	testkit.NoError(t, err)
	line := regexp.MustCompile(`(?m)^    .*openssl dgst.*$`).Find(page)
	s := newTestNode(t)
	id := "zoë:1 %s&" + strings.Repeat("a", 60) + "@shop.example"
	sh := exec.CommandContext(t.Context(), "sh", "-ec", string(line))
	sh.Env = append(os.Environ(), "KEY="+s.signingKey(), "ID="+id)
	token, err := sh.Output()
	testkit.NoError(t, err)
	s.want(strings.TrimSpace(string(token)), "/v1/events", events(event(1, id, view)), 200, `"accepted":1`)
}

func TestSignedPage_largeEventsCountMore(t *testing.T) {
	t.Parallel()
	s := newTestNode(t)
	large := events(event(1, "eve", view+strings.Repeat(" ", 900<<10)))
	for _, status := range []int{200, 200, 429} {
		s.want(s.signToken("eve"), "/v1/events", large, status, "")
	}
}
