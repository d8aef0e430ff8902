package modelstore_test

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/pgtest"
	"github.com/xpd-platform/xpd/internal/testkit"
	"github.com/xpd-platform/xpd/migrations"
)

func TestNewBehaviour(t *testing.T) {
	t.Parallel()
	n := startGroceryNode(t)
	const ann = "ann/ü 100%"
	checkEqual(t, "for an unknown unit", n.fetchItems(ann, 2), []string{"milk", "pot"})
	n.recordInteractions(ann, client.EventViewed, "nail")
	checkEqual(t, "from the cache", n.fetchItems(ann, 1), []string{"milk"})
	n.ahead.Add(int64(6 * time.Second))
	testkit.Await(t, "background refresh of the cache", func() bool { return n.fetchItems(ann, 1)[0] == "hammer" })

	n.recordInteractions(ann, client.EventBought, "hammer", "nail", "milk", "tea")
	n.ahead.Add(int64(50 * time.Second))
	answer := n.fetchRecommendations(ann, together, 10)
	checkEqual(t, "the first response after 50 s", answer.Items, []client.Recommended{{Item: "pot", Because: []string{"tea"}}})

	n.record(answer.Shown()...)
	checkEqual(t, "events for the shown items", n.queryCount(`SELECT count(*) FROM event WHERE type = 'recommended'
		AND properties = '{"item": "pot", "model": "bought_together", "version": 1, "position": 1}'`), 1)

	back := client.ItemEvent(user(ann), client.EventBought, "tea")
	back.Value = new(-1.0)
	n.record(back)
	n.ahead.Add(int64(50 * time.Second))
	checkEqual(t, "after a return", n.fetchRecommendations(ann, together, 10).Items, []client.Recommended{{Item: "pot", Popular: true}})

	n.down.Store(true)
	n.ahead.Add(int64(50 * time.Second))
	if answer := n.fetchRecommendations(ann, together, 10); !answer.Stale || len(answer.Items) != 1 {
		t.Errorf("without the database: %+v, want the cached result, marked as stale", answer)
	}
}

func (n *node) sendRequest(method, path, token, body string) (status int, text string, header http.Header) {
	n.t.Helper()
	req, err := http.NewRequest(method, n.url+path, strings.NewReader(body))
	testkit.NoError(n.t, err)
	req.Header = http.Header{"Authorization": {"Bearer " + token}, "Content-Type": {"application/json"}, "Origin": {n.origin}}
	resp, err := http.DefaultClient.Do(req)
	testkit.NoError(n.t, err)
	defer resp.Body.Close()
	all, err := io.ReadAll(resp.Body)
	testkit.NoError(n.t, err)
	return resp.StatusCode, string(all), resp.Header
}

func (n *node) mustSendRequest(method, path, body string) {
	n.t.Helper()
	if status, text, _ := n.sendRequest(method, path, shopToken, body); status/100 != 2 {
		n.t.Fatalf("%s %s: %d %s", method, path, status, text)
	}
}

func TestMergedIdentities(t *testing.T) {
	t.Parallel()
	n := startGroceryNode(t)
	n.recordInteractions("cookie", client.EventBought, "nail", "saw")
	n.recordInteractions("ann", client.EventBought, "milk", "glue")
	n.mustSendRequest(http.MethodPost, "/v1/aliases", `{"from": {"type": "user", "id": "cookie"}, "to": {"type": "user", "id": "ann"}}`)
	for _, id := range []string{"ann", "cookie"} {
		checkEqual(t, "for "+id, n.fetchItems(id, 2), []string{"hammer", "pot"})
	}

	n.recordInteractions("phone", client.EventBought, "secret")
	n.recordInteractions("staff", client.EventBought, "sample")
	n.mustSendRequest(http.MethodPost, "/v1/aliases", `{"from": {"type": "user", "id": "phone"}, "to": {"type": "user", "id": "staff"}}`)
	n.mustSendRequest(http.MethodPut, "/v1/units/user/phone/exclusion", `{"reason": "staff"}`)
	m := n.trainModel(together)
	checkEqual(t, "units and items, without staff", [2]int{m.Serving.People, m.Serving.Items}, [2]int{19, 7})
	n.recordInteractions("bob", client.EventViewed, "saw")
	if got := n.fetchItems("bob", 3); !slices.Contains(got, "glue") {
		t.Errorf("items related to the saw = %q, want the item that the saw's buyer bought under another ID", got)
	}

	other := startNode(t, n.Pool, false)
	testkit.Await(t, "personalized response", func() bool { return other.fetchItems("cookie", 1)[0] == "hammer" })
	n.mustSendRequest(http.MethodDelete, "/v1/units/user/ann", "")
	for _, id := range []string{"ann", "cookie"} {
		checkEqual(t, "for the erased "+id, n.fetchItems(id, 1), []string{"milk"})
	}
	testkit.Await(t, "erasure on the other node", func() bool { return other.fetchItems("cookie", 1)[0] == "milk" })
}

