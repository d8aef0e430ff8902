package conformance

import (
	"context"
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/testkit"
	"github.com/xpd-platform/xpd/simulation"
)

// putFlag creates a flag from the JSON members of its definition, and returns the flag's key.
func (s scenario) putFlag(t *testing.T, members string) string {
	t.Helper()
	d := experiment.FlagDefinition{Key: "flag." + s.newUser()}
	testkit.NoError(t, json.Unmarshal([]byte("{"+members+"}"), &d))
	_, err := s.admin.Flags().Put(t.Context(), d, 0)
	testkit.NoError(t, err)
	return d.Key
}

// awaitValue waits until the application reads the value want. fallback and want are JSON.
func (s scenario) awaitValue(t *testing.T, c command, fallback, want string) {
	t.Helper()
	c.Op, c.Fallback = "value", fallback
	testkit.AwaitSuccess(t, "the check to pass", func(context.Context) error {
		r := s.app.execute(c)
		var got, wanted experiment.Value
		if got.UnmarshalJSON([]byte(r.Value)) != nil || wanted.UnmarshalJSON([]byte(want)) != nil || got != wanted {
			return fmt.Errorf("with the fallback %s, got %+v, want %s", fallback, r, want)
		}
		return nil
	})
}

// A JSON value arrives whole and with every digit, and needs a fallback of the same shape.
func (s scenario) testJSONValues(t *testing.T) {
	t.Helper()
	const object = `{"id": 1234567890123456789, "ids": [-123456789012345678901234567890, "1234567890123456789"], "rate": 0.15,
		"text": "<b>\"Zoë\" 🙂\n", "none": null, "empty": {}, "__proto__": {"on": true}}`
	c := command{User: s.newUser(), Flag: s.putFlag(t, `"default": `+object+`, "rules": [{"when": "country == 'DE'", "value": []}]`)}
	s.awaitValue(t, c, `{}`, object)
	s.awaitValue(t, c, `["fallback"]`, `["fallback"]`)
	s.awaitValue(t, c, `"fallback"`, `"fallback"`)
	c.Attributes = map[string]any{"country": "DE"}
	s.awaitValue(t, c, `["fallback"]`, `[]`)
	s.awaitValue(t, c, `{"fallback": true}`, `{"fallback": true}`)
}

func (s scenario) testNumbers(t *testing.T) {
	t.Helper()
	s.awaitValue(t, command{User: s.newUser(), Flag: s.putFlag(t, `"default": 0.15`)}, `0`, `0.15`)
	s.awaitValue(t, command{User: s.newUser(), Flag: s.putFlag(t, `"default": 1234567890123456789`)}, `9007199254740993`, `1234567890123456789`)
}

// Each driver sends attributes and properties in its language's types for large integers, sets and decimals.
func (s scenario) testNativeTypes(t *testing.T) {
	t.Helper()
	const when = `account in [1234567890123456789] && account != 1234567890123456788 && 'new' in tags && price == 19.99`
	c := command{User: s.newUser(), Flag: s.putFlag(t, `"default": false, "rules": [{"when": "`+when+`", "value": true}]`), NativeTypes: true}
	s.awaitValue(t, c, `false`, `true`)

	id := s.newUser()
	treatment := show(t, s.app, id)
	s.app.execute(command{Op: "purchase", User: id, Purchase: purchase{ItemsTotal: 1999, Currency: "EUR"}, NativeTypes: true})
	flush(t, s.app, 0)
	got := s.expectStored(t, id, treatment, 1)[0].Properties
	if got["account"] != experiment.IntValue(1234567890123456789) || got["price"] != experiment.FloatValue(19.99) {
		t.Errorf("the stored properties are %v", got)
	}
}

// A user who gets the fallback has not seen the treatment.
func (s scenario) testFallbackIsNoExposure(t *testing.T) {
	t.Helper()
	flag := s.putFlag(t, `"default": ["default"]`)
	key := strings.TrimPrefix(flag, "flag.")
	d := define(key, "")
	value, err := experiment.JSONValue([]string{"tested"})
	testkit.NoError(t, err)
	for i := range d.Treatments {
		d.Treatments[i].Values = map[string]experiment.Value{flag: value}
	}
	testkit.NoError(t, simulation.Install(t.Context(), s.admin, []client.Definition{d}))
	exposed, unexposed := s.newUser(), s.newUser()
	s.awaitValue(t, command{User: exposed, Flag: flag}, `[]`, `["tested"]`)
	s.awaitValue(t, command{User: unexposed, Flag: flag}, `false`, `false`)
	s.awaitValue(t, command{User: s.newUser(), Flag: flag}, `[]`, `["tested"]`)
	last := s.newUser()
	treatment := show(t, s.app, last)
	flush(t, s.app, 0)
	s.expectStored(t, last, treatment, 0) // An edge has now delivered the earlier exposures too.
	for id, want := range map[string]bool{exposed: true, unexposed: false} {
		testkit.AwaitSuccess(t, "the check to pass", func(ctx context.Context) error {
			history, err := s.admin.UnitHistory(ctx, user(id))
			if err == nil && (len(history.Assignments) != 1 || (history.Assignments[0].ExposedAt != nil) != want) {
				err = fmt.Errorf("want one assignment with exposed = %t, got %+v", want, history)
			}
			return err
		})
	}
}
