package conformance

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/google/uuid"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/testkit"
)

// scenario is the context of one scenario: a new application that uses the SDK of one language.
type scenario struct {
	*fixture

	app      driver
	language string
	config   config
}

func runScenarios(t *testing.T, f *fixture, language string, c config) {
	t.Helper()
	scenarios := map[string]func(scenario, *testing.T){
		"purchase":           scenario.testPurchase,
		"exposure on demand": scenario.testExposureOnDemand,
		"feature flag":       scenario.testFlag,
		"JSON values":        scenario.testJSONValues,
		"numbers":            scenario.testNumbers,
		"native types":       scenario.testNativeTypes,
		"IDs":                scenario.testIDs,
		"targeting":          scenario.testTargeting,
		"repeated event ID":  scenario.testRepeatedEventID,
		"rejected event":     scenario.testRejectedEvent,
		"many events":        scenario.testManyEvents,
		"identity merging":   scenario.testIdentityMerging,
		"creation stamps":    scenario.testCreationStamps,
		"embedding":          scenario.testEmbedding,
		"signed user token":  scenario.testSignedUserToken,
	}
	if language != "go" { // Go applications check a value's type and record its exposure themselves.
		scenarios["fallback exposure"] = scenario.testFallbackIsNoExposure
		scenarios["queued merges"] = scenario.testQueuedMerges
	}
	for name, run := range scenarios {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			run(scenario{fixture: f, app: startDriver(t, language, c), language: language, config: c}, t)
		})
	}
}

// Closing the client sends the exposure and the purchase, with all fields.
func (s scenario) testPurchase(t *testing.T) {
	t.Helper()
	id := s.newUser()
	treatment := show(t, s.app, id)
	properties := map[string]experiment.Value{
		"city": experiment.StringValue("Köln"), "items": experiment.IntValue(3), "gift": experiment.BoolValue(true),
	}
	buy(t, s.app, id, purchase{OrderID: "A-17", Currency: "eur", Properties: properties})
	testkit.NoError(t, s.app.close())
	e := s.expectStored(t, id, treatment, 1)[0]
	if e.Type != "purchase" || e.OrderID != "A-17" || *e.ItemsTotal != 1999 || e.Currency != "EUR" || !maps.Equal(e.Properties, properties) {
		t.Errorf("the stored purchase is %+v", e)
	}
}

func (s scenario) testExposureOnDemand(t *testing.T) {
	t.Helper()
	unexposed, exposed := s.newUser(), s.newUser()
	s.app.execute(command{Op: "treatment", User: unexposed, Experiment: button})
	treatment := show(t, s.app, exposed)
	flush(t, s.app, 0)
	s.expectStored(t, exposed, treatment, 0)
	history, err := s.admin.UnitHistory(t.Context(), user(unexposed))
	testkit.NoError(t, err)
	if len(history.Assignments) != 1 || history.Assignments[0].ExposedAt != nil {
		t.Errorf("want an assignment without an exposure, got %+v", history)
	}
}

// An ID means the same user in every language, and a placeholder ID gets the defaults.
func (s scenario) testIDs(t *testing.T) {
	t.Helper()
	for _, id := range []any{s.lastID.Add(1) + 1<<40, s.newUser() + ` Zoë/東京🙂"\%20`, s.newUser() + strings.Repeat("é", 120)} {
		treatment := show(t, s.app, id)
		buy(t, s.app, fmt.Sprint(id), purchase{})
		flush(t, s.app, 0)
		s.expectStored(t, id, treatment, 1)
	}
	expectDefaults(t, s.app.execute(command{Op: "treatment", User: "undefined", Experiment: button, Expose: true}), "error")
}

func (s scenario) testTargeting(t *testing.T) {
	t.Helper()
	request := func(key, country string) result {
		attributes := map[string]any{"country": country, "age": 34, "tags": []string{"new"}}
		return s.app.execute(command{Op: "treatment", User: s.newUser(), Experiment: key, Attributes: attributes, Expose: true})
	}
	if r := request(targeted, "DE"); r.Reason != "assigned" {
		t.Errorf("an eligible user got %+v", r)
	}
	expectDefaults(t, request(targeted, "FR"), "not_eligible")
	expectDefaults(t, request("typo", "DE"), "unknown_experiment")
	flush(t, s.app, 0) // An exposure to a default would be reported as lost.
}