func TestRealWorldItemIDs(t *testing.T) {
	t.Parallel()
	n := startNode(t, pgtest.NewMigrated(t, migrations.Apply), true)
	const odd = `Größe 42/ä&b=c+d;"x" 5%`
	for i, item := range []experiment.Value{
		experiment.IntValue(4711), experiment.FloatValue(4711), experiment.StringValue("4711"), experiment.BoolValue(true), experiment.StringValue("null"),
	} {
		e := client.ItemEvent(user(fmt.Sprint(i)), client.EventBought, "")
		e.Properties[client.ItemProperty] = item
		n.record(e)
	}
	n.recordInteractions("0", client.EventBought, odd)
	n.recordInteractions("9", client.EventBought, "04711", "9007199254740993")
	n.trainModel(together)
	checkEqual(t, "all", n.fetchItems("new", 10), []string{"4711", "04711", "9007199254740993", odd})
	checkEqual(t, "for the unit that bought 4711.0", n.fetchItems("1", 1), []string{odd})
	answer, err := n.Client.Models().Recommend(t.Context(), client.RecommendQuery{Unit: user("new"), Model: together, Items: []string{odd}, Exclude: []string{"04711"}, Limit: 2})
	testkit.NoError(t, err)
	checkEqual(t, "related to the unusual ID", answer.Items, []client.Recommended{{Item: "4711", Because: []string{odd}}, {Item: "9007199254740993", Popular: true}})

	other := startNode(t, n.Pool, false)
	checkEqual(t, "on a new node", other.fetchItems("new", 1), []string{"4711"})
	n.mustSendRequest(http.MethodPut, "/v1/item-rules/sold_out", `{"items": [4711, 9007199254740993], "prefixes": ["Größe"]}`)
	checkEqual(t, "with a rule", n.fetchItems("new", 10), []string{"04711"})
	testkit.Await(t, "rule on the other node", func() bool { return len(other.fetchItems("new", 10)) == 1 })
	n.trainModel(together)
	checkEqual(t, "with the next model version", n.fetchItems("new", 10), []string{"04711"})
	testkit.NoError(t, n.models.RemoveRule(t.Context(), "sold_out"))
	checkEqual(t, "after removing the rule", len(n.fetchItems("new", 10)), 4)
}

// Numeric item IDs that exceed 64 bits stay distinct, and are not rounded to the same value.
func TestLongNumbers(t *testing.T) {
	t.Parallel()
	n := startGroceryNode(t)
	const one, other = "98765432109876543210", "98765432109876543211"
	for _, item := range []string{one, other} {
		n.mustSendRequest(http.MethodPost, "/v1/events",
			`{"events": [{"id": "7d444840-9dc0-11d1-b245-`+item[8:]+`", "unit": {"type": "user", "id": "ann"}, "type": "bought", "properties": {"item": `+item+`}}]}`)
	}
	n.trainModel(together)
	n.mustSendRequest(http.MethodPut, "/v1/item-rules/few", `{"only": true, "items": [`+one+`, `+other+`]}`)
	checkEqual(t, "items", n.fetchItems("new", 10), []string{one, other})
}

// A purchased item stays excluded even after thousands of later events. Training excludes the unit that sent those events as a bot.
func TestBot(t *testing.T) {
	t.Parallel()
	n := startGroceryNode(t)
	n.recordInteractions("bot", client.EventBought, "milk")
	_, err := n.Pool.Exec(t.Context(), `INSERT INTO event (id, unit_key, occurred_at, received_at, type, properties)
		SELECT gen_random_uuid(), $1, now() + '1 minute', now(), 'viewed', jsonb_build_object('item', i) FROM generate_series(1, 5000) i`,
		[16]byte(experiment.Unit(user("bot")).Key()))
	testkit.NoError(t, err)
	checkEqual(t, "for the bot", n.fetchItems("bot", 1), []string{"pot"})
	if v := n.trainModel(client.ModelALS).Serving; v.Items != 5 || len(v.Remarks) != 1 {
		t.Errorf("%+v, want five items and one warning", v)
	}
}

