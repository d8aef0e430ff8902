package ofrep_test

import (
	"encoding/json"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/xpd-platform/xpd/experiment"
)

// Each response has the fields that the source code of the official providers requires, and none that a provider rejects.
func TestResponseFields(t *testing.T) {
	t.Parallel()
	s := serve(t)
	const python, ruby, kotlin = "python-requests/2.32.3", "Faraday v2.12.2", "ktor-client"
	for _, tt := range []struct{ agent, path, body, want string }{
		{python, "/banner", annContext, "key metadata reason value variant"},
		{python, "/over", annContext, "key metadata reason variant"},
		{python, "/banner", `{}`, "errorCode errorDetails key metadata"},
		{ruby, "/over", annContext, "key metadata reason value variant"},
		{ruby, "/banner", `{}`, "errorCode errorDetails error_code error_details key metadata"},
		{kotlin, "", `{}`, "errorCode errorDetails"},
	} {
		_, text, _ := s.post(t, tt.path, tt.body, "User-Agent", tt.agent)
		var fields map[string]any
		err := json.Unmarshal([]byte(text), &fields)
		if got := strings.Join(slices.Sorted(maps.Keys(fields)), " "); err != nil || got != tt.want {
			t.Errorf("%s got %s for %q, want the fields %s", tt.agent, text, tt.path, tt.want)
		}
	}
	if _, text, _ := s.post(t, "", annContext); strings.Count(text, `"variant":`) != strings.Count(text, `"key":`) {
		t.Errorf("a flag has no variant in %s", text)
	}
	for agent, want := range map[string]bool{"Mozilla/5.0": true, kotlin: false} {
		_, text, _ := serveFrom(t, storeWithJSONFlag(t, `{}`)).post(t, "", annContext, "User-Agent", agent)
		if strings.Contains(text, "eventStreams") != want {
			t.Errorf("%s got %s, want an event stream: %t", agent, text, want)
		}
	}
}

func storeWithJSONFlag(t *testing.T, text string) *memStore {
	t.Helper()
	value, err := experiment.FlagJSON.ParseValue("default", text)
	if err != nil {
		t.Fatal(err)
	}
	flag := experiment.FeatureFlag{FlagDefinition: experiment.FlagDefinition{Key: "config", Default: value}.Normalize()}
	definitions, err := experiment.Definitions{Flags: []experiment.FeatureFlag{flag}}.Snapshot()
	if err != nil {
		t.Fatal(err)
	}
	return &memStore{definitions: definitions, assigned: map[experiment.Unit][]experiment.Assignment{}}
}

// The ETag covers a whole JSON value, even one that has a field of the response.
func TestEvaluateAll_jsonValue(t *testing.T) {
	t.Parallel()
	tags := map[string]bool{}
	for _, value := range []string{`{"a":1,"eventStreams":[1]}`, `{"a":1,"eventStreams":[2]}`} {
		_, text, header := serveFrom(t, storeWithJSONFlag(t, value)).post(t, "", annContext)
		if !strings.Contains(text, `"value":`+value) || tags[header.Get("ETag")] {
			t.Errorf("got %s with the ETag %s, want %s with a new ETag", text, header.Get("ETag"), value)
		}
		tags[header.Get("ETag")] = true
	}
}
