package main

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/alecthomas/kong"

	"github.com/xpd-platform/xpd/cmd/internal/clientflags"
	"github.com/xpd-platform/xpd/cmd/xpd/internal/command"
	"github.com/xpd-platform/xpd/cmd/xpd/internal/daemon"
)

func TestRunConfig_oidc(t *testing.T) {
	t.Parallel()
	read := func(text string) (daemon.OIDC, error) {
		path := filepath.Join(t.TempDir(), "xpd.yaml")
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		var c cli
		if _, err := kong.Must(&c, kong.Vars(clientflags.Vars(command.TokenEnv))).Parse([]string{"run", "--config", path, "--node=n", "--cluster=c", "--dir=d", "--secret-file=s"}); err != nil {
			t.Fatal(err)
		}
		return c.Run.OIDC.Parse("keys")
	}
	page, err := os.ReadFile("../../docs/operations/sso.md")
	if err != nil {
		t.Fatal(err)
	}
	_, example, _ := strings.Cut(string(page), "```yaml\n")
	example, _, _ = strings.Cut(example, "```")
	o, err := read(example)
	if err != nil || o.ConsoleOrigin != "https://xpd.shop.example" || !slices.Equal(o.GroupRoles.Groups(), []string{"analysts", "growth", "platform", "search-team"}) {
		t.Errorf("the manual's example gives %+v: %v", o, err)
	}
	if o, err := read(""); err != nil || o.Client != nil {
		t.Errorf("without settings: %+v, %v", o, err)
	}
	const id, valid = "oidc-client-id: xpd\n", "oidc-client-id: xpd\noidc-issuer: https://login.example\n"
	for text, want := range map[string]string{
		id:                                       "requires both",
		"oidc-role: [a=viewer]":                  "requires both",
		id + "oidc-issuer: http://login.example": "must be an https URL",
		id + "oidc-issuer: login.example":        "must be an https URL",
		id + "oidc-issuer: https://a:SECRET@login.example":                         "without a user name or password",
		id + "oidc-issuer: https://login.example/.well-known/openid-configuration": "omit /.well-known/",
		valid + "oidc-role: [a=boss]":                                              `--oidc-role "a=boss": unknown role`,
		valid + "oidc-require-claim: [hd]":                                         "must have the form CLAIM=VALUE",
		valid + "oidc-console-url: xpd.example":                                    "only a scheme and a host",
		valid + "oidc-console-url: https://xpd.example/tools":                      "only a scheme and a host",
	} {
		if _, err := read(text); err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "SECRET") {
			t.Errorf("%q: %v, want %q", text, err, want)
		}
	}
}