func (s scenario) testRepeatedEventID(t *testing.T) {
	t.Helper()
	id, repeated := s.newUser(), purchase{EventID: uuid.NewString()}
	treatment := show(t, s.app, id)
	for _, p := range []purchase{repeated, repeated, {}} {
		buy(t, s.app, id, p)
		flush(t, s.app, 0)
	}
	s.expectStored(t, id, treatment, 2)
}

// An invalid event is counted as lost, and does not affect the events around it.
func (s scenario) testRejectedEvent(t *testing.T) {
	t.Helper()
	id := s.newUser()
	treatment := show(t, s.app, id)
	buy(t, s.app, id, purchase{})
	s.app.execute(command{Op: "purchase", User: id, Purchase: purchase{ItemsTotal: 1, Currency: "QQQ"}})
	buy(t, s.app, id, purchase{})
	flush(t, s.app, 1)
	s.expectStored(t, id, treatment, 2)
}

// The events exceed the limits of one request, in number and in size.
func (s scenario) testManyEvents(t *testing.T) {
	t.Helper()
	const users, purchases = 22, 50
	properties := map[string]experiment.Value{}
	for i := range 5 {
		properties[fmt.Sprint("note", i)] = experiment.StringValue(strings.Repeat("x", 250))
	}
	treatments := map[string]string{}
	for range users {
		id := s.newUser()
		treatments[id] = show(t, s.app, id)
	}
	for id := range treatments {
		for range purchases {
			buy(t, s.app, id, purchase{Properties: properties})
		}
	}
	flush(t, s.app, 0)
	for id, treatment := range treatments {
		s.expectStored(t, id, treatment, purchases)
	}
}

// An account takes over the treatment of its anonymous ID, and a second account on the same device stays separate.
func (s scenario) testIdentityMerging(t *testing.T) {
	t.Helper()
	for range 8 { // An account that is not merged has the same treatment by chance in half of the cases.
		anonymous, account := s.newUser(), s.newUser()
		treatment := show(t, s.app, anonymous)
		if r := s.app.execute(command{Op: "alias", User: anonymous, Account: account}); !r.OK {
			t.Fatalf("the merge failed: %+v", r)
		}
		testkit.AwaitSuccess(t, "the check to pass", func(context.Context) error { // Other nodes learn of the merge within half a second.
			if r := s.app.execute(command{Op: "treatment", User: account, Experiment: button}); r.Treatment != treatment {
				return fmt.Errorf("the anonymous ID has %q, but the account got %+v", treatment, r)
			}
			return nil
		})
		if r := s.app.execute(command{Op: "alias", User: anonymous, Account: s.newUser()}); r.OK || r.Error != "" {
			t.Errorf("the merge with a second account returned %+v, want a refusal without an error", r)
		}
	}
	flush(t, s.app, 0)
}

// Queued merges take effect in the order of their calls, so a shared device belongs to its first user. The second merge is no loss.
func (s scenario) testQueuedMerges(t *testing.T) {
	t.Helper()
	const devices = 3
	treatments := map[string]string{} // by the first account of each device
	for range devices {
		device, first := s.newUser(), s.newUser()
		treatments[first] = show(t, s.app, device)
		for _, account := range []string{first, s.newUser()} {
			if r := s.app.execute(command{Op: "queue_alias", User: device, Account: account}); !r.OK {
				t.Errorf("the merge was not queued: %+v", r)
			}
		}
	}
	isEdge := len(s.config.Addresses) == 1 // An edge that spools a merge counts the conflict itself.
	if r := s.app.execute(command{Op: "flush"}); !r.OK || r.Lost != 0 || !isEdge && r.Conflicts != devices {
		t.Errorf("flush returned %+v, want %d conflicts and no loss", r, devices)
	}
	for account, treatment := range treatments {
		s.expectStored(t, account, treatment, 0)
	}
}

