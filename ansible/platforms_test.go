package ansible_test

import (
	"fmt"
	"testing"
)

// The test evaluates the role's variables with given facts. No test deploys to Ubuntu.
func TestPostgreSQL_platforms(t *testing.T) {
	t.Parallel()
	const template = "{{ postgresql_major }} {{ postgresql_from_debian_12 }} {{ postgresql_untested | join('+') }}"
	for _, tt := range []struct{ distribution, release, version, want string }{
		{"Ubuntu", "24", "", "16 False Ubuntu+PostgreSQL 16"},
		{"Ubuntu", "24", "15", "15 False Ubuntu"},
		{"Debian", "13", "16", "16 False PostgreSQL 16"},
		{"Debian", "13", "15", "15 True "},
	} {
		facts := fmt.Sprintf(`"ansible_distribution": %q, "ansible_distribution_major_version": %q`, tt.distribution, tt.release)
		vars := fmt.Sprintf(`{%s, "postgresql_hosts": [{%[1]s}], "postgresql_version": %q}`, facts, tt.version)
		if got := evaluate(t, template, vars, "roles/postgresql/vars/main.yml"); got != tt.want {
			t.Errorf("%+v: got %q", tt, got)
		}
	}
}
