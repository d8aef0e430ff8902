package main

import (
	"strings"
	"testing"

	"github.com/xpd-platform/xpd/cmd/pgctl/internal/exitcode"
)

func TestRestore_refusesFlagsThatDoNotFit(t *testing.T) {
	t.Parallel()
	for flags, want := range map[string]string{
		"--latest":                                        "give a destination",
		"--database shop":                                 "no restore target",
		"--latest --cluster --table orders":               "need --database",
		"--from /var/tmp/then --cluster":                  "need --database",
		"--latest --database shop --cluster":              "can't be used together",
		"--latest --database shop --from /var/tmp/then":   "can't be used together",
		"--latest --database shop --missing-rows":         "needs --table",
		"--latest --database shop --table t --where id=1": "need --missing-rows",
		"--latest --database shop --table t --as copy":    "does not work with --table",
		"--database shop --from password=secret":          "~/.pgpass",
		"--latest --database xpd --table assignment":      "only --cluster can restore it",
		"--latest --database shop --as template1":         "cannot be replaced",
	} {
		got := pgctl(t.Context(), serveReadOnly(t, newHealthyNode(t)), nil, strings.Fields("restore "+flags)...)
		if text := got.transcript(flags); got.code != exitcode.Failed || !strings.Contains(strings.Join(strings.Fields(text), " "), want) {
			t.Errorf("want %q:\n%s", want, text)
		}
	}
}
