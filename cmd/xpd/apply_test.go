package main

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/xpd-platform/xpd/api/apitest"
	"github.com/xpd-platform/xpd/cmd/xpd/internal/command"
	"github.com/xpd-platform/xpd/report/content"
)

// serveStore starts an API server with a PostgreSQL store, and returns its URL.
func serveStore(t *testing.T) (url string) {
	t.Helper()
	return apitest.Serve(t, apitest.NewDB(t)).URL
}

const manifestText = `domains:
  - {key: redesign, slots: [{from: 0, to: 2000}], values: {theme: dark}}
layers:
  - {key: page, unit_type: user}
  - {key: new_home, unit_type: user, domain: redesign}
experiments:
  - key: button
    layer: page
    slots: [{from: 0, to: 5000}]
    treatments:
      - {key: blue, control: true, weight: 1, values: {ratio: 1.0}}
      - {key: green, weight: 1, values: {ratio: 2.5}}
    state: running
`

// TestApply follows the workflow of a team that keeps its experiments in Git.
func TestApply(t *testing.T) {
	t.Parallel()
	url := serveStore(t)
	path := filepath.Join(t.TempDir(), "shop.yaml")
	save := func(text string) {
		t.Helper()
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	say := func(input string, args ...string) (string, error) {
		t.Helper()
		var out, trouble bytes.Buffer
		err := run(t.Context(), append(args, "--server", url), command.Streams{In: strings.NewReader(input), Out: &out, Err: &trouble})
		return out.String() + trouble.String(), err
	}
	must := func(want string, args ...string) string {
		t.Helper()
		out, err := say("", args...)
		if err != nil || !strings.Contains(out, want) {
			t.Fatalf("xpd %s: %v\n%s\nwant %q", strings.Join(args, " "), err, out, want)
		}
		return out
	}
	save(manifestText)
	out, err := say("", "apply", "-f", path, "--dry-run")
	if exit, ok := errors.AsType[command.ExitError](err); !ok || exit.Code != command.ExitChanges || !strings.Contains(out, "start experiment button") {
		t.Fatalf("a dry run = %v\n%s", err, out)
	}
	if out, err := say("no\n", "apply", "-f", path); err == nil || !strings.Contains(out, "Apply these changes?") {
		t.Errorf("apply without confirmation = %v\n%s", err, out)
	}
	if out, err := say("y\n", "apply", "-f", path); err != nil || !strings.Contains(out, "done: start experiment button") {
		t.Fatalf("apply = %v\n%s", err, out)
	}
	must("the cluster already matches the files", "apply", "-f", path)

	save(strings.Replace(manifestText, "{key: green, weight: 1", "{key: green, weight: 3", 1))
	must("~ treatments[green].weight: 1 → 3", "apply", "-f", path, "--yes")
	must("~ treatments.green.weight: 1 → 3", "experiment", "versions", "button")

	save(strings.Replace(manifestText, "to: 2000", "to: 1000", 1))
	must("done: change domain redesign", "apply", "-f", path, "--yes", "--accept-bias", "--reason", "too many")
	if out := must(`version 2, `, "domain", "versions", "redesign"); !strings.Contains(out, `, by 127.0.0.1: too many
    ~ slots: [{"from":0,"to":2000}] → [{"from":0,"to":1000}] (bias)
version 1, `) {
		t.Errorf("versions of a domain:\n%s", out)
	}
	must("10 % of everyone", "domain", "list")
	must("randomizes users in domain redesign", "layer", "list")
	save(must("domain: redesign", "layer", "show", "new_home") + must("theme: dark", "domain", "show", "redesign"))
	must("the cluster already matches the files", "apply", "-f", path)

	shown := must("state: running", "experiment", "show", "button")
	save(shown)
	must("the cluster already matches the files", "apply", "-f", path)

	must("button is running, and switched off", "experiment", "switch-off", "button")
	must("running, off", "experiment", "list")
	must("button is running", "experiment", "new-run", "button")
	must("button is stopped", "experiment", "stop", "button", "--ship", "green")
	if out := must(`"ship": "green"`, "experiment", "show", "button", "--json"); !strings.Contains(out, `"no": 2`) {
		t.Errorf("after a second run: %s", out)
	}
	must(`"tested_audience": true`, "experiment", "stop", "button", "--ship", "green", "--tested-audience", "--json")
	must("button is stopped", "experiment", "switch-on", "button")
	must("button is stopped, and ships green to the tested audience\n", "experiment", "stop", "button")
	must("button is stopped, and units keep their treatments\n", "experiment", "stop", "button", "--keep")
	must("button is stopped\n", "experiment", "stop", "button", "--serve-nothing")
	if out, err := say("", "experiment", "stop", "button", "--tested-audience"); err == nil || !strings.Contains(err.Error(), "requires ship") {
		t.Errorf("--tested-audience without --ship = %v\n%s", err, out)
	}
	if out, err := say("", "experiment", "stop", "button", "--ship", "gren"); err == nil || !strings.Contains(err.Error(), "gren") {
		t.Errorf("shipping an unknown treatment = %v\n%s", err, out)
	}
}

func TestValidate(t *testing.T) {
	t.Parallel()
	path := writeInputFile(t, strings.Replace(manifestText, "weight: 1", "weight: -1", 1))
	var out bytes.Buffer
	err := run(t.Context(), []string{"validate", path}, command.Streams{In: nil, Out: &out, Err: &out})
	if exit, ok := errors.AsType[command.ExitError](err); !ok || exit.Code != 1 || !strings.Contains(out.String(), ":11: treatments[0].weight: must be") {
		t.Errorf("validate = %v\n%s", err, out.String())
	}
}

// A dry run fails wherever the real apply would fail. The test also checks the warnings about unit types.
func TestApply_dryRunIsRefused(t *testing.T) {
	t.Parallel()
	node, dir := apitest.Serve(t, apitest.NewDB(t)), t.TempDir()
	say := func(name, text string, args ...string) string {
		t.Helper()
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		var out bytes.Buffer
		err := run(t.Context(), append(args, filepath.Join(dir, name), "--server", node.URL), command.Streams{In: strings.NewReader(""), Out: &out, Err: &out})
		if exit, ok := errors.AsType[command.ExitError](err); ok && exit.Code == command.ExitChanges {
			return out.String() + "would change"
		}
		return fmt.Sprint(out.String(), err)
	}
	say("a.yaml", manifestText, "apply", "--yes", "-f")
	say("a.csv", "id,arm\nann,blue\n", "import", "assignments", "--experiment", "button", "--unit-column", "id", "--treatment-column", "arm")
	other := func(layer, more string) string {
		return "  - {key: other, layer: " + layer + ", slots: [{from: 0, to: 10}], treatments: [{key: a, control: true, weight: 1}]" + more + "}\n"
	}
	stopped := strings.Replace(manifestText, "state: running", "state: stopped", 1)
	for text, want := range map[string]string{
		manifestText + other("nowhere", ""):         "layer nowhere does not exist",
		manifestText + other("page", ""):            `"button"`,
		manifestText + "    eligible: age > 7\n":    "would fail: change experiment button",
		stopped + other("page", ", state: running"): "would change",
	} {
		got := say("b.yaml", text, "apply", "--dry-run", "-f")
		if !strings.Contains(got, want) || strings.Contains(got, "would change") != (want == "would change") {
			t.Errorf("%s: %s, want %s", text[len(manifestText)-20:], got, want)
		}
	}

	clashing := "layers: [{key: cart, unit_type: user}]\nexperiments:\n" + strings.Replace(other("cart", ""), "weight: 1", "weight: 1, values: {ratio: 3}", 1)
	const clash = "experiment button also sets ratio, for up to 50 % of the units of other"
	if got := say("b.yaml", clashing, "apply", "--dry-run", "-f"); !strings.Contains(got, clash) {
		t.Errorf("a dry run with a value that another experiment sets: %s", got)
	}
	if got := say("b.yaml", strings.ReplaceAll(clashing, "other", "second"), "apply", "--json", "-f"); !strings.Contains(got, "warning: create experiment second: treatments: experiment button also sets ratio") {
		t.Errorf("the service returns no warning: %s", got)
	}

	say("c.yaml", "layers: [{key: till, unit_type: cust}]", "apply", "--yes", "-f")
	events := []string{"import", "events", "--unit-column", "id", "--type", "view", "--occurred-at-column", "at"}
	const file, warning = "id,at\n7,2026-01-01T00:00:00Z\n", "set --unit-type to one of cust, user"
	if got := say("e.csv", file, events...); !strings.Contains(got, warning) {
		t.Errorf("importing events without a unit type: %s", got)
	}
	if got := say("e.csv", file, append(events, "--unit-type", "cust")...); strings.Contains(got, "warning") {
		t.Errorf("importing events with a unit type: %s", got)
	}
	applied := say("d.yaml", "domains: [{key: everyone, holdout: 5000}]\nexperiments:\n"+other("till", ""), "apply", "--yes", "--accept-bias", "-f")
	say("e.csv", file+"8,2026-01-01T00:00:00Z\n", append(events, "--unit-type", "cust")...)
	r, err := node.Reporter.Holdout(t.Context(), content.HoldoutQuery{Domain: "everyone", Experiment: "other", From: "2026-01-01"})
	if err != nil || r.Treatments[0].Exposed+r.Treatments[1].Exposed != 2 {
		t.Errorf("the holdout has %+v, %v; want the two of type cust, after %s", r.Treatments, err, applied)
	}
}
