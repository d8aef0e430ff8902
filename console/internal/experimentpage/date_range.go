package experimentpage

import (
	"errors"
	"net/url"
	"time"

	"github.com/xpd-platform/xpd/console/internal/forms"
	"github.com/xpd-platform/xpd/console/internal/tables"
	"github.com/xpd-platform/xpd/console/internal/web"
	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/report/content"
)

// The query parameters that select the date range of the results, the health checks and the breakdowns.
const (
	firstDayParam = "from"    // the first day of a date range, in the viewer's time zone
	lastDayParam  = "through" // the last day of a date range
	beforeParam   = "before"  // instead of lastDayParam, the exact end of a date range
)

// dateRangeForm is the form that restricts the results to a date range.
type dateRangeForm struct {
	First, Last forms.Field
	Range       content.DateRange // zero unless the URL has a valid range
	IsOpen      bool              // the URL asks for the form or for a date range, valid or not
	Kept        url.Values        // the other parameters of the page, for hidden inputs
	Params      url.Values        // the parameters of the range, for links and other forms
}

func (f dateRangeForm) isValid() bool { return f.First.Problem == "" && f.Last.Problem == "" }

// readDateRange reads the date range from the URL.
func readDateRange(v *web.Visit) dateRangeForm {
	q := v.Request.URL.Query()
	form := dateRangeForm{
		First: forms.Field{Name: firstDayParam, Label: "First day", Type: "date", Value: q.Get(firstDayParam)},
		Last:  forms.Field{Name: lastDayParam, Label: "Last day", Type: "date", Value: q.Get(lastDayParam)},
		Kept:  selectParams(q, tabParam, "run", "baseline", "by", "days", "metric", web.DifferenceParam),
	}
	form.Params = selectParams(q, firstDayParam, lastDayParam, beforeParam)
	form.IsOpen = q.Has("range") || form.First.Value+form.Last.Value+q.Get(beforeParam) != ""
	end := form.Last.Value
	if last, err := time.Parse(time.DateOnly, end); err == nil {
		end = last.AddDate(0, 0, 1).Format(time.DateOnly)
	} else if end == "" {
		end = q.Get(beforeParam)
	}
	settings, err := content.ParseSettings(url.Values{"from": {form.First.Value}, "to": {end}, "tz": {v.Zone.String()}})
	switch invalid, isInvalid := errors.AsType[*experiment.InvalidError](err); {
	case !isInvalid:
		form.Range = settings.DateRange
	case invalid.Field == "from":
		form.First.Problem = "Enter a date, such as 2026-03-13."
	default:
		form.Last.Problem = "Enter a date that is not before the first day."
	}
	return form
}

// selectParams returns those of the named parameters that are not empty.
func selectParams(q url.Values, names ...string) url.Values {
	selected := url.Values{}
	for _, name := range names {
		if value := q.Get(name); value != "" {
			selected.Set(name, value)
		}
	}
	return selected
}

// ResultsBeforeURL returns the URL of the shown run's results up to a time.
func (p experimentPage) ResultsBeforeURL(end time.Time) string {
	u, _ := url.Parse(p.TabURL(resultsTab, p.Asked)) // TabURL returns a valid URL.
	return tables.WithParams(*u, firstDayParam, "", lastDayParam, "", beforeParam, end.UTC().Format(time.RFC3339Nano))
}
