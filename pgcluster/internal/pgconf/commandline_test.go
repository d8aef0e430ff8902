package pgconf

import (
	"maps"
	"testing"
)

func TestParseCommandLine_keepsHyphensInValues(t *testing.T) {
	t.Parallel()
	got := parseCommandLine([]string{"postgres", "--config-file=/srv/pg-data/postgresql.conf", "--cluster_name=15-shop"})
	want := map[string]string{"config_file": "/srv/pg-data/postgresql.conf", "cluster_name": "15-shop"}
	if !maps.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}
