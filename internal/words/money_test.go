package words_test

import (
	"testing"

	"github.com/xpd-platform/xpd/internal/words"
)

func TestMoney(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		minor          int64
		currency, want string
	}{
		{0, "EUR", "0.00 EUR"},
		{-5, "EUR", "-0.05 EUR"},
		{123456789, "USD", "1,234,567.89 USD"},
		{-100000, "EUR", "-1,000.00 EUR"},
		{-123456, "JPY", "-123,456 JPY"},
		{999, "JPY", "999 JPY"},
		{12345, "KWD", "12.345 KWD"},
	} {
		if got := words.Money(tt.minor, tt.currency); got != tt.want {
			t.Errorf("Money(%d, %s) = %s, want %s", tt.minor, tt.currency, got, tt.want)
		}
	}
}
