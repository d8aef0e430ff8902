package clientinput_test

import (
	"encoding/json"
	"testing"

	"github.com/xpd-platform/xpd/experiment/internal/clientinput"
)

func TestProperties_keepEveryDigitOfAnInteger(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		name, text string
		want       any
	}{
		{"id", "9223372036854775807", int64(9223372036854775807)},
		{"id", "18446744073709551615", "18446744073709551615"},
		{"id", "-9223372036854775809", "-9223372036854775809"},
		{"id", "100000000000000000000", 1e20}, // Go and JavaScript encode the float in this way.
		{"id", "1.8446744073709552e19", 1.8446744073709552e19},
		{"item", "100000000000000000000", "100000000000000000000"},
	} {
		got, dropped := clientinput.Properties(map[string]json.RawMessage{tt.name: json.RawMessage(tt.text)})
		if got[tt.name].Any() != tt.want || len(dropped) > 0 {
			t.Errorf("%s of %s is %#v, want %#v; dropped: %v", tt.name, tt.text, got[tt.name].Any(), tt.want, dropped)
		}
	}
}
