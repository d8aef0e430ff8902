package api_test

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

const (
	typedJSON     = `{"title": "Zoë", "ids": [12345678901234567890123, 1e2, 0.10000000000000000001], "none": null}`
	canonicalJSON = `{"ids":[12345678901234567890123,100,0.10000000000000000001],"none":null,"title":"Zoë"}`
)

func TestJSONValues_areStoredExactly(t *testing.T) {
	t.Parallel()
	o := newTeamNode(t)
	o.want(200, "ann", "PUT /v1/flags/menu", `{"default":`+typedJSON+`}`, `"type":"json"`)
	o.want(200, "ann", "GET /v1/flags/menu", "", canonicalJSON)
	o.want(200, "ann", "PUT /v1/flags/menu", `{"default":`+canonicalJSON+`}`, `"version":1`)
	o.want(200, "ann", "PUT /v1/flags/menu", `{"default":[]}`, `"version":2`)
	o.want(422, "ann", "PUT /v1/flags/menu", `{"default":[],"rules":[{"value":"[]"}]}`, `"field":"rules[0].value"`, "an object or an array")
	o.want(422, "ann", "PUT /v1/flags/menu", `{"default":{"a":1,"a":2}}`, `"field":"default"`, "twice")
	o.want(422, "ann", "PUT /v1/flags/menu", `{"default":["`+strings.Repeat("x", 16384)+`"]}`, `"field":"default"`, "at most 16384 bytes")

	o.want(201, "ann", "POST /v1/layers", `{"key":"menus","unit_type":"user"}`)
	definition := strings.Replace(definitionOf("menus", "", ""), `"price":1`, `"menu":`+typedJSON, 1)
	o.want(201, "ann", "POST /v1/experiments", definition)
	o.want(200, "ann", "GET /v1/experiments/menus", "", canonicalJSON)
	filter := `"metrics":[{"key":"views","kind":"count","event":"view","where":{"tags":["new"]}}],`
	o.want(422, "ann", "POST /v1/experiments", definitionOf("menus", "", filter), `"field":"metrics[0].where.tags"`)
}

// A node of the previous release could not load any definitions if one had a JSON value.
func TestJSONValues_waitForAllNodes(t *testing.T) {
	t.Parallel()
	o := newTeamNode(t)
	connectOlderNode(t, o.pool.Config().ConnConfig, "form 9, leases, audiences")
	const refusal = "does not support JSON values"
	withJSON := func(key string) string {
		return strings.Replace(definitionOf(key, "", ""), `"price":1`, `"price":[1]`, 1)
	}
	o.want(200, "ann", "PUT /v1/flags/plain", `{"default":true}`)
	o.want(422, "ann", "PUT /v1/flags/menu", `{"default":{}}`, refusal)
	o.want(422, "ann", "PUT /v1/domains/everyone", `{"values":{"theme":{}}}`, refusal)
	o.createDraft("ann", "draft", "", "", "")
	o.want(422, "ann", "PUT /v1/experiments/draft 1", withJSON("draft"), refusal)
	o.want(201, "ann", "POST /v1/layers", `{"key":"fresh","unit_type":"user"}`)
	o.want(422, "ann", "POST /v1/experiments", withJSON("fresh"), refusal)
}

// Older Go clients and edges reject a whole response that contains an object as a value.
func TestJSONValues_areStringsForOlderClients(t *testing.T) {
	t.Parallel()
	o := newTeamNode(t)
	o.want(200, "ann", "PUT /v1/flags/menu", `{"default":`+typedJSON+`,"rules":[{"when":"vip","value":`+typedJSON+`}]}`)
	o.want(200, "ann", "PUT /v1/domains/everyone", `{"values":{"theme":`+typedJSON+`}}`)
	o.want(201, "ann", "POST /v1/layers", `{"key":"menus","unit_type":"user"}`)
	o.want(201, "ann", "POST /v1/experiments", `{"key":"menus","layer":"menus","slots":[{"from":0,"to":10000}],"treatments":[
		{"key":"old","control":true,"weight":1,"values":{"items":`+typedJSON+`}},{"key":"new","weight":1,"values":{"items":`+typedJSON+`}}]}`)
	o.want(200, "ann", "POST /v1/experiments/menus/start", "")
	quoted, _ := json.Marshal(canonicalJSON)
	const question = `{"unit":{"type":"user","id":"u"},"flags":["menu"],"experiments":["menus"]}`
	const lease, older = "PUT /v1/leases/7d444840-9dc0-11d1-b245-5ffdce74fad2", "Go-http-client/1.1"
	for _, tt := range []struct {
		agent, request, body string
		isQuoted             bool
	}{
		{older, "POST /v1/treatments", question, true},
		{older, "POST /v1/treatments/batch", `{"requests":[` + question + `]}`, true},
		{older, "POST /v1/explain/flags", question, true},
		{older, "GET /v1/flags", "", true},
		{older, "GET /v1/experiments", "", true},
		{older, "GET /v1/domains", "", true},
		{"custom", lease, `{"form":3,"name":"old","seconds":1,"no":1}`, true},
		{"xpd-go", lease, `{"form":4,"name":"new","seconds":1,"no":2}`, false},
		{"xpd-go", "POST /v1/treatments", question, false},
		{older, "POST /ofrep/v1/evaluate/flags/menu", `{"context":{"targetingKey":"u"}}`, false},
		{older, "GET /v1/experiments/menus", "", false}, // The client would store the strings in its next edit.
	} {
		method, path, _ := strings.Cut(tt.request, " ")
		who := "web"
		if method == http.MethodGet || strings.Contains(path, "explain") {
			who = "ann"
		}
		r, w := httptest.NewRequestWithContext(t.Context(), method, path, strings.NewReader(tt.body)), httptest.NewRecorder()
		r.Header = http.Header{
			"User-Agent": {tt.agent}, "Accept": {"application/json"}, "Content-Type": {"application/json"}, "Authorization": {"Bearer " + who},
		}
		o.Routes.ServeHTTP(w, r)
		if got := w.Body.String(); strings.Contains(got, string(quoted)) != tt.isQuoted || strings.Contains(got, canonicalJSON) == tt.isQuoted {
			t.Errorf("%s for %s = %d %s, want JSON values as strings: %t", tt.request, tt.agent, w.Code, got, tt.isQuoted)
		}
	}
}
