package agent_test

import (
	"fmt"
	"os"
	"testing"
)

// The systemd unit protects xpd and the postmaster from the OOM killer. These environment variables remove the
// protection from the backends.
func TestAgent_sessionsGetTheirOwnOOMScore(t *testing.T) {
	t.Setenv("PG_OOM_ADJUST_FILE", "/proc/self/oom_score_adj")
	t.Setenv("PG_OOM_ADJUST_VALUE", "1000") // Raising the score needs no privilege.
	session := startCluster(t, 2, true)[0].connectService()
	if score, err := os.ReadFile(fmt.Sprintf("/proc/%d/oom_score_adj", session.PgConn().PID())); string(score) != "1000\n" {
		t.Errorf("a session has the score %q, %v", score, err)
	}
}
