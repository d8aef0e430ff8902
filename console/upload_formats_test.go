package console_test

import (
	"net/url"
	"strings"
	"testing"
)

func TestUpload_keepsNumbersAndEnforcesLimits(t *testing.T) {
	t.Parallel()
	const path = "/console/upload"
	s := newShop(t)
	page := s.sendFile(path, "weights.json", `[{"user":"ann","event":"weighed","value":1.125},{"user":"ben","event":"weighed","value":"1.250"}]`, nil)
	shows(t, s.answer(path, page, url.Values{"decimal-mark": {"comma"}}).Body.String(), "ann: weighed 1.125,", "ben: weighed 1250,")

	deep := `[{"user":"ann","w":` + strings.Repeat(`{"a":`, 200) + "1" + strings.Repeat("}", 201) + "]"
	shows(t, s.sendFile(path, "deep.json", deep, nil).Body.String(), "exceeds the limit on nesting depth (100 levels)")
}
