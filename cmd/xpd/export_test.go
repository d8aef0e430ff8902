package main

import (
	"io/fs"
	"maps"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/client/manifest"
	"github.com/xpd-platform/xpd/cmd/xpd/internal/command"
	"github.com/xpd-platform/xpd/internal/testkit"
)

// TestExport_roundTrip promotes every field of every kind of definition from one database to another.
func TestExport_roundTrip(t *testing.T) {
	t.Parallel()
	const fixture = "testdata/export/everything.yaml"
	staging, production := newRealShop(t), newRealShop(t)
	first, second := t.TempDir(), filepath.Join(t.TempDir(), "new")
	staging.applyText("metrics: [{key: orders, kind: conversion, event: purchase}]") // The clusters get different version numbers.
	staging.xpd("apply --yes -f " + fixture)
	staging.listUnits("staff", "ann")
	staging.xpd("experiment start same")
	staging.xpd("experiment switch-off same")
	staging.send("PUT /v1/experiments/same/testers/user/bob", `{"treatment": "b"}`, http.StatusOK)

	staging.xpd("export "+first, "Exported 15 definitions", "flags/Search+", "the list of 1 ID is not exported", "kill switch is not exported",
		"rule 3 has a schedule", "rule 4 ships a treatment", "withdraws the treatment green", "start, end and ramp", "Never exported")
	production.xpd("apply --yes -f " + first)
	production.xpd("apply --dry-run -f "+first, "no changes")
	production.xpd("apply --dry-run -f "+fixture, "no changes")
	staging.xpd("apply --dry-run -f "+first, "no changes")
	production.xpd("experiment list --state draft", "same")
	production.xpd("export " + second)
	if want, got := readExport(t, first), readExport(t, second); !maps.Equal(want, got) {
		t.Errorf("staging exports\n%v\nbut production exports\n%v", want, got)
	}

	set, problems := manifest.Read([]string{first}, nil)
	if len(problems) > 0 {
		t.Fatal(problems)
	}
	clusterFields := []string{
		"Domain.Version", "Domain.CreatedAt", "Domain.UpdatedAt", "Segment.Listed", "Segment.Version", "Segment.CreatedAt", "Segment.UpdatedAt",
		"Layer.CreatedAt", "SharedMetric.Version", "SharedMetric.UpdatedAt", "Metric.SharedVersion", "Experiment.State",
	}
	used := map[string]bool{}
	recordUsedFields(reflect.ValueOf(set), used)
	for field, exported := range used {
		if local := slices.Contains(clusterFields, field); local && exported {
			t.Errorf("%s belongs to one cluster, but was exported", field)
		} else if !local && !exported {
			t.Errorf("no exported file sets %s: set the field in %s, or add it to clusterFields", field, fixture)
		}
	}
}

// recordUsedFields records for each JSON field below v, as TYPE.FIELD, whether the field has a value anywhere.
func recordUsedFields(v reflect.Value, used map[string]bool) {
	if v = reflect.Indirect(v); v.Kind() == reflect.Slice || v.Kind() == reflect.Map {
		for _, element := range v.Seq2() {
			recordUsedFields(element, used)
		}
	}
	if v.Kind() != reflect.Struct {
		return
	}
	onlyInRequests := []string{"Definition.LayerUnitType", "Definition.LayerDomain"}
	for field, value := range v.Fields() {
		if name := v.Type().Name() + "." + field.Name; field.IsExported() && field.Tag.Get("json") != "-" && !slices.Contains(onlyInRequests, name) {
			used[name] = used[name] || !value.IsZero()
			recordUsedFields(value, used)
		}
	}
}

const promotedText = `
domains: [{key: web, slots: [{from: 0, to: 10000}]}]
layers: [{key: cart, unit_type: user}]
metrics: [{key: orders, kind: count, event: purchase}]
flags: [{key: search, default: false}, {key: chat, default: false, rules: [{value: true}]}]
experiments:
  - key: trial
    layer: page
    state: running
    slots: [{from: 0, to: 100}]
    treatments: [{key: a, control: true, weight: 1, values: {search: false}}, {key: b, weight: 1, values: {search: true}}]
    metrics: [{key: orders, shared: true}]
  - {key: sequel, layer: cart, requires: [{experiment: trial}], treatments: [{key: a, control: true, weight: 1}, {key: b, weight: 1}]}
  - {key: helper, layer: cart, treatments: [{key: a, control: true, weight: 1}, {key: b, weight: 1, values: {chat: true}}]}
`

func TestExport_keepsStateOnEachCluster(t *testing.T) {
	t.Parallel()
	staging, production, dir := newRealShop(t), newRealShop(t), t.TempDir()
	production.applyText("domains: [{key: everyone, holdout: 500}]")
	staging.applyText(promotedText)
	staging.xpd("export "+dir, "skipped: domain everyone")
	production.xpd("apply --yes -f " + dir)
	production.xpd("domain show everyone", "holdout: 500")
	production.xpd("experiment start trial")
	production.xpd("flag switch-off chat")

	staging.applyText("metrics: [{key: orders, kind: conversion, event: purchase}, {key: views, kind: count, event: view, default: true}]\n" +
		"flags: [{key: chat, default: false, rules: [{value: true, percent: 50}]}]")
	staging.xpd("export "+dir, "changed 3 files", "earlier version of the shared metric orders", "adds the default metric views")
	production.xpd("apply --yes -f "+dir, "done: change metric orders", "done: change flag chat")
	production.send("GET /v1/experiments/trial", "", http.StatusOK, `"running"`, `"count"`)
	production.send("GET /v1/flags/chat", "", http.StatusOK, `"switched_off"`)

	staging.send("DELETE /v1/metrics/orders", "", http.StatusNoContent)
	staging.xpd("export "+dir, "the shared metric orders was deleted")
	production.xpd("apply --yes -f "+dir, "- metrics[orders].shared")

	staging.xpd("experiment stop trial --ship b")
	staging.xpd("flag switch-off chat")
	staging.xpd("export "+dir, "delete "+filepath.Join(dir, "experiments/trial.yaml"), "changed 5 files", "skipped: experiment trial: is stopped",
		"skipped: flag search: rule 1 depends on the outcome", "skipped: flag chat: is switched off",
		"sequel: needs the skipped experiment trial", "helper: needs the skipped flag chat")
	production.xpd("apply --dry-run -f "+dir, "no changes")
	staging.xpd("export --include trial --include chat "+dir, "changed 4 files", "warning: flag chat: is switched off")
}

