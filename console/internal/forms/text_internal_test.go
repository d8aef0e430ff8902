package forms

import (
	"strings"
	"testing"
)

func TestParseFilter_refusesAmbiguousNumbers(t *testing.T) {
	t.Parallel()
	for value, want := range map[string]string{`2.10`: "", `12e5`: "", `"2.10"`: `"2.10"`, `01067`: `"01067"`, `2.1`: `2.1`, `4.0`: `4.0`, `1.1250`: `1.125`} {
		errs := Problems{}
		where := errs.ParseFilter("where", "device: mobile\nv: "+value)
		if isRefused := strings.Contains(errs["where"], `"`+value+`" for the text`); isRefused != (want == "") || !isRefused && (*where)["v"].Literal() != want {
			t.Errorf("the value %s gives %v and the problems %v, want %q", value, where, errs, want)
		}
	}
}
