package main

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestTokenSigningKey(t *testing.T) {
	t.Parallel()
	file, secret := filepath.Join(t.TempDir(), "tokens"), filepath.Join(t.TempDir(), "secret")
	tokens := fmt.Sprintf("shop assign,ingest sha256:%064d\nweb page sha256:%064d\n", 1, 2)
	if err := errors.Join(os.WriteFile(file, []byte(tokens), 0o600), os.WriteFile(secret, []byte(strings.Repeat("s", 32)+"\n"), 0o600)); err != nil {
		t.Fatal(err)
	}
	for name, want := range map[string]string{
		"shop": "shop:41d9245071a78501a39601f66ac14d125f4ecdc775aea567f24ff2b8aab7eedb\n", // Applications store this key, so it must never change.
		"web":  "use a token with the roles assign and ingest",
		"nope": "xpd token list shows the names",
	} {
		got, _, err := runToken(t, "signing-key", name, "--file", file, "--secret-file", secret)
		if err != nil {
			got = err.Error()
		}
		if !strings.HasSuffix(got, want) {
			t.Errorf("%s: %q, want %q", name, got, want)
		}
	}
}
