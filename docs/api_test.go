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

// example is a command of a page, and the answer that the page shows, if it does.
type example struct{ command, answer string }

// examples finds what is set as code and begins with curl.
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

// The examples of the pages, pasted in their order beside the sample experiments of make run,
// get the answers that the pages show.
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
	all := slices.Concat(examples(t, "../README.md"), examples(t, "api.md"), examples(t, "experiments.md"))
	if len(all) < 8 {
		t.Fatalf("found %d examples, want more: %q", len(all), all)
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

// paste does what curl would and returns the answer. Times in the command become now.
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

// compare returns how got differs from what a page shows. Times do, and which of two
// treatments was drawn.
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
