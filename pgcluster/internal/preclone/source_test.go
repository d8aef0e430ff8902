package preclone

import (
	"strings"
	"testing"
)

func TestParseSource(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]string{
		"postgres://cloner@db1":                                "postgres://cloner@db1:5432/postgres?connect_timeout",
		"postgresql://cloner@[::1]:5433/a%20b?sslmode=require": "postgresql://cloner@[::1]:5433/a%20b?sslmode=require&connect_timeout",
	} {
		if s, err := ParseSource(text); err != nil || !strings.HasPrefix(s.libpqURI("x"), want) {
			t.Errorf("%s: got %s and %v, want the prefix %s", text, s.libpqURI("x"), err, want)
		}
	}
	for _, text := range []string{
		"", "db1", "host=db1 password=hunter2", "postgres://db1", "postgres://cloner@", "postgres://cloner@db1,db2",
		"postgres://cloner:hunter2@db1", "postgres://cloner@db1?password=hunter2", "postgres://cloner:hunter2%@db1",
	} {
		if _, err := ParseSource(text); err == nil || strings.Contains(err.Error(), "hunter2") {
			t.Errorf("%s: got %v, want an error without the password", text, err)
		}
	}
}
