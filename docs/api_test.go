// Package docs has the tests of what the documentation shows.
package docs

import (
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/xpd-platform/xpd/api/apitest"
	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/internal/pgtest"
	"github.com/xpd-platform/xpd/simulation"
)

// examplePages are the pages with API examples, in the order in which the examples build on each other.
var examplePages = []string{
	"reference/http-api.md",
	"experiments/creating.md", "experiments/targeting.md", "experiments/rollouts.md", "experiments/metrics.md",
	"sdks/events.md", "sdks/identity.md", "sdks/migrating.md", "data/privacy.md",
	"experiments/flags.md",
	"experiments/layers.md", // last, because its holdout would exclude a random 5 % of the other pages' users
}

// pagesWithOwnSetup have API examples that need more than the sample experiments. TestImport_example runs those of
// the import page. The example on the recommendations page needs trained models and is not run.
var pagesWithOwnSetup = []string{"data/import.md", "experiments/recommendations.md"}

// example is a command on a page, with the response that the page shows for it, if any.
type example struct{ command, answer string }

// examples returns the indented code blocks of a page that start with curl or pipe into it.
func examples(t *testing.T, page string) []example {
	t.Helper()
	text, err := os.ReadFile(page)
	if err != nil {
		t.Fatal(err)
	}
	var found []example
	for _, block := range regexp.MustCompile(`(?m)(^    .*\n)+`).FindAllString(string(text), -1) {
		switch block = strings.TrimSpace(block); {
		case strings.HasPrefix(block, "curl "), strings.HasPrefix(block, "printf "):
			found = append(found, example{command: block})
		case strings.HasPrefix(block, "{") && len(found) > 0 && found[len(found)-1].answer == "":
			found[len(found)-1].answer = block
		}
	}
	return found
}

// The examples, run in order on a server with the sample experiments of make run, get the responses that the pages show.
func TestAPI_examples(t *testing.T) {
	t.Parallel()
	url := apitest.Serve(t, pgtest.New(t)).URL
	c, err := client.New([]string{url}, nil)
	if err != nil {
		t.Fatal(err)
	}
	if err := simulation.Install(t.Context(), c, simulation.Samples()); err != nil {
		t.Fatal(err)
	}
	var all []example
	for _, page := range examplePages {
		found := examples(t, page)
		if len(found) == 0 {
			t.Errorf("%s has no examples", page)
		}
		all = append(all, found...)
	}
	for _, e := range all {
		got := paste(t, url, e.command)
		if strings.HasSuffix(e.command, "/report") || e.answer == "" {
			continue
		}
		var want any
		if err := json.Unmarshal([]byte(e.answer), &want); err != nil {
			t.Fatalf("the answer to %s is not JSON: %v", e.command, err)
		}
		for _, complaint := range compare("", want, got) {
			t.Errorf("%s\n%s", e.command, complaint)
		}
	}
}

// Every page with an indented API example is listed above, so that no example goes untested by accident.
func TestAPI_examplePages(t *testing.T) {
	t.Parallel()
	for file := range pages(t) {
		page := strings.TrimPrefix(file, "../docs/")
		callsAPI := func(e example) bool { return strings.Contains(e.command, "localhost:8301/") }
		if slices.ContainsFunc(examples(t, file), callsAPI) && !slices.Contains(examplePages, page) && !slices.Contains(pagesWithOwnSetup, page) {
			t.Errorf("%s has API examples: add the page to examplePages", page)
		}
	}
}

// paste sends the request of a curl command and returns the decoded response. Timestamps in the body are replaced with the current time.
func paste(t *testing.T, url, command string) any {
	t.Helper()
	var piped string
	if input := regexp.MustCompile(`^printf '(.*?)' \| (.*) --data-binary @-$`).FindStringSubmatch(command); input != nil {
		piped, command = strings.ReplaceAll(input[1], `\n`, "\n"), input[2]
	}
	parts := regexp.MustCompile(`(?s)^curl (?:-X (\w+) )?'?localhost:830[01]([^\s']+)'?(?: --json '(.*)')?$`).FindStringSubmatch(command)
	if parts == nil {
		t.Fatalf("this test cannot read %s", command)
	}
	method, body := parts[1], parts[3]+piped
	if body != "" {
		method = cmp.Or(method, http.MethodPost)
		body = regexp.MustCompile(`\d{4}-\d\d-\d\dT[\d:]+Z`).ReplaceAllString(body, time.Now().UTC().Format(time.RFC3339))
	}
	req, err := http.NewRequestWithContext(t.Context(), method, url+parts[2], strings.NewReader(body))
	if err != nil {
		t.Fatal(err)
	}
	if body != "" {
		req.Header.Set("Content-Type", "application/json")
	}
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	if err != nil || resp.StatusCode/100 != 2 {
		t.Fatalf("%s\n%s: %s, %v", command, resp.Status, text, err)
	}
	var got any
	if err := json.Unmarshal(text, &got); err != nil {
		t.Fatalf("%s\n%s: %v", command, text, err)
	}
	return got
}

// compare returns the differences between a response and its sample. It ignores timestamps and the randomly assigned treatment.
func compare(path string, want, got any) []string {
	var bad []string
	switch w := want.(type) {
	case map[string]any:
		g, ok := got.(map[string]any)
		if !ok || len(g) != len(w) {
			return []string{fmt.Sprintf("%s: got %v, want %v", path, got, want)}
		}
		for name, v := range w {
			bad = append(bad, compare(path+"."+name, v, g[name])...)
		}
		return bad
	case []any:
		g, ok := got.([]any)
		if !ok || len(g) != len(w) {
			return []string{fmt.Sprintf("%s: got %v, want %v", path, got, want)}
		}
		for i, v := range w {
			bad = append(bad, compare(fmt.Sprintf("%s[%d]", path, i), v, g[i])...)
		}
		return bad
	}
	if plain(want) != plain(got) {
		bad = append(bad, fmt.Sprintf("%s: got %v, want %v", path, got, want))
	}
	return bad
}

func plain(v any) any {
	text, ok := v.(string)
	if _, err := time.Parse(time.RFC3339Nano, text); ok && err == nil {
		return "a time"
	}
	if text == "green" {
		return "blue"
	}
	return v
}
