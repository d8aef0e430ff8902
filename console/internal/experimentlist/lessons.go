package experimentlist

import (
	"slices"
	"time"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/console/internal/charts"
	"github.com/xpd-platform/xpd/console/internal/display"
	"github.com/xpd-platform/xpd/console/internal/results"
	"github.com/xpd-platform/xpd/console/internal/web"
	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/report/content"
)

// lessonsPage summarizes the outcomes of the experiments that stopped within the last year.
type lessonsPage struct {
	summaryList

	Counts   []lessonCount
	Known    int // the number of experiments that have a summary
	Answered int // the number of experiments with a significant result
	Won      int // the number of experiments in which a treatment beat the control
	Harmful  int // the number of winners that harmed a guardrail
	Shipped  int // the number of experiments that shipped a treatment
	Holdouts []holdoutLink
}

// lessonCount is the number of experiments with one outcome.
type lessonCount struct {
	Verdict display.Label
	N       int
	Share   string
	Bar     float64 // the width of the share's bar
}

// holdoutLink links to the holdout report of the domain Key. Share is the size of the holdout. From is the report's first day,
// a year ago, or empty if the domain has changed since then.
type holdoutLink struct{ Key, Share, From string }

func serveLessons(v *web.Visit) (err error) {
	var page lessonsPage
	since := v.Server.Now().AddDate(-1, 0, 0)
	experiments, err := v.API.Experiments(v.Ctx, "")
	if err != nil {
		return err
	}
	experiments = slices.DeleteFunc(experiments, func(e client.Experiment) bool {
		return e.AA || e.Run == nil || e.Run.StoppedAt == nil || !e.Run.StoppedAt.After(since)
	})
	if page.summaryList, err = summarizeExperiments(v, experiments, summaryBudget(v)); err != nil {
		return err
	}
	slices.SortStableFunc(page.Rows, func(a, b summaryRow) int { return b.Run.StoppedAt.Compare(*a.Run.StoppedAt) })
	page.countOutcomes()
	domains, err := v.API.Targets().Domains(v.Ctx)
	if err != nil {
		return err
	}
	for _, d := range domains {
		link := holdoutLink{Key: d.Key, Share: display.Percent(float64(d.Holdout) / experiment.SlotCount)}
		if d.UpdatedAt.Before(since) {
			link.From = since.In(v.Zone).AddDate(0, 0, 1).Format(time.DateOnly)
		}
		if d.Holdout > 0 {
			page.Holdouts = append(page.Holdouts, link)
		}
	}
	return v.ShowOrPart("lessons", "Last year's experiments", page)
}

func (p *lessonsPage) countOutcomes() {
	counts := make(map[content.Outcome]int)
	for _, row := range p.Rows {
		if row.Gist != nil {
			counts[row.Gist.Outcome]++
			p.Known++
			if row.Gist.Outcome == content.OutcomeWon && len(HarmedGuardrails(row.Gist)) > 0 {
				p.Harmful++
			}
		}
		if row.Outcome.Ship != "" {
			p.Shipped++
		}
	}
	p.Won, p.Answered = counts[content.OutcomeWon], counts[content.OutcomeWon]+counts[content.OutcomeLost]
	for _, outcome := range []content.Outcome{content.OutcomeWon, content.OutcomeLost, content.OutcomeEven, content.OutcomeOpen, content.OutcomeUntrusted} {
		share := float64(counts[outcome]) / float64(max(1, p.Known))
		ended := summaryRow{client.Experiment{Run: &client.Run{StoppedAt: &time.Time{}}}, &content.Gist{Outcome: outcome}}
		p.Counts = append(p.Counts, lessonCount{ended.Verdict(), counts[outcome], display.Percent(share), charts.RoundPixel(results.StepWidth * share)})
	}
}