// The histories of concurrent requests are read in batches, and each unit still gets its own recommendations.
func TestConcurrentRequests(t *testing.T) {
	t.Parallel()
	n := startGroceryNode(t)
	pairs := [][2]string{{"nail", "hammer"}, {"hammer", "nail"}, {"tea", "pot"}, {"pot", "tea"}}
	var events []client.Event
	for i := range 100 {
		events = append(events, client.ItemEvent(user(fmt.Sprint(i)), client.EventViewed, pairs[i%4][0]))
	}
	n.record(events...)
	var asking sync.WaitGroup
	for i, e := range events {
		asking.Go(func() {
			answer, err := n.Client.Models().Recommend(t.Context(), client.RecommendQuery{Unit: e.Unit, Model: together, Limit: 1})
			if err != nil || answer.Items[0].Item != pairs[i%4][1] {
				t.Errorf("for a unit that viewed %s: %+v, %v", pairs[i%4][0], answer, err)
			}
		})
	}
	asking.Wait()
}

func TestRequests(t *testing.T) {
	t.Parallel()
	n := startGroceryNode(t)
	n.recordInteractions("ann", client.EventBought, "nail")
	signed, err := client.SignUnit(n.signing, time.Now().Add(time.Hour), user("ann"))
	testkit.NoError(t, err)
	const ann = "/v1/units/user/ann/recommendations?model=bought_together"
	for _, tt := range []struct {
		token, path string
		status      int
		has         string
	}{
		{shopToken, ann + "&limit=1&item=", 200, `"items":[{"item":"hammer","because":["nail"]}]`},
		{signed, ann + "&limit=1", 200, `"items":[{"item":"hammer"}]`},
		{signed, strings.Replace(ann, "ann", "bob", 1), 403, "signed user token"},
		{pageToken, ann, 403, "signed user token"},
		{shopToken, "/v1/units/user/ann/recommendations", 404, `model \"most_popular\" does not exist; the models are: bought_together`},
		{shopToken, ann + "&limit=101", 422, "1 to 100"},
		{shopToken, ann + "&exclude=5%", 422, "%25"},
		{shopToken, ann + "&count=5", 400, "this route accepts only model, limit, item, exclude"},
		{shopToken, ann + strings.Repeat("&item=a", 51), 422, "at most 50"},
	} {
		status, text, header := n.sendRequest(http.MethodGet, tt.path, tt.token, "")
		if status != tt.status || !strings.Contains(text, tt.has) || header.Get("Access-Control-Allow-Origin") != n.origin {
			t.Errorf("%s: %d %s %v, want %d %s with a CORS header", tt.path, status, text, header, tt.status, tt.has)
		}
	}
	if _, _, header := n.sendRequest(http.MethodGet, "/v1/units/user/recommendations", shopToken, ""); header.Get("Access-Control-Allow-Origin") != "" {
		t.Error("browsers can read the history of the unit whose ID is recommendations")
	}
}

func TestUnused_runsNoQueries(t *testing.T) {
	t.Parallel()
	pool := pgtest.NewMigrated(t, migrations.Apply)
	n, other := startNode(t, pool, true), startNode(t, pool, false)
	testkit.Await(t, "first database call", func() bool { return n.calls.Load() > 0 })
	ticks := n.looks.Load()
	testkit.Await(t, "ticks", func() bool { return n.looks.Load() > ticks+10 })
	checkEqual(t, "database calls", n.calls.Load(), 1)

	_, err := other.models.Apply(t.Context(), client.ModelALS, client.ModelSettings{})
	testkit.NoError(t, err)
	testkit.Await(t, "training of a model that another node created", func() bool { return n.read.Load() > 0 })
}

func TestTooManyModels(t *testing.T) {
	t.Parallel()
	n := startNode(t, pgtest.NewMigrated(t, migrations.Apply), false)
	_, err := n.Pool.Exec(t.Context(), `INSERT INTO model SELECT 'm' || i, '{}' FROM generate_series(1, 20) i`)
	testkit.NoError(t, err)
	_, err = n.models.Apply(t.Context(), client.ModelALS, client.ModelSettings{})
	if p, ok := errors.AsType[*client.Problem](err); !ok || !strings.Contains(p.Detail, "the maximum of 20 models") {
		t.Errorf("creating model 21 = %v, want an error that names the limit", err)
	}
}
