package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/xpd-platform/xpd/cmd/xpd/internal/command"
)

func TestFlagCommands_jsonValues(t *testing.T) {
	t.Parallel()
	s, file := newRealShop(t), filepath.Join(t.TempDir(), "flags.yaml")
	s.xpd(`flag create menu --type json --default {"Title":"no","id":123456789012345678901234}`, "version 1")
	s.xpd(`flag rollout menu 100 --when vip --value ["a",0.50]`, "version 2")
	s.xpd("flag explain menu ann -a vip=true", `menu is ["a",0.5]`)
	s.xpd("flag explain menu ann", `menu is {"Title":"no","id":123456789012345678901234}`)
	var shown strings.Builder
	if err := run(t.Context(), []string{"flag", "show", "menu", "--server", s.URL}, command.Streams{In: nil, Out: &shown, Err: &shown}); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(file, []byte(shown.String()), 0o600); err != nil {
		t.Fatal(err)
	}
	if out := s.xpd("apply --yes -f " + file); strings.Contains(out, "menu") {
		t.Errorf("applying the output of flag show changes the flag: %s", out)
	}
}
