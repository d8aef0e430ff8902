package clienttest_test

import (
	"bytes"
	"compress/gzip"
	"fmt"
	"net/http"
	"net/http/httptest"
	"regexp"
	"strings"
	"testing"

	"github.com/xpd-platform/xpd/api/apitest"
	"github.com/xpd-platform/xpd/client/clienttest"
)

type request struct{ name, path, body, header string }

// send returns the status and body of the response. It removes timestamps and versions, which always differ.
func (q request) send(t *testing.T, h http.Handler) string {
	t.Helper()
	r := httptest.NewRequestWithContext(t.Context(), http.MethodPost, q.path, strings.NewReader(q.body))
	r.Header.Set("Content-Type", "application/json")
	if name, value, ok := strings.Cut(q.header, ":"); ok {
		r.Header.Set(name, value)
	}
	w := httptest.NewRecorder()
	h.ServeHTTP(w, r)
	return regexp.MustCompile(`\d{4}-[\d:.T-]+Z|,"version":\d+`).ReplaceAllString(fmt.Sprint(w.Code, " ", w.Body), "")
}

// The fake returns the same responses as a real xpd on PostgreSQL.
func TestService_answersAsXPD(t *testing.T) {
	t.Parallel()
	xpd, s := apitest.Serve(t, apitest.NewDB(t)).Routes, clienttest.New()
	for key, unitType := range map[string]string{"button": "user", "prices": "company"} {
		s.Assign(key, "green", map[string]any{key: "green"})
		for _, q := range []request{
			{path: "/v1/layers", body: fmt.Sprintf(`{"key":%q,"unit_type":%q}`, key, unitType)},
			{path: "/v1/experiments", body: fmt.Sprintf(`{"key":%[1]q,"layer":%[1]q,"slots":[{"from":0,"to":10000}],
				"treatments":[{"key":"green","control":true,"weight":1,"values":{%[1]q:"green"}},{"key":"blue","weight":0}]}`, key)},
			{path: "/v1/experiments/" + key + "/start"},
		} {
			if got := q.send(t, xpd); got[0] != '2' {
				t.Fatalf("%s = %s", q.path, got)
			}
		}
	}
	s.SetUnitType("prices", "company")
	const (
		ann    = `{"unit":{"type":"user","id":"ann"}`
		button = `,"experiments":["button"]}`
		event  = `{"events":[{"id":"7d444840-9dc0-11d1-b245-5ffdce74fad2","unit":{"type":"user","id":"ann"},"type":"view"}]}`
	)
	var compressed bytes.Buffer
	zw := gzip.NewWriter(&compressed)
	if _, err := zw.Write([]byte(ann + button)); err != nil || zw.Close() != nil {
		t.Fatal(err)
	}
	for _, q := range []request{
		{"an event without a time", "/v1/events", event, ""},
		{"a duplicate event", "/v1/events", event, ""},
		{"an exposure without an assignment", "/v1/exposures", ann + button, ""},
		{"values", "/v1/treatments", ann + button, ""},
		{"the exposure", "/v1/exposures", ann + button, ""},
		{"the exposure again", "/v1/exposures", ann + button, ""},
		{"a device in a user's experiment", "/v1/treatments", `{"unit":{"type":"device","id":"d1"}` + button, ""},
		{"the device's exposure", "/v1/exposures", `{"unit":{"type":"device","id":"d1"}` + button, ""},
		{"all experiments of a user", "/v1/treatments", ann + `}`, ""},
		{"two ids", "/v1/treatments", ann + `,"units":[{"type":"company","id":"acme"}]}`, ""},
		{"two ids, by name", "/v1/treatments", ann + `,"units":[{"type":"company","id":"acme"}],"experiments":["prices","nope","prices"]}`, ""},
		{"a batch", "/v1/treatments/batch", `{"requests":[` + ann + button + `,{}]}`, ""},
		{"a nested attribute", "/v1/treatments", ann + `,"attributes":{"cart":{}}` + button, ""},
		{"an unknown field", "/v1/treatments", ann + `,"user":"ann"}`, ""},
		{"an unknown parameter", "/v1/treatments?user=ann", ann + button, ""},
		{"no Content-Type", "/v1/treatments", ann + button, "Content-Type:"},
		{"an id as a number", "/v1/treatments", `{"unit":{"type":"user","id":7}` + button, ""},
		{"a placeholder ID", "/v1/treatments", `{"unit":{"type":"user","id":"undefined"}` + button, ""},
		{"gzip", "/v1/treatments", compressed.String(), "Content-Encoding:gzip"},
		{"a sign-in", "/v1/aliases", `{"from":{"type":"user","id":"7"},"to":{"type":"user","id":"bob"}}`, ""},
		{"an exposure by the other id", "/v1/exposures", `{"unit":{"type":"user","id":"bob"}` + button, ""},
	} {
		if got, want := q.send(t, s), q.send(t, xpd); got != want {
			t.Errorf("%s:\n got %s\nwant %s", q.name, got, want)
		}
	}
}
