package httpapi_test

import (
	"encoding/json"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/client/clienttest"
)

// An application creates an alias when a visitor signs in. After that, a request for either ID applies to both.
func TestAliases(t *testing.T) {
	t.Parallel()
	a := newPGAPI(t)
	a.mustSend(t, 201, "POST", "/v1/layers", `{"key":"page","unit_type":"user"}`)
	a.mustSend(t, 201, "POST", "/v1/experiments", `{"key":"button","layer":"page","slots":[{"from":0,"to":10000}],
		"treatments":[{"key":"blue","control":true,"weight":1},{"key":"green","weight":1}]}`)
	a.mustSend(t, 200, "POST", "/v1/experiments/button/start", "")
	body := func(from, to string) string {
		return `{"from":{"type":"user","id":"` + from + `"},"to":{"type":"user","id":"` + to + `"}}`
	}
	getTreatment := func(id string) string {
		t.Helper()
		got := a.mustSend(t, 200, "POST", "/v1/treatments", `{"unit":{"type":"user","id":"`+id+`"},"experiments":["button"]}`)
		var out struct{ Treatments []struct{ Treatment string } }
		if err := json.Unmarshal([]byte(got.body), &out); err != nil {
			t.Fatal(err)
		}
		return out.Treatments[0].Treatment
	}
	seen := getTreatment("anon-1")
	for range 2 {
		if got := a.mustSend(t, 200, "POST", "/v1/aliases", body("anon-1", "ann")); strings.TrimSpace(got.body) != body("anon-1", "ann") {
			t.Errorf("the response is %s", got.body)
		}
	}
	if got := getTreatment("ann"); got != seen || seen == "" {
		t.Errorf("after sign-in, the user gets %q, but saw %q before", got, seen)
	}
	a.mustSend(t, 200, "POST", "/v1/exposures", `{"unit":{"type":"user","id":"ann"},"experiments":["button"]}`)
	a.mustSend(t, 200, "POST", "/v1/events", `{"events":[{"id":"7d444840-9dc0-11d1-b245-5ffdce74fad2","unit":{"type":"user","id":"ann"},"type":"view"}]}`)

	var h client.History
	if err := json.Unmarshal([]byte(a.mustSend(t, 200, "GET", "/v1/units/user/ann", "").body), &h); err != nil {
		t.Fatal(err)
	}
	visitor, ann := client.Unit{Type: "user", ID: "anon-1"}, client.Unit{Type: "user", ID: "ann"}
	if len(h.IDs) != 2 || h.IDs[0] != ann || h.IDs[1] != visitor {
		t.Errorf("ids = %+v, want ann's first, then the visitor's", h.IDs)
	}
	if len(h.Assignments) != 1 || h.Assignments[0].Unit != visitor || h.Assignments[0].ExposedAt == nil {
		t.Errorf("assignments = %+v, want the visitor's, which ann saw", h.Assignments)
	}
	if len(h.Events) != 1 || h.Events[0].Unit != ann {
		t.Errorf("events = %+v, want ann's", h.Events)
	}

	p := problemOf(t, a.mustSend(t, 409, "POST", "/v1/aliases", body("anon-1", "bob")))
	if p.Type != client.ProblemNotJoined || p.Field != "from" {
		t.Errorf("a second user on the device: %+v", p)
	}
	for field, refused := range map[string]string{
		"from.id": body("undefined", "ann"),
		"to.id":   body("anon-2", ""),
		"to.type": `{"from":{"type":"device","id":"d"},"to":{"type":"user","id":"ann"}}`,
	} {
		if p := problemOf(t, a.mustSend(t, 422, "POST", "/v1/aliases", refused)); p.Field != field {
			t.Errorf("%s: %+v, want field %s", refused, p, field)
		}
	}

	// The fake in package clienttest must behave in the same way.
	c := clienttest.New()
	c.Assign("button", "blue", nil)
	c.Assign("button", "green", nil, client.Unit{Type: "user", ID: "s2"}, client.Unit{Type: "user", ID: "s4"})
	if diff := cmp.Diff(signIn(t, a.client), signIn(t, c.Client(client.Options{}))); diff != "" {
		t.Errorf("xpd and clienttest differ (-xpd +clienttest):\n%s", diff)
	}
}

// signIn aliases two IDs that have different treatments, tries several invalid aliases, and returns a description of
// each result.
func signIn(t *testing.T, c *client.Client) (out []string) {
	t.Helper()
	id := func(i int) client.Unit { return client.Unit{Type: "user", ID: "s" + strconv.Itoa(i)} }
	getTreatment := func(u client.Unit) string {
		t.Helper()
		got, err := c.Treatment(t.Context(), u, "button")
		if err != nil || got.Treatment == "" {
			t.Fatalf("%s gets %+v, %v", u.ID, got, err)
		}
		return got.Treatment
	}
	visitor, other := id(1), id(2)
	seen := getTreatment(visitor)
	for i := 3; getTreatment(other) == seen; i++ {
		other = id(i)
	}
	createAlias := func(what string, from, to client.Unit) {
		err := c.Alias(t.Context(), from, to)
		p, _ := errors.AsType[*client.Problem](err)
		if err != nil && p == nil {
			t.Fatal(err)
		}
		if p != nil {
			what += ": " + p.Type + " " + p.Field + " " + p.Detail
		}
		out = append(out, what)
	}
	createAlias("signs in", visitor, other)
	createAlias("again", visitor, other)
	createAlias("as somebody else", visitor, client.Unit{Type: "user", ID: "eve"})
	createAlias("without an id", client.Unit{Type: "user", ID: "null"}, other)
	createAlias("as a device", client.Unit{Type: "device", ID: "d"}, other)
	createAlias("as nobody", visitor, client.Unit{Type: "user"})
	for _, u := range []client.Unit{other, visitor} {
		x, err := c.Expose(t.Context(), u, time.Time{}, "button")
		if err != nil {
			t.Fatal(err)
		}
		out = append(out, fmt.Sprintf("keeps what was seen: %t, %s", getTreatment(u) == seen, x[0].Result))
	}
	return out
}
