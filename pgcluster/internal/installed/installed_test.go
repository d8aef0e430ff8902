package installed_test

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/xpd-platform/xpd/pgcluster/internal/installed"
)

// The test is not parallel, because executing a script fails with ETXTBSY while another test's child process holds the
// script open for writing.
func TestCriteria_Find(t *testing.T) { //nolint:paralleltest // see above
	for _, tt := range []struct {
		debian, versions string
		data, bin        string
		untried          bool
		want             string
	}{
		{debian: "13.1", versions: "15 17", want: "found 17"},
		{debian: "13.1", versions: "15 17", data: "15\n", want: "found 15"},
		{debian: "13.1", versions: "17 19", want: "found 17"},
		{debian: "13.1", versions: "17 19", untried: true, want: "found 19"},
		{debian: "trixie/sid", versions: "16", want: "found 16"}, // Ubuntu 24.04
		{debian: "12.9", versions: "15 16", want: "found 15"},
		{debian: "12.9", versions: "15 16", untried: true, want: "found 16"},
		{debian: "13.1", versions: "16 19", want: "found 16"},
		{debian: "13.1", versions: "16 17", data: "16", want: "found 16"},
		{debian: "13.1", versions: "19", want: "has not been tested with xpd, which supports 15, 17 and 18: use a supported version, or pass --pg-untried"},
		{debian: "13.1", versions: "14", bin: "14", untried: true, want: "PostgreSQL 14 is too old"},
		{debian: "13.1", versions: "17", data: "9.6", want: "data: PostgreSQL 9 is too old"},
		{debian: "13.1", versions: "15 17", data: "15", bin: "17", want: "are version 17: omit --pg-bin, or set it to the binaries of version 15"},
		{debian: "13.1", versions: "17", bin: "15", want: "cannot run PostgreSQL in"},
		{debian: "13.1", versions: "17", data: "15", want: "data requires PostgreSQL 15, which is not installed on this host: run apt-get install postgresql-15, from the packages of Debian 12"},
		{debian: "12.9", versions: "15", data: "17", want: "apt-get install postgresql-17, from the PostgreSQL project's own packages"},
		{debian: "13.1", want: "apt-get install postgresql-17,"},
		{debian: "forky/sid", want: "apt-get install postgresql-18,"},
	} {
		w := installed.Criteria{Root: t.TempDir(), Untried: tt.untried}
		files := map[string]string{"etc/debian_version": tt.debian + "\n"}
		for major := range strings.FieldsSeq(tt.versions) {
			files["usr/lib/postgresql/"+major+"/bin/postgres"] = "#!/bin/sh\necho 'postgres (PostgreSQL) " + major + ".3 (Debian)'\n"
		}
		for name, text := range files {
			path := filepath.Join(w.Root, name)
			if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
				t.Fatal(err)
			}
			if err := os.WriteFile(path, []byte(text), 0o755); err != nil {
				t.Fatal(err)
			}
		}
		if tt.bin != "" {
			w.Dir = filepath.Join(w.Root, "usr/lib/postgresql", tt.bin, "bin")
		}
		var found installed.PostgreSQL
		w, err := w.ForData("data", []byte(tt.data))
		if err == nil {
			found, err = w.Find()
		}
		if got := fmt.Sprint("found ", found.Major, err); !strings.Contains(got, tt.want) {
			t.Errorf("%+v: %s", tt, got)
		}
	}
}
