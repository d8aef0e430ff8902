package declarative

import (
	"os"
	"path/filepath"
	"strings"

	"github.com/xpd-platform/xpd/internal/pgtest"
	"github.com/xpd-platform/xpd/internal/testkit"
	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/simulation/clustertest"
)

// pgctl settings set and pgctl apply run the same checks. The roles of the example can use 42 connections.
func testSettingChecks(f fixture) {
	before := f.pgctl("settings", 0)
	for setting, want := range map[string]string{
		"max_connections=30":                 "max_connections = 30 leaves 0 connections for applications",
		"superuser_reserved_connections=150": "150 are reserved and xpd needs 72 for 3 nodes",
		"shared_preload_libraries=missing":   `could not access file "missing"`,
		"session_preload_libraries=missing":  `could not access file "missing"`,
	} {
		f.pgctl("settings set "+setting, 4, "rejected on n1", want, "Nothing was changed")
		f.apply("settings: {"+strings.Replace(setting, "=", ": ", 1)+"}", "-y", 4, "cluster.yaml:1: rejected on n1", want, "Nothing was changed")
	}
	const tooFew = "max_connections = 100 leaves 18 connections"
	f.pgctl("settings set --dry-run max_connections=100", 0, tooFew, "shop: 40")
	f.apply("settings: {max_connections: 100}", "--dry-run", 1, tooFew, "shop: 40")
	f.pgctl("tune apply --dry-run max_connections=100", 0, tooFew, "shop: 40")
	f.pgctl("tune apply -y max_connections=30", 4, "leaves 0 connections for applications", "Nothing was changed")
	const large = "roles: {shop: {connection_limit: 150}}\ndatabases: {shop: {connection_limit: 150}}\n"
	f.apply(large, "--dry-run", 1, "max_connections = 200 leaves 118 connections")
	f.apply(large+"settings: {max_connections: 300}", "--dry-run --json", 1, `"warnings": []`)
	if after := f.pgctl("settings", 0); after != before {
		f.t.Errorf("the settings changed from\n%s\nto\n%s", before, after)
	}
}

// A database that gets the locale C is announced, whether a file or SQL creates the database.
func testDefaultLocale(f fixture) {
	f.psql("-U shop", "SELECT 'sorted=' || ('apple' < 'Zebra')", 0, "sorted=true")
	f.apply("databases: {plain: {}}", "--dry-run", 1, "+ database plain: encoding UTF8, lc_collate C", "the new database plain gets the locale C")
	f.psql("", "CREATE DATABASE plain", 0)
	testkit.Await(f.t, "doctor names only the database with the default locale", func() bool {
		out, _ := f.newCommand(clustertest.Program(f.t, "pgctl"), "doctor", "--json").Output() // The exit code depends on the host's disk.
		return strings.Contains(string(out), `before \"apple\": plain"`)
	})
	f.apply("databases: {plain: {state: absent}}", "-y --allow-drop", 0)
}

// versionedLocale declares a database whose locale has a collation version and exists on every host, because glibc falls back
// to C.UTF-8 for an unknown territory.
const versionedLocale = "databases: {crm: {locale: C_XX.UTF-8}}"

// simulateOtherGlibc makes the nodes that start from now on report another version of glibc.
func (f fixture) simulateOtherGlibc() {
	dir := pgtest.Dir(f.t)
	testkit.NoError(f.t, os.WriteFile(filepath.Join(dir, "getconf"), []byte("#!/bin/sh\necho glibc 2.17\n"), 0o755))
	f.t.Setenv("PATH", dir+":"+os.Getenv("PATH"))
}

func testOtherGlibc(f fixture, other pgcluster.NodeID) {
	f.apply(versionedLocale, "-y", 4, "cluster.yaml:1: rejected on "+string(other), "has the collation version 2.17, but the primary has 2.", "Nothing was changed")
	f.apply("databases: {crm: {locale: C.UTF-8}}", "--dry-run", 1, "+ database crm")
}
