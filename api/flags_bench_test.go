package api_test

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/xpd-platform/xpd/api/apitest"
	"github.com/xpd-platform/xpd/experiment"
)

// BenchmarkFlags measures a node's handlers, including JSON, for a request that evaluates everything for one cached user. Each flag
// has a different targeting rule that matches, and a rollout at 50 %.
func BenchmarkFlags(b *testing.B) {
	node := apitest.Serve(b, apitest.NewDB(b))
	for _, flags := range []int{0, 500} {
		for i := range flags {
			rule := experiment.FlagRule{When: fmt.Sprintf(`country in ["DE", "AT"] && visits >= %d`, i), Value: experiment.BoolValue(true)}
			rule.Percent = new(50.0)
			d := experiment.FlagDefinition{Key: fmt.Sprint("feature_", i), Default: experiment.BoolValue(false), Rules: []experiment.FlagRule{rule}}
			if _, err := node.Store.Flags().Put(b.Context(), d, 0); err != nil {
				b.Fatal(err)
			}
		}
		for _, request := range []struct{ name, path, body string }{
			{"treatments", "/v1/treatments", `{"unit":{"type":"user","id":"ann"},"attributes":{"country":"DE","visits":900}}`},
			{"ofrep", "/ofrep/v1/evaluate/flags", `{"context":{"targetingKey":"ann","country":"DE","visits":900}}`},
		} {
			b.Run(fmt.Sprintf("%s/flags=%d", request.name, flags), func(b *testing.B) {
				var w *httptest.ResponseRecorder
				for b.Loop() {
					r := httptest.NewRequestWithContext(b.Context(), http.MethodPost, request.path, strings.NewReader(request.body))
					r.Header.Set("Content-Type", "application/json")
					w = httptest.NewRecorder()
					node.Routes.ServeHTTP(w, r)
				}
				if w.Code != http.StatusOK || strings.Count(w.Body.String(), "feature_") != flags {
					b.Fatalf("want %d flags, got status %d: %.200s", flags, w.Code, w.Body)
				}
			})
		}
	}
}
