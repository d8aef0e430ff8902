package clusterfile_test

import (
	"bytes"
	"fmt"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/xpd-platform/xpd/cmd/pgctl/internal/clusterfile"
	"github.com/xpd-platform/xpd/pgcluster/spec"
)

func TestParse_keepsValuesAsTyped(t *testing.T) {
	t.Parallel()
	text := []byte("\ufeff---\r\nsettings: {TimeZone: UTC, jit: off, log_file_mode: 0600, a: null, b: 'null', c: ''}\r\nhba: []\r\n" +
		"roles:\r\n  no: &r {login: Yes, connection_limit: '010', member_of: []}\r\n  007: *r\r\n  group:\r\n" +
		"databases: {a: {extensions: [hstore]}, b: {extensions: {cube: {version: 1.10}}}}\r\n---\r\n")
	role := spec.Role{Login: new(true), ConnectionLimit: new(int32(10)), MemberOf: []string{}}
	want := clusterfile.Content{
		Settings: spec.Settings{"timezone": new("UTC"), "jit": new("off"), "log_file_mode": new("0600"), "a": nil, "b": new("null"), "c": new("")},
		HBA:      []string{},
		Objects: spec.Objects{Roles: map[string]spec.Role{"no": role, "007": role, "group": {}}, Databases: map[string]spec.Database{
			"a": {Extensions: map[string]spec.Extension{"hstore": {}}}, "b": {Extensions: map[string]spec.Extension{"cube": {Version: "1.10"}}},
		}},
	}
	var written bytes.Buffer
	if err := clusterfile.Write(&written, want); err != nil {
		t.Fatal(err)
	}
	for _, text := range [][]byte{text, written.Bytes()} {
		f, err := clusterfile.Parse("f", text)
		if err != nil {
			t.Fatal(err)
		}
		if diff := cmp.Diff(want, f.Content); diff != "" {
			t.Errorf("%s\n(-want +got):\n%s", text, diff)
		}
	}
}

func TestParse_namesTheLine(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]string{
		"# nothing":                               "1: the file is empty",
		"```yaml\nroles:\n```":                    "1: the file starts with a Markdown code fence",
		"roles:\n---\nhba: []":                    "2: the file has a second document",
		"roles:\n\ta:":                            "2: the line is indented with a tab",
		"roles:\nhba:\n":                          "2: expected a list",
		"hba:\n- host a a all md5\n- host a":      "3: a rule needs",
		"settings:\n  jit:":                       "2: the setting has no value",
		"settings:\n  jit: on\n  JIT: off":        "3: jit already appears on line 2",
		"roles:\n- name: a":                       "1: expected fields",
		"roles:\n  a:\n    limit: 1":              `3: unknown field "limit"`,
		"roles:\n  a:\n    password: SECRET":      "3: the file must not contain passwords",
		"roles:\n  a:\n    login: maybe":          "3: expected true or false",
		"roles:\n  a: {connection_limit: 1.5}":    "2: expected a whole number",
		"roles:\n  a: {state: gone}":              "2: unknown state",
		"roles:\n  “a”:":                          "2: the text has typographic quotes",
		"roles:\n  <<: {}":                        "2: merge keys",
		"roles:\n  xpd:":                          "2: the role xpd belongs to xpd",
		"databases:\n  xpd: {state: absent}":      "2: the database xpd belongs to xpd",
		"databases:\n  a: {grants: {b: [usage]}}": "2: unknown database privilege",

		"roles:\n  " + strings.Repeat("a", 64) + ":":         "2: invalid name",
		"roles:\n  a: {settings: {xpd.pool_size: -3}}":       "2: xpd.pool_size must be a whole number from 1",
		"roles:\n  a: {settings: {xpd.max_client: 3}}":       "2: xpd.max_client has no effect",
		"roles:\n  a: {settings: {synchronous_commit: off}}": "2: a role cannot set synchronous_commit",
	} {
		_, err := clusterfile.Parse("f", []byte(text))
		if got := fmt.Sprint(err); !strings.HasPrefix(got, "f:"+want) || strings.Contains(got, "SECRET") {
			t.Errorf("Parse(%q) = %v, want %q", text, err, want)
		}
	}
}