func TestExport_directory(t *testing.T) {
	t.Parallel()
	s, dir := newRealShop(t), t.TempDir()
	write := func(name, text string) {
		t.Helper()
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	wantError := func(server, args, want string) {
		t.Helper()
		before := readExport(t, dir)
		err := run(t.Context(), strings.Fields("export --server "+server+" "+args), command.Streams{In: nil, Out: t.Output(), Err: t.Output()})
		if err == nil || !strings.Contains(err.Error(), want) || !maps.Equal(before, readExport(t, dir)) {
			t.Errorf("xpd export %s returns %v, want %q and unchanged files", args, err, want)
		}
	}
	s.applyText("flags: [{key: old, default: 1}, {key: limit, default: 1}]")
	wantError(s.URL, "--dry-run "+dir, "exit code 2")
	s.xpd("export " + dir)
	s.xpd("export --dry-run --json "+dir, `"changes": []`)
	wantError(serveStore(t), dir, "the cluster has no definitions")
	wantError(s.URL, "--include page "+dir, `no flag or experiment "page"`)
	wantError(s.URL, dir+"/flags/old.yaml", "is not a directory")

	const own = "flags: [{key: limit, default: 2}]"
	write("README.md", "Notes")
	write("flags/new.yaml", own)
	s.xpd("flag delete old")
	s.xpd("export "+dir, "flag limit: is declared in your own file flags/new.yaml")
	want := map[string]string{
		"README.md": "Notes", "flags/new.yaml": own,
		"layers/page.yaml": "# Written by xpd export. Remove this line to maintain the file by hand.\nlayers:\n  - key: page\n    unit_type: user\n",
	}
	if got := readExport(t, dir); !maps.Equal(got, want) {
		t.Errorf("the directory has %q, want %q", got, want)
	}
	s.xpd("flag create new")
	wantError(s.URL, dir, "would overwrite your own file")
	write("compose.yaml", "services: {}")
	wantError(s.URL, dir, "compose.yaml:1")
}

func (s realShop) applyText(text string) {
	s.t.Helper()
	file := filepath.Join(s.t.TempDir(), "definitions.yaml")
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		s.t.Fatal(err)
	}
	s.xpd("apply --yes -f " + file)
}

func (s realShop) listUnits(segment string, ids ...string) {
	s.t.Helper()
	c, err := client.New([]string{s.URL}, nil)
	if err == nil {
		_, err = c.Targets().ListUnits(s.t.Context(), segment, "user", ids)
	}
	if err != nil {
		s.t.Fatal(err)
	}
}

// readExport returns the contents of all files below dir, by relative path.
func readExport(t *testing.T, dir string) map[string]string {
	t.Helper()
	files := map[string]string{}
	err := fs.WalkDir(os.DirFS(dir), ".", func(path string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}
		text, err := os.ReadFile(filepath.Join(dir, path))
		files[path] = string(text)
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return files
}

func TestApply_mergesExportedFiles(t *testing.T) {
	t.Parallel()
	staging, production, dir := newRealShop(t), newRealShop(t), t.TempDir()
	staging.applyText("flags: [{key: chat, default: false, rules: [{value: true, percent: 50}]}]")
	staging.xpd("export " + dir)
	production.xpd("apply --yes -f " + dir)
	production.xpd("flag rollout chat 0 --reason errors")
	production.xpd("apply --dry-run -f "+dir, "kept: flag chat: rule 1: changed here by 127.0.0.1 at", "(errors)", "no changes")

	staging.xpd("flag rollout chat 80")
	staging.xpd("export " + dir)
	apply := func(server string, args ...string) (string, error) {
		var out strings.Builder
		err := run(t.Context(), append([]string{"apply", "--yes", "-f", dir, "--server", server}, args...), command.Streams{In: nil, Out: &out, Err: &out})
		return out.String(), err
	}
	if out, err := apply(production.URL); err == nil || !strings.Contains(out, "conflict: flag chat: rule 1") || !strings.Contains(err.Error(), "--prefer file") {
		t.Errorf("a conflict = %v\n%s", err, out)
	}
	production.xpd("apply --yes --prefer file -f "+dir, "warning: replaces: rule 1", "done: change flag chat")

	// An older node lacks the route.
	proxy := httputil.NewSingleHostReverseProxy(testkit.Must(url.Parse(production.URL))(t))
	older := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		r.URL.Path = strings.Replace(r.URL.Path, "/apply", "/unknown", 1)
		proxy.ServeHTTP(w, r)
	}))
	defer older.Close()
	production.xpd("flag rollout chat 0")
	if _, err := apply(older.URL, "--merge"); err == nil || !strings.Contains(err.Error(), "cannot merge") {
		t.Errorf("--merge on an older node = %v", err)
	}
	if out, err := apply(older.URL); err != nil || !strings.Contains(out, "the files replace the cluster's own changes") || !strings.Contains(out, "done: change flag chat") {
		t.Errorf("an older node = %v\n%s", err, out)
	}
}