// A signed user token works for its user only.
func (s scenario) testSignedUserToken(t *testing.T) {
	t.Helper()
	id := s.newUser() + "-Zoë"
	c := s.config
	c.Token = s.app.execute(command{Op: "sign", User: id, SigningKey: s.token.SigningKey}).Token
	browser := startDriver(t, s.language, c)
	treatment := show(t, browser, id)
	flush(t, browser, 0)
	s.expectStored(t, id, treatment, 0)
	r := browser.execute(command{Op: "treatment", User: s.newUser(), Experiment: button})
	if expectDefaults(t, r, "error"); !strings.Contains(r.Error, "403") {
		t.Errorf("the error for another user is %q, want status 403", r.Error)
	}
}

// Events keep the order in which the application recorded them, even within one millisecond.
func (s scenario) testCreationStamps(t *testing.T) {
	t.Helper()
	const purchases = 20
	id := s.newUser()
	treatment := show(t, s.app, id)
	for i := range purchases {
		buy(t, s.app, id, purchase{OrderID: fmt.Sprintf("A-%02d", i)})
	}
	flush(t, s.app, 0)
	events := s.expectStored(t, id, treatment, purchases)
	slices.SortFunc(events, func(a, b client.Event) int { return strings.Compare(a.OrderID, b.OrderID) })
	for i, e := range events[1:] {
		if !e.CreatedAt.After(events[i].CreatedAt) {
			t.Errorf("%s has the stamp %s, and the earlier %s has %s", e.OrderID, e.CreatedAt, events[i].OrderID, events[i].CreatedAt)
		}
	}
}

// The element for the browser SDK has the shape of the HTTP API's response, and no markup inside.
func (s scenario) testEmbedding(t *testing.T) {
	t.Helper()
	id := s.newUser() + "</script><!--&"
	treatment := show(t, s.app, id)
	r := s.app.execute(command{Op: "embed", User: id, Experiment: button, Token: "signed"})
	match := regexp.MustCompile(`^<script type="application/json" id="xpd">([^<>&]+)</script>$`).FindStringSubmatch(r.HTML)
	if match == nil {
		t.Fatalf("got %+v, want one element", r)
	}
	var got struct {
		Unit       client.Unit                 `json:"unit"`
		Token      string                      `json:"token"`
		Treatments []client.Treatment          `json:"treatments"`
		Values     map[string]experiment.Value `json:"values"`
	}
	testkit.NoError(t, json.Unmarshal([]byte(match[1]), &got))
	answer := client.Answer{Treatments: got.Treatments, Values: got.Values}
	embedded := answer.Treatment(button)
	isAssigned := embedded.Treatment == treatment && embedded.Reason == experiment.ReasonAssigned && embedded.Run == 1
	if got.Unit != user(id) || got.Token != "signed" || !isAssigned || answer.StringOr("color", "") != treatment {
		t.Errorf("the element is %s, want the treatment %s", r.HTML, treatment)
	}
}

// show gets and exposes the user's treatment in the experiment button, and returns the treatment's key.
func show(t *testing.T, d driver, id any) string {
	t.Helper()
	r := d.execute(command{Op: "treatment", User: id, Experiment: button, Expose: true})
	if r.Error != "" || r.Reason != "assigned" || r.Color != r.Treatment || r.Columns != 4 {
		t.Errorf("%v got %+v, want a treatment with its parameters", id, r)
	}
	return r.Treatment
}

func buy(t *testing.T, d driver, id any, p purchase) {
	t.Helper()
	p.ItemsTotal, p.Currency = 1999, cmp.Or(p.Currency, "EUR")
	if r := d.execute(command{Op: "purchase", User: id, Purchase: p}); !r.OK {
		t.Errorf("the purchase of %v was not queued: %+v", id, r)
	}
}

func flush(t *testing.T, d driver, wantLost int) {
	t.Helper()
	if r := d.execute(command{Op: "flush"}); !r.OK || r.Lost != wantLost {
		t.Errorf("flush returned %+v, want success with %d lost", r, wantLost)
	}
}

func expectDefaults(t *testing.T, r result, reason string) {
	t.Helper()
	if r.Reason != reason || r.Treatment != "" || r.Color != "default" || r.Columns != -1 || (r.Error != "") != (reason == "error") {
		t.Errorf("got %+v, want the defaults with the reason %q", r, reason)
	}
}
