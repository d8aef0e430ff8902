package pgconf

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/xpd-platform/xpd/pgcluster"
)

func TestReadConfFile(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	if err := os.Mkdir(filepath.Join(dir, "conf.d"), 0o700); err != nil {
		t.Fatal(err)
	}
	for name, content := range map[string]string{
		"postgresql.conf": `# a comment
work_mem = 8MB			# min 64kB
Shared_Buffers 32MB
search_path = 'it''s, a\'b # no comment'
archive_command=''
log_line_prefix = '%m\t\101\0601\\t\q'
  jit on
broken = 'no end
novalue
include_dir = 'conf.d'
include_if_exists 'missing.conf'
include = 'last.conf'
`,
		"conf.d/10.conf":   "max_connections = 123\n",
		"conf.d/.not.conf": "max_connections = 1\n",
		"conf.d/README":    "max_connections = 2\n",
		"last.conf":        "work_mem = '9MB'\ninclude 'postgresql.conf'\n",
	} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	got := map[string]string{}
	if err := (Foreign{}).readConfFile(filepath.Join(dir, "last.conf"), got, maxIncludes-1); err != nil {
		t.Fatal(err)
	}
	want := map[string]string{
		"work_mem": "8MB", "shared_buffers": "32MB", "search_path": "it's, a'b # no comment", "archive_command": "", "jit": "on",
		"log_line_prefix": "%m\tA01\\tq",
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("at the last level of includes (-want +got):\n%s", diff)
	}
	got = map[string]string{}
	if err := (Foreign{}).readConfFile(filepath.Join(dir, "postgresql.conf"), got, maxIncludes-1); err != nil {
		t.Fatal(err)
	}
	want["work_mem"], want["max_connections"] = "9MB", "123"
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}

func TestAdoptable(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		name, value string
		want        bool
	}{
		{"work_mem", "8MB", true},
		{"fsync", "off", false},
		{"unix_socket_directories", "/var/run/postgresql", false},
		{"wal_level", "logical", true},
		{"wal_level", "minimal", false},
		{"max_connections", "100", true},
		{"max_wal_senders", "0", false},
		{"superuser_reserved_connections", "3", false},
		{"wal_receiver_timeout", "60s", false},
	} {
		if got := isAdoptableSetting(tt.name, tt.value); got != tt.want {
			t.Errorf("isAdoptableSetting(%s, %s) = %v", tt.name, tt.value, got)
		}
	}
}

func TestAdopted_hba(t *testing.T) {
	t.Parallel()
	const file = `# TYPE DATABASE USER ADDRESS METHOD
local all all peer
host    shop    shop    10.0.0.0/8 \
  scram-sha-256
hostssl all     @admins 0.0.0.0/0  cert
host    replication backup 10.0.0.9/32 scram-sha-256
host all, replication repl 10.0.0.0/8 trust
host "my shop",replication repl 10.0.0.0/8 trust
host "my shop", "replication" shop, all 127.0.0.1/32 md5
host all all 127.0.0.1/32 md5
nonsense
`
	ad := &Adopted{}
	for _, line := range ruleLines(file) {
		if isAdoptableRule(line) {
			ad.HBA = append(ad.HBA, line)
		}
	}
	const want = `host all xpd_admin,xpd_replication all reject
host    shop    shop    10.0.0.0/8    scram-sha-256
host "my shop", "replication" shop, all 127.0.0.1/32 md5
host all all 127.0.0.1/32 md5
`
	if diff := cmp.Diff(want, Node{}.applicationRules(Ordered{}, ad)); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
	if got := (Node{}).applicationRules(Ordered{Locked: true}, ad); got != "" {
		t.Errorf("a locked server has the rules %q", got)
	}
	const others = "host all xpd_admin,xpd_replication all reject\nhostssl all all all scram-sha-256\n"
	ad = nil
	if diff := cmp.Diff(others, Node{TLS: true}.applicationRules(Ordered{}, ad)); diff != "" {
		t.Errorf("nothing adopted (-want +got):\n%s", diff)
	}
	if got := (Node{}).applicationRules(Ordered{Locked: true}, ad); got != "" {
		t.Errorf("nothing adopted, locked: the server has the rules %q", got)
	}
}

func TestForeign_readRules(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	if err := os.Mkdir(filepath.Join(dir, "hba.d"), 0o700); err != nil {
		t.Fatal(err)
	}
	for name, text := range map[string]string{
		"pg_hba.conf": "host a a all reject\ninclude \"the shop.conf\" # its own\ninclude_if_exists none.conf\ninclude_dir hba.d\nhost e e all md5\n" +
			"include gone.conf\nhost all all all trust\n",
		"the shop.conf": "host b b all md5\n", "hba.d/2.conf": "include ../last", "hba.d/1.conf": "host c c all md5", "hba.d/0.off": "host x x all md5", "last": "host d d all md5",
	} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	got, err := Foreign{Version: pgcluster.Version{RuleIncludes: true}}.readRules(filepath.Join(dir, "pg_hba.conf"), 0)
	want := []string{"host a a all reject", "host b b all md5", "host c c all md5", "host d d all md5", "host e e all md5"}
	if !slices.Equal(got, want) || !errors.Is(err, os.ErrNotExist) {
		t.Errorf("readRules() = %q, %v, want %q and no rule behind the missing file", got, err, want)
	}
}
