package disk_test

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/xpd-platform/xpd/pgcluster/internal/disk"
)

func TestMounted(t *testing.T) {
	t.Parallel()
	if mounted, err := disk.Mounted("/proc"); err != nil || !mounted {
		t.Errorf("Mounted(/proc) = %v, %v", mounted, err)
	}
	dir := filepath.Join(t.TempDir(), "data")
	if err := os.Mkdir(dir, 0o700); err != nil {
		t.Fatal(err)
	}
	if mounted, err := disk.Mounted(dir); err != nil || mounted {
		t.Errorf("Mounted() = %v, %v for an ordinary directory", mounted, err)
	}
}
