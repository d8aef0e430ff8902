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
		flag + "schedule: [{at: 2030-01-01T00:00:00Z}]": "f.yaml:6: every step of a schedule needs a percent",
		"flags: [{key: f, default: no}]":                "f.yaml:1: the default no is a string",
		"flags: [{key: f, default: 'no'}, {key: g, default: no, type: string}]": "",
		"flags: [{key: f, default: off, rules: [{value: basic}]}]":              "",
		flag + "when: '!staff'":            "",
		flag + "when: !!str vip && !staff": "",
		flag + "percent: 0.5":              "",
	} {
		_, problems := manifest.Parse("f.yaml", []byte(text), targeting.Rules())
		if (len(problems) == 0) != (want == "") || want != "" && !strings.HasPrefix(problems[0].Error(), want) {
			t.Errorf("%s\ngot %v, want %q", text, problems, want)
		}
	}
}

func TestParse_locatesAnInvalidTime(t *testing.T) {
	t.Parallel()
	const flag = "flags:\n- key: f\n  default: false\n  rules:\n  - value: true\n    schedule:\n    - {percent: 5, at: 2030-02-01T09:00:00Z}\n    - percent: 10\n      at: "
	for _, at := range []string{"2030-03-01 09:00:00Z", "2030-03-01", "2030-02-30T09:00:00Z", "tomorrow"} {
		_, problems := manifest.Parse("f.yaml", []byte(flag+at), targeting.Rules())
		if want := `f.yaml:9: "` + at + `" is not a valid time: write`; len(problems) != 1 || !strings.HasPrefix(problems[0].Error(), want) {
			t.Errorf("got %v, want %q", problems, want)
		}
	}
}
