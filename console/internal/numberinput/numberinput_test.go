package numberinput_test

import (
	"math"
	"math/rand/v2"
	"testing"

	"github.com/xpd-platform/xpd/console/internal/numberinput"
)

func TestParseFloat(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]float64{
		"6000": 6000, "6 000": 6000, "6\u00a0000": 6000, "6'000": 6000, "1,000,000": 1e6, "1.000.000": 1e6, "1,234.5": 1234.5, "1.234,5": 1234.5,
		"12,5": 12.5, "0.125": 0.125, "0,125": 0.125, ".5": 0.5, "1.1250": 1.125, "1234.567": 1234.567, "−3": -3, "1e3": 1000,
	} {
		if got, err := numberinput.ParseFloat(text); got != want || err != nil {
			t.Errorf("%q = %g, %v; want %g", text, got, err, want)
		}
	}
	const notNumber = "enter a number, such as 5 or 4.5"
	for text, want := range map[string]string{
		"6.000": "6.000 is ambiguous: enter 6000 or 6", "12,500": "12,500 is ambiguous: enter 12500 or 12.5", "-1.125": "-1.125 is ambiguous: enter -1125 or -1.1250",
		"": notNumber, "ten": notNumber, "NaN": notNumber, "Inf": notNumber, "1e399": notNumber, "0x10": notNumber, "5 10": notNumber, "1,2,3": notNumber, "1.2,345": notNumber,
	} {
		if got, err := numberinput.ParseFloat(text); err == nil || err.Error() != want {
			t.Errorf("%q = %g, %v; want the error %q", text, got, err, want)
		}
	}
}

// A form must accept every number that it shows.
func TestFormat_roundTrips(t *testing.T) {
	t.Parallel()
	random := rand.New(rand.NewPCG(1, 2))
	for range 10_000 {
		n := float64(random.IntN(2_000_000)-1_000_000) / math.Pow10(random.IntN(7))
		if got, err := numberinput.ParseFloat(numberinput.Format(n)); got != n || err != nil {
			t.Fatalf("%g is shown as %s, which is read as %g, %v", n, numberinput.Format(n), got, err)
		}
	}
}
