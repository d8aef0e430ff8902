package manifest_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/xpd-platform/xpd/client/manifest"
)

func TestParse_refusesAmbiguousFilterValues(t *testing.T) {
	t.Parallel()
	const metric = "metrics:\n- key: m\n  kind: count\n  event: visit\n  where: {v: %s}\n"
	for value, want := range map[string]string{
		`2.10`: `write "2.10" for the text, or 2.1 for the number`, `01067`: `write "01067" for the text, or 1067 for the number`,
		`01089`: `or 1089 for`, `+49`: `or 49 for`, `12e5`: `or 1200000 for`, `0x1F`: `or 31 for`, `12345678901234567891`: `is ambiguous`,
		`"2.10"`: "", `"01067"`: "", `2.1`: "", `4.0`: "", `10115`: "", `1e+21`: "", `true`: "", `1.2.3`: "",
	} {
		for _, rest := range []string{"", "key: e\nlayer: shop\ntreatments: [{key: a, control: true, weight: 1}, {key: b, weight: 1}]\n"} {
			_, problems := manifest.Parse("a.yaml", fmt.Appendf(nil, metric+"%s", value, rest), nil)
			isRefused := len(problems) == 1 && problems[0].Line == 5 && strings.Contains(problems[0].Reason, want)
			if want == "" && len(problems) > 0 || want != "" && !isRefused {
				t.Errorf("the value %s gives the problems %v, want %q", value, problems, want)
			}
		}
	}
}
