package ansible_test

import (
	"os"
	"os/exec"
	"strings"
	"testing"
)

// evaluate returns the output of an Ansible template, with the variables in vars and in the files.
func evaluate(t *testing.T, template, vars string, files ...string) string {
	t.Helper()
	if _, err := exec.LookPath("ansible"); err != nil {
		t.Skip("Ansible is not installed: make test-cluster installs it")
	}
	args := []string{"localhost", "-i", "localhost,", "-c", "local", "-m", "debug", "-a", `msg="<` + template + `>"`}
	for _, file := range files {
		args = append(args, "-e", "@"+file)
	}
	cmd := exec.CommandContext(t.Context(), "ansible", append(args, "-e", vars)...)
	cmd.Env = append(os.Environ(), "LC_ALL=C.UTF-8")
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	_, value, _ := strings.Cut(string(out), "<")
	value, _, _ = strings.Cut(value, ">")
	return value
}

func TestExtensions_packages(t *testing.T) {
	t.Parallel()
	for vars, want := range map[string]string{
		`{"postgresql_version": 17, "postgresql_extensions": ["pg_cron", "repack", "postgis", "vector", "pgvector"]}`: "postgresql-17-cron " +
			"postgresql-17-postgis-3 postgresql-17-pgvector postgresql-17-repack",
		`{"postgresql_version": "15", "postgresql_beside": 17, "postgresql_extensions": ["pg_cron"]}`: "postgresql-15-cron postgresql-17-cron",
	} {
		got := evaluate(t, "{{ postgresql_extension_packages | join(' ') }}", vars, "roles/postgresql/defaults/main.yml", "roles/postgresql/vars/main.yml")
		if got != want {
			t.Errorf("with %s, the packages are %q, want %q", vars, got, want)
		}
	}
}
