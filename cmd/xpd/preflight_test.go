package main

import (
	"io"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/xpd-platform/xpd/cmd/xpd/internal/command"
	"github.com/xpd-platform/xpd/cmd/xpd/internal/nodecmd"
)

// An error at the first start names the flag, and occurs before any directory is created.
func TestRun_refusesATakenPort(t *testing.T) {
	t.Parallel()
	l, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	taken := strconv.Itoa(l.Addr().(*net.TCPAddr).Port)
	dir := t.TempDir()
	secret := filepath.Join(dir, "secret")
	if err := os.WriteFile(secret, []byte(strings.Repeat("0123456789abcdef", 3)), 0o644); err != nil {
		t.Fatal(err)
	}
	var out, errOut strings.Builder
	err = run(t.Context(), []string{
		"run", "--node", "n1", "--cluster", "n1=127.0.0.1:1:2:" + taken + ",n2=127.0.0.1:3:4:5", "--dir", filepath.Join(dir, "n1"), "--secret-file", secret,
	}, command.Streams{In: strings.NewReader(""), Out: &out, Err: &errOut})
	if err == nil || !strings.HasPrefix(err.Error(), "--cluster: the address 127.0.0.1:"+taken+" for the PostgreSQL of node n1 is already in use") {
		t.Errorf("run = %v, want it refused because of the port", err)
	}
	if !strings.Contains(errOut.String(), "--secret-file is world-readable") {
		t.Errorf("logged %q, want a message about the secret", errOut.String())
	}
	if _, err := os.Stat(filepath.Join(dir, "n1")); err == nil {
		t.Error("the refused run created a directory")
	}
}

func TestRun_refusesAnUnfinishedRestore(t *testing.T) {
	t.Parallel()
	for _, sign := range []string{"pg/data.rescue", "credentials/backups.json"} {
		c := nodecmd.Run{Dir: t.TempDir(), SingleNode: true}
		create := func(path string) {
			if err := os.MkdirAll(filepath.Join(c.Dir, path), 0o700); err != nil {
				t.Fatal(err)
			}
		}
		create(sign)
		if err := c.Run(t.Context(), command.Streams{In: nil, Out: io.Discard, Err: io.Discard}); err == nil || !strings.Contains(err.Error(), "run xpd restore again") {
			t.Errorf("with %s, the error is %v", sign, err)
		}
		create("pg/data/PG_VERSION")
		if err := c.CheckUnfinishedRestore(); err != nil {
			t.Errorf("with %s and restored data, the error is %v", sign, err)
		}
	}
}
