package report_test

import (
	"slices"
	"testing"
	"time"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/testkit"
)

// Bots in b decide the first analysis. Each way of removing the bots' purchases also removes the verdict.
func TestInterim_followsVoidedEventsAndExclusions(t *testing.T) {
	t.Parallel()
	void := func(s *story, e experiment.Event) error { return s.VoidEvent(s.t.Context(), e.ID) }
	exclude := func(s *story, e experiment.Event) error { return s.ExcludeUnit(s.t.Context(), e.Unit, "bot") }
	for name, c := range map[string]struct {
		remove   func(*story, experiment.Event) error
		isMerged bool
		want     string
	}{
		"void": {void, false, "20/400 20/400"}, "void under a merged ID": {void, true, "20/400 20/400"},
		"exclude": {exclude, false, "20/400 20/360"}, "exclude a merged ID": {exclude, true, "20/400 20/360"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newStory(t, withPlan(1500))
			s.runStore(t)
			began, a, b := s.now(), s.exposeNewUnits("a", 400), s.exposeNewUnits("b", 400)
			s.recordPurchases(began, slices.Concat(a[:20], b[:20])...)
			var forged []experiment.Event
			for _, id := range b[20:60] {
				if c.isMerged {
					s.mergeIdentities(t, id, "account-"+id)
					id = "account-" + id
				}
				forged = append(forged, purchase(id, began, 100, "EUR"))
			}
			s.importEvents(t, forged...)
			s.advanceClock(2 * day)
			s.expectReport("20/400 60/400", "b beats a")
			for _, e := range forged {
				testkit.NoError(t, c.remove(s, e))
			}
			s.expectReport(c.want, "No winner yet")

			s.recordPurchases(began, a[20:30]...) // The new evaluation is final too.
			s.advanceClock(2 * time.Hour)
			s.expectReport(c.want)
		})
	}
}

func TestInterim_ignoresRemovalsOfOtherData(t *testing.T) {
	t.Parallel()
	s := newStory(t, withPlan(1500))
	began, a, b := s.now(), s.exposeNewUnits("a", 400), s.exposeNewUnits("b", 400)
	s.recordPurchases(began, slices.Concat(a[:20], b[:60])...)
	s.advanceClock(2 * day)
	s.expectReport("20/400 60/400", "b beats a")

	s.recordPurchases(began, a[20:60]...)
	others := []experiment.Event{purchase("stranger", began, 100, "EUR"), purchase(a[0], s.now(), 100, "EUR")}
	s.importEvents(t, others...)
	for _, e := range others {
		testkit.NoError(t, s.VoidEvent(t.Context(), e.ID))
	}
	testkit.NoError(t, s.ExcludeUnit(t.Context(), unit("stranger"), "staff"))
	s.advanceClock(2 * time.Hour)
	s.expectReport("20/400 60/400", "b beats a")
}
