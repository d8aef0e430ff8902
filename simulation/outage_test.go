package simulation_test

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/xpd-platform/xpd/internal/poll"
	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/simulation"
	"github.com/xpd-platform/xpd/simulation/clustertest"
	"github.com/xpd-platform/xpd/simulation/localcluster"
)

// With both standbys lost, new units are refused without waiting, cached units are served, and the end of the outage
// needs no action.
func TestLongOutage_failsFast(t *testing.T) { //nolint:paralleltest // a cluster needs the CPUs
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	short := []string{"--timeout=3s"}
	c := clustertest.Start(t, localcluster.Options{Flags: map[pgcluster.NodeID][]string{"n1": short, "n2": short, "n3": short}}, "")
	api, err := c.Client()
	check(err)
	check(simulation.Install(ctx, api, simulation.Samples()))
	primary, err := c.Primary(ctx)
	check(err)
	var url string
	var standbys []pgcluster.NodeID
	for i, m := range c.Members() {
		if m.ID == primary {
			url = c.URLs()[i]
		} else {
			standbys = append(standbys, m.ID)
		}
	}
	request := func(user string) (response string) {
		r, err := http.NewRequestWithContext(ctx, http.MethodPost, url+"/v1/treatments", strings.NewReader(`{"unit":{"type":"user","id":"`+user+`"}}`))
		check(err)
		r.Header.Set("Content-Type", "application/json")
		resp, err := http.DefaultClient.Do(r)
		check(err)
		defer resp.Body.Close()
		body, err := io.ReadAll(resp.Body)
		check(err)
		return fmt.Sprintf("%d %s", resp.StatusCode, body)
	}
	await := func(user, want string) (response string) {
		t.Helper()
		err := poll.Until(ctx, 100*time.Millisecond, func(context.Context) (bool, error) {
			response = request(user)
			return strings.Contains(response, want), nil
		})
		if err != nil {
			t.Fatalf("the response for %s is %s, want %s", user, response, want)
		}
		return response
	}
	await("early", `"search_columns"`)
	before := await("cached", `"checkout_button"`)

	for _, id := range standbys {
		check(c.KillNode(ctx, id))
	}
	await("first", "blocked for longer than the request timeout")
	if got := request("second"); !strings.HasPrefix(got, "503") || !strings.Contains(got, "blocked for longer") {
		t.Errorf("the response for another new unit is %s, want an immediate 503", got)
	}
	if got := request("cached"); got != before {
		t.Errorf("the response for a cached unit is %s, want %s", got, before)
	}

	for _, id := range standbys {
		check(c.StartNode(id))
	}
	await("second", `"checkout_button"`)
}
