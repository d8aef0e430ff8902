package agent_test

import (
	"slices"
	"testing"

	"github.com/xpd-platform/xpd/pgcluster"
)

func TestAgent_reportsRolesWithMD5Passwords(t *testing.T) {
	t.Parallel()
	n := startCluster(t, 1, false)[0]
	exec(t, n.connectAdmin(), `SET password_encryption = md5; CREATE ROLE "Old app" LOGIN PASSWORD 'a'; CREATE ROLE no_login PASSWORD 'a';
RESET password_encryption; CREATE ROLE new_app LOGIN PASSWORD 'a'`)
	n.awaitReport("the role with an MD5 password", func(r pgcluster.Report) bool { return slices.Equal(r.MD5Roles, []string{`"Old app"`}) })
}
