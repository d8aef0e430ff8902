package manifest_test

import (
	"strings"
	"testing"

	"github.com/xpd-platform/xpd/client/manifest"
	"github.com/xpd-platform/xpd/experiment/targeting"
)

func TestParse_refusesYAMLThatChangesAnAudience(t *testing.T) {
	t.Parallel()
	const flag = "flags:\n- key: f\n  default: false\n  rules:\n  - value: true\n    "
	for text, want := range map[string]string{
		flag + "when: !staff":                           "f.yaml:6: YAML drops an exclamation mark",
		flag + `when: ! segment("staff")`:               "f.yaml:6: YAML drops an exclamation mark",
		"\ufeffsegments: [{key: s, rule: ! staff}]\r\n": "f.yaml:1: YAML drops an exclamation mark",
		flag + "when:":                                  "f.yaml:6: when is empty",
		flag + "percent:":                               "f.yaml:6: percent is empty",
		flag + "percent: 010":                           "f.yaml:6: percent must be a plain number",
		flag + "schedule: [{percent: 10%}]":             "f.yaml:6: percent must be a plain number",
		flag + "when: '!staff'":                         "",
		flag + "when: !!str vip && !staff":              "",
		flag + "percent: 0.5":                           "",
	} {
		_, problems := manifest.Parse("f.yaml", []byte(text), targeting.Rules())
		if (len(problems) == 0) != (want == "") || want != "" && !strings.HasPrefix(problems[0].Error(), want) {
			t.Errorf("%s\ngot %v, want %q", text, problems, want)
		}
	}
}
