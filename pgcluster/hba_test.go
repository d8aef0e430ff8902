package pgcluster_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/xpd-platform/xpd/pgcluster"
)

func TestRedactHBARule(t *testing.T) {
	t.Parallel()
	for line, want := range map[string]string{
		"host\ta, b   +c ::1/128 md5 # note":                         "host a,b +c ::1/128 md5",
		`host  "a #b","replication" a@b 10.0.0.0  255.0.0.0 md5`:     `host "a #b","replication" a@b 10.0.0.0 255.0.0.0 md5`,
		`host  a b .example.com ldap ldapsuffix=", dc=a"`:            `host a b .example.com ldap ldapsuffix=", dc=a"`,
		`host  a b all ldap ldapbindpasswd="two words" ldapport=389`: "host a b all ldap ldapbindpasswd=(hidden) ldapport=389",
		`host  a b all radius "radiussecrets=two words"`:             "host a b all radius radiussecrets=(hidden)",
	} {
		if got := pgcluster.RedactHBARule(line); got != want {
			t.Errorf("RedactHBARule(%q) = %q, want %q", line, got, want)
		}
	}
}

func TestParseHBARule_rejects(t *testing.T) {
	t.Parallel()
	for line, want := range map[string]string{
		"":                                        "needs the fields",
		"include other.conf":                      "needs the fields",
		"local all all trust":                     "local rules",
		"hots a b all md5":                        "connection type",
		"host a b all scram":                      "unknown method",
		"host a b 10.0.0.1 md5":                   "10.0.0.1/32",
		"host a b 10.0.0.0/33 md5":                "invalid address",
		"host a b 10.0.0 md5":                     "invalid address",
		"host a, replication b all md5":           "physical replication",
		`host repli"cation" b all md5`:            "whole name",
		`host a b,"xpd" all reject`:               "xpd manages",
		"host a b,@admins all md5":                "include a file",
		`host "a b all md5`:                       "unclosed quote",
		`host a b all md5 \`:                      "backslash",
		"host a b all md5\nhost a b all trust":    "one line",
		"host a b all ldap ldapbindpasswd=SECRET": "plain text",
	} {
		_, err := pgcluster.ParseHBARule(line)
		if got := fmt.Sprint(err); !strings.Contains(got, want) || strings.Contains(got, "SECRET") {
			t.Errorf("ParseHBARule(%q) = %v, want %q", line, err, want)
		}
	}
}
