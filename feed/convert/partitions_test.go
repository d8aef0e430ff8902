package convert_test

import (
	"strings"
	"testing"

	"github.com/xpd-platform/xpd/feed/convert"
)

func TestPartitions_areUnescaped(t *testing.T) {
	t.Parallel()
	for directory, want := range map[string]string{
		"v=d%27Ivoire": "d'Ivoire", "v=2026-01-31 10%3A00%3a00": "2026-01-31 10:00:00", "v=a%2Fb%3Dc": "a/b=c", "v=K%C3%B6ln": "Köln",
		"v=100%2525": "100%25", "v=50% off+1": "50% off+1", "v=100%fat": "100%fat", "%76=name": "name",
	} {
		plan, err := surveyFile(t, "to: {table: {name: t, columns: {n: integer, v: text}}}", directory+"/a.csv", "n\n1\n")
		if err == nil {
			err = plan.Parts(t.Context(), 2, 0, func(_ int, p *convert.Part, _ bool) error {
				if got := *p.Table[0][1]; got != want {
					t.Errorf("%s gives %q, want %q", directory, got, want)
				}
				return nil
			})
		}
		if err != nil {
			t.Errorf("%s: %v", directory, err)
		}
	}
}

func TestRemarks_nameSettingsOfTheFeed(t *testing.T) {
	t.Parallel()
	const row = "ann,2026-01-01T00:00:00Z\n"
	plan, err := surveyFile(t, "to: {events: {unit: u, occurred_at: at, type: bought}}", "a.csv", "u,at\n"+row+row)
	if err != nil {
		t.Fatal(err)
	}
	if remarks := strings.Join(plan.Remarks, "; "); strings.Contains(remarks, "--") || strings.Count(remarks, "to.events.item") != 2 {
		t.Errorf("the remarks are %q, want to.events.item twice and no flag of xpd import", remarks)
	}
}
