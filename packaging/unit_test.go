// Package packaging_test checks what the Debian package installs.
package packaging_test

import (
	"bytes"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
)

func TestUpgrade_keepsSudoOnlyWhereItWorked(t *testing.T) {
	t.Parallel()
	currentUnit, err := os.ReadFile("xpd.service")
	if err != nil {
		t.Fatal(err)
	}
	for unit, want := range map[string]bool{"[Service]\nUser=postgres\n": true, string(currentUnit): false} {
		root := t.TempDir()
		units := filepath.Join(root, "lib/systemd/system")
		if err := errors.Join(os.MkdirAll(units, 0o755), os.WriteFile(filepath.Join(units, "xpd.service"), []byte(unit), 0o644)); err != nil {
			t.Fatal(err)
		}
		cmd := exec.CommandContext(t.Context(), "sh", "deb/preinst", "upgrade", "1")
		cmd.Env = append(os.Environ(), "DPKG_ROOT="+root)
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Fatalf("%v: %s", err, out)
		}
		text, _ := os.ReadFile(filepath.Join(root, "etc/systemd/system/xpd.service.d/allow-sudo.conf"))
		if got := bytes.Contains(text, []byte("[Service]\nNoNewPrivileges=no\n")); got != want {
			t.Errorf("sudo is allowed: %t, want %t, after an upgrade from\n%s", got, want, unit)
		}
	}
}
