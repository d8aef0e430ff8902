package console_test

import (
	"net/url"
	"testing"

	"github.com/xpd-platform/xpd/experiment"
)

func TestUpload_promotesADownload(t *testing.T) {
	t.Parallel()
	const upload, download = "/console/upload/definitions", "/console/definitions.yaml"
	staging, production := newGuardedShop(t), newGuardedShop(t)
	source, target := staging.signInAs(t, "viewer"), production.signInAs(t, "experimenter")
	newRule := func(percent float64) experiment.FlagRule {
		rule := newBoolRule("", true)
		rule.Percent = &percent
		return rule
	}
	staging.putChat(t, newRule(20))
	production.putChat(t, newRule(10))
	w := target.sendFile(upload, "definitions.yaml", source.get(download).Body.String(), nil)
	checkShows(t, w, "change flag chat", "<del><code>10</code></del>", "<ins><code>20</code></ins>")
	checkShows(t, target.resubmitForm(upload, w, press("apply")), "Changes applied")

	production.putChat(t, newRule(0))
	checkShows(t, target.sendFile(upload, "definitions.yaml", source.get(download).Body.String(), nil), "Kept in this environment", "no changes to apply")

	staging.putChat(t, newRule(50))
	w = target.sendFile(upload, "definitions.yaml", source.get(download).Body.String(), nil)
	checkShows(t, w, "Conflicts", "Changed here")
	checkOmits(t, w.Body.String(), `value="apply"`)
	w = target.resubmitForm(upload, w, url.Values{"do": {"preview"}, "prefer": {"file"}})
	checkShows(t, w, "replaces a change of this environment")
	checkShows(t, target.resubmitForm(upload, w, press("apply")), "Changes applied")
	if percent := production.getChat(t).Rules[0].Percent; *percent != 50 {
		t.Errorf("the rollout is at %g %%, want 50 %%", *percent)
	}
}
