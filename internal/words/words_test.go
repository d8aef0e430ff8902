package words_test

import (
	"math"
	"testing"
	"time"

	"github.com/xpd-platform/xpd/internal/words"
)

func TestWords(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct{ got, want string }{
		{words.Count(1234567), "1,234,567"},
		{words.Count(-123456), "-123,456"},
		{words.CountNoun(1, "hour"), "1 hour"},
		{words.CountNoun(2000, "day"), "2,000 days"},
		{words.Plural("company"), "companies"},
		{words.Plural("buy"), "buys"},
		{words.Plural("sales"), "sales"},
		{words.Significant(0.0123, 3), "0.0123"},
		{words.Significant(-12.345, 3), "-12.3"},
		{words.Significant(99.99, 3), "100"},
		{words.Significant(1234.5, 3), "1,235"},
		{words.Significant(1234.5, 6), "1,234.5"},
		{words.Significant(1e19, 3), "10,000,000,000,000,000,000"},
		{words.Significant(-1e-12, 3), "0"},
		{words.Significant(math.Inf(1), 3), "+Inf"},
		{words.Compact(0, 3), "0"},
		{words.Compact(999.7, 3), "1,000"},
		{words.Compact(12345678, 6), "1.235e+07"},
		{words.Compact(-0.0000123, 3), "-1.23e-05"},
		{words.Percent(0.12345), "12.3 %"},
		{words.Percent(1), "100 %"},
		{words.PValue(0.05), "0.0500"},
		{words.PValue(0.00009), "<0.0001"},
		{words.Size(1023), "1023 B"},
		{words.Size(1<<20 - 1), "1 MB"},
		{words.Size(3 << 29), "1.5 GB"},
		{words.CoarseDuration(50 * time.Hour), "2 days"},
		{words.CoarseDuration(time.Minute), "1 minute"},
		{words.CoarseDuration(-time.Hour), "0 seconds"},
		{words.Elapsed(420 * time.Millisecond), "0.4 s"},
		{words.Elapsed(12 * time.Second), "12 s"},
		{words.Elapsed(200 * time.Second), "3 minutes"},
		{words.ExactDuration(90 * time.Minute), "1h30m"},
		{words.ExactDuration(time.Hour), "1h"},
	} {
		if tt.got != tt.want {
			t.Errorf("%q, want %q", tt.got, tt.want)
		}
	}
}
