package columnar

import (
	"os"
	"testing"

	"github.com/xpd-platform/xpd/internal/testkit"
)

func TestDeleteFiles_leavesNoWAL(t *testing.T) {
	t.Parallel()
	o := Options{Dir: t.TempDir()}
	for _, suffix := range []string{"", ".wal", ".wal.checkpoint", ".wal.recovery"} {
		testkit.NoError(t, os.WriteFile(o.file()+suffix, nil, 0o600))
		testkit.NoError(t, os.WriteFile(o.rewrittenFile()+suffix, nil, 0o600))
	}
	testkit.NoError(t, o.deleteFiles())
	if left, err := os.ReadDir(o.Dir); err != nil || len(left) > 0 {
		t.Errorf("the directory still has %v, %v", left, err)
	}
}
