package display_test

import (
	"testing"

	"github.com/xpd-platform/xpd/console/internal/display"
)

func TestNameUnits(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct{ text, unitType, want string }{
		{"Units keep a unit's value (units).", "", "Users keep a user's value (users)."},
		{"All units, and each unit.", "company", "All companies, and each company."},
		{"A unit has a unit type and a unit ID.", "account", "An account has a unit type and an account ID."},
		{"The unit types of max_units are united in a unit of the type user.", "device", "The unit types of max_units are united in a unit of the type user."},
	} {
		if got := display.NameUnits(tt.text, tt.unitType); got != tt.want {
			t.Errorf("%q for %q is %q, want %q", tt.text, tt.unitType, got, tt.want)
		}
	}
}
