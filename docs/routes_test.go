package docs

import (
	"cmp"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

const routesHeader = `# HTTP routes

<!-- Generated from the OpenAPI documents by make openapi. Do not edit. -->

This page lists every route of the [HTTP API](http-api.md). A caller needs one of the listed
[roles](../operations/security.md#roles-and-permissions-rbac). The role "node" means that the cluster's nodes call the route.

| Route | Roles | Purpose |
|---|---|---|
`

// The list of routes matches the OpenAPI documents.
func TestPages_routes(t *testing.T) {
	t.Parallel()
	const page = "reference/routes.md"
	files, err := filepath.Glob("../*/*/*openapi*.json")
	if err != nil || len(files) == 0 {
		t.Fatalf("found no OpenAPI documents: %v", err)
	}
	var rows []string
	for _, file := range files {
		rows = append(rows, formatRoutes(t, file)...)
	}
	path := func(row string) string { return strings.TrimSuffix(strings.Fields(row)[2], "`") }
	slices.SortFunc(rows, func(a, b string) int { return cmp.Or(cmp.Compare(path(a), path(b)), cmp.Compare(a, b)) })
	want := routesHeader + strings.Join(rows, "")
	if got, _ := os.ReadFile(page); string(got) == want {
		return
	}
	if !*update {
		t.Errorf("%s is stale: run make openapi", page)
	} else if err := os.WriteFile(page, []byte(want), 0o644); err != nil {
		t.Error(err)
	}
}

// formatRoutes returns a table row for each operation of an OpenAPI document.
func formatRoutes(t *testing.T, file string) []string {
	t.Helper()
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	var document struct {
		Paths map[string]map[string]struct {
			Summary  string
			Security []map[string][]string
		}
	}
	if err := json.Unmarshal(text, &document); err != nil {
		t.Fatalf("%s: %v", file, err)
	}
	var rows []string
	for path, operations := range document.Paths {
		for method, operation := range operations {
			var roles []string
			for _, requirement := range operation.Security {
				roles = append(roles, requirement["token"]...)
				if _, ok := requirement["node"]; ok {
					roles = append(roles, "node")
				}
			}
			rows = append(rows, fmt.Sprintf("| `%s %s` | %s | %s |\n", strings.ToUpper(method), path, cmp.Or(strings.Join(roles, ", "), "public"), operation.Summary))
		}
	}
	return rows
}
