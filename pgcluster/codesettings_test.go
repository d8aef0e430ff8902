package pgcluster_test

import (
	"strings"
	"testing"

	"github.com/xpd-platform/xpd/pgcluster"
)

func TestRunsCode(t *testing.T) {
	t.Parallel()
	for setting, want := range map[string]bool{
		"archive_command=cp %p /a": true, "archive_cleanup_command=x": true, "recovery_end_command=x": true,
		"ssl_passphrase_command=x": true, "basebackup_to_shell.command=x": true, "archive_library=x": true,
		"session_preload_libraries=x": true, "shared_preload_libraries=pg_stat_statements,/tmp/x": true,
		"dynamic_library_path=/tmp": true, "jit_provider=../x": true, "plperl.on_init=x": true, "log_filename=../postgresql.auto.conf": true,

		"shared_preload_libraries=pg_stat_statements, auto_explain": false, "archive_command=": false,
		"archive_mode=on": false, "log_replication_commands=on": false, "ssl_passphrase_command_supports_reload=on": false,
	} {
		name, value, _ := strings.Cut(setting, "=")
		if got := pgcluster.RunsCode(name, value); got != want {
			t.Errorf("RunsCode(%s) = %t, want %t", setting, got, want)
		}
	}
}
