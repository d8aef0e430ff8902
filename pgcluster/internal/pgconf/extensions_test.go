package pgconf

import (
	"strings"
	"testing"
)

func TestPostgreSQLConf_cronWorkers(t *testing.T) {
	t.Parallel()
	const libraries, workers = "shared_preload_libraries", "cron.use_background_workers"
	for _, tt := range []struct {
		settings map[string]string
		want     string // the value of workers, or "" if the file must not set it
	}{
		{map[string]string{libraries: "pg_stat_statements"}, ""},
		{map[string]string{libraries: "pg_cron_other"}, ""},
		{map[string]string{libraries: "pg_stat_statements,pg_cron"}, "on"},
		{map[string]string{libraries: `auto_explain, "$libdir/pg_cron.so"`}, "on"},
		{map[string]string{libraries: "pg_cron", "cron.host": "/var/run/postgresql"}, "on"},
		{map[string]string{libraries: "pg_cron", "cron.host": "/xpd/run/"}, ""},
		{map[string]string{libraries: "pg_cron", "cron.host": "db.example"}, ""},
		{map[string]string{libraries: "pg_cron", workers: "off"}, "off"},
	} {
		conf := Node{Settings: tt.settings, SocketDir: "/xpd/run"}.PostgreSQLConf(Detached())
		_, rest, _ := strings.Cut(conf, workers+" = '")
		if got, _, _ := strings.Cut(rest, "'"); got != tt.want {
			t.Errorf("with %v, %s = %q, want %q", tt.settings, workers, got, tt.want)
		}
	}
}
