package agent

import "testing"

func TestDisableUnitAdvice(t *testing.T) {
	t.Parallel()
	for unit, want := range map[string]string{
		"postgresql@15-main.service":      "run: echo manual > /etc/postgresql/15/main/start.conf && systemctl daemon-reload",
		"postgresql@15-shop-main.service": "run: echo manual > /etc/postgresql/15/shop-main/start.conf && systemctl daemon-reload",
		"postgresql-15.service":           "run: systemctl disable --now postgresql-15.service",
	} {
		if got := disableUnitAdvice(unit); got != want {
			t.Errorf("disableUnitAdvice(%s) = %q, want %q", unit, got, want)
		}
	}
}
