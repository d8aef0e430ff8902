package console_test

import (
	"regexp"
	"strings"
	"testing"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/testkit"
)

// unitJargon matches the word "unit" with its context, but not the name of a field or the term "unit type".
var unitJargon = regexp.MustCompile(`(?i).{0,60}[ (]units?[ .,:;'](?:[^t]|t[^y]).{0,40}`)

func TestPages_nameTheUnitType(t *testing.T) {
	t.Parallel()
	const page = "/console/experiments/trial"
	s := newShop(t)
	_, err := s.store.CreateLayer(t.Context(), experiment.Layer{Key: "firms", UnitType: "company"})
	testkit.NoError(t, err)
	partial := newBoolRule("", true)
	partial.Percent = new(20.0)
	_, err = s.store.Flags().Put(t.Context(), experiment.FlagDefinition{
		Key: "chat", UnitType: "company", Default: experiment.BoolValue(false), Rules: []experiment.FlagRule{newBoolRule("vip", false), {Experiment: "trial"}, partial},
	}, 0)
	testkit.NoError(t, err)
	s.createDraft(t, "trial", "", func(d *experiment.Definition) {
		d.Layer, d.Treatments[1].Values = "firms", map[string]experiment.Value{"chat": experiment.BoolValue(true)}
	})
	check := func(paths ...string) {
		t.Helper()
		for _, path := range paths {
			text := s.readPageText(path)
			if found := unitJargon.FindAllString(text, -1); len(found) > 0 || !strings.Contains(text, "compan") {
				t.Errorf("%s does not name the unit type:\n%s", path, strings.Join(found, "\n"))
			}
		}
	}
	check(chatPage, page+"?done=created", page+"/steps/start", page+"/edit", "/console/new-experiment?flag=chat")
	s.applySteps(t, "trial", client.Start)
	check(chatPage, page+"?wait=1", page+"?tab=health&wait=1", page+"?tab=setup", page+"/edit", page+"/steps/pause", page+"/steps/switch-off", page+"/steps/stop")
	s.applySteps(t, "trial", client.Stop)
	check(chatPage, page+"?tab=setup", page+"/steps/new-run")
}
