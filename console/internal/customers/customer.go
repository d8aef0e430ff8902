package customers

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/console/internal/display"
	"github.com/xpd-platform/xpd/console/internal/forms"
	"github.com/xpd-platform/xpd/console/internal/web"
	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/access"
)

// customerPage is the user lookup, which explains the treatments of one unit.
type customerPage struct {
	forms.Errors

	Type, ID   string           // the unit type and the ID to look up
	Attributes string           // the attributes that the application would send, one per line
	Types      []string         // the unit types to choose from
	Found      *customerProfile // nil until the viewer has looked up an ID
	Asked      string           // the key of the experiment to explain
	Steps      []forms.Option   // the steps of that explanation
}

// maxTimelineEntries limits the timeline entries on one page.
const maxTimelineEntries = 200

// customerProfile is everything that xpd knows about a customer, formatted for display.
type customerProfile struct {
	client.History

	Others []client.Unit             // merged IDs, other than the requested ID
	Gets   []currentTreatment        // the decision of each experiment for the customer
	Flags  []experiment.FlagDecision // the value of each flag, with its explanation
	Knows  bool                      // the viewer is allowed to see Gets
	Offers []client.Recommendations  // the items that each model recommends
	Orders []order
	Days   []timelineDay
	Before int // the offset of the next older timeline page, or 0 if there is none
}

// Nothing reports whether xpd has no data about the customer.
func (p customerProfile) Nothing() bool {
	return len(p.Assignments)+len(p.Events)+len(p.Others)+len(p.Attributes) == 0 && p.Excluded == ""
}

// order summarizes the purchase events that share an order ID.
type order struct {
	ID        string
	At        time.Time
	Total     string
	Discounts string
	State     string // "refunded", "partly refunded", "cancelled", or empty for a normal order
}

// timelineDay holds the timeline entries of one day.
type timelineDay struct {
	At      time.Time
	Moments []timelineEntry
}

// timelineEntry is one line of a timeline.
type timelineEntry struct {
	At     time.Time
	Sign   string // the symbol in front of the text
	Text   string
	Detail string
	Link   string // the key of the experiment to link to
	Unit   string // the merged ID that the entry belongs to, if not the requested ID
}

func serveCustomer(v *web.Visit) error {
	if !v.May(access.RoleExperimenter, access.RoleAssign) {
		return web.MissingRoleError("experimenter or assign")
	}
	ctx, cancel := v.PageContext()
	defer cancel()
	page := &customerPage{
		Errors: forms.NewErrors(), Attributes: web.NormalizeInput(v.Request.FormValue("attributes")), Asked: v.Request.FormValue("why"),
		Type: cmp.Or(v.Request.FormValue("type"), "user"), ID: strings.TrimSpace(v.Request.FormValue("id")), Types: []string{"user"},
	}
	// Ignore errors: a user who may look up customers may lack access to experiments.
	if layers, err := v.API.Layers(ctx); err == nil {
		for _, l := range layers {
			page.Types = append(page.Types, l.UnitType)
		}
		page.Types = append(page.Types, page.Type) // A flag can have a unit type that no layer has.
		slices.Sort(page.Types)
		page.Types = slices.Compact(page.Types)
	}
	if page.ID == "" {
		return v.Show(http.StatusOK, "customer", "User lookup", page)
	}
	h, err := v.API.UnitHistory(ctx, client.Unit{Type: page.Type, ID: page.ID})
	if err == nil {
		skip, _ := strconv.Atoi(v.Request.FormValue("before")) // an invalid offset starts at the newest entry
		page.Found = newCustomerProfile(h, v.Zone, max(0, skip))
		page.Found.Offers = recommendationsFor(ctx, v.API, h.Unit)
		err = page.explain(ctx, v)
	}
	if err := page.AddUnitAPIError(err, "attributes"); err != nil {
		return err
	}
	return v.Show(page.Status(), "customer", page.ID, page)
}

// explain adds the customer's current treatments, and the step-by-step explanation if one was requested.
func (p *customerPage) explain(ctx context.Context, v *web.Visit) (err error) {
	attributes := map[string]any{}
	for line := range strings.Lines(p.Attributes) {
		name, text, _ := strings.Cut(line, ":")
		var list []any // attributes can be lists, which ParseValues does not support
		if json.Unmarshal([]byte(text), &list) == nil {
			attributes[strings.TrimSpace(name)] = list
			continue
		}
		for name, value := range p.Problems.ParseValues("attributes", line) {
			attributes[name] = value
		}
	}
	if p.Found.Gets, p.Found.Knows, err = currentTreatments(ctx, v.API, p.Found.History, attributes); err != nil || !p.Found.Knows {
		return err
	}
	flags, err := v.API.Flags().Explain(ctx, client.Question{Unit: p.Found.Unit, Attributes: attributes})
	p.Found.Flags = slices.DeleteFunc(flags, func(d experiment.FlagDecision) bool { return d.Source == experiment.SourceWrongUnitType })
	if err != nil || p.Asked == "" {
		return err
	}
	found, err := v.API.Explain(ctx, p.Asked, client.Question{Unit: p.Found.Unit, Attributes: attributes})
	for _, step := range found.Steps {
		p.Steps = append(p.Steps, forms.Option{Key: stepName(step), Text: cmp.Or(map[string]string{"true": "yes", "false": "no"}[step.Found], step.Found)})
	}
	return err
}

// newCustomerProfile formats a customer's history. The timeline omits the newest skip entries.
func newCustomerProfile(h client.History, zone *time.Location, skip int) *customerProfile {
	superseded := supersededPurchases(h)
	p := &customerProfile{History: h, Orders: summarizeOrders(slices.DeleteFunc(slices.Clone(h.Events), superseded), h)}
	for _, id := range h.IDs {
		if id != h.Unit {
			p.Others = append(p.Others, id)
		}
	}
	var entries []timelineEntry
	for _, a := range h.Assignments {
		mergedID := otherID(h, a.Unit)
		if a.ExposedAt != nil {
			text := fmt.Sprintf("Exposed to “%s” in the experiment", a.Treatment)
			entries = append(entries, timelineEntry{At: *a.ExposedAt, Sign: "◆", Text: text, Link: a.Experiment, Unit: mergedID})
		}
		if a.ExposedAt == nil || a.ExposedAt.Sub(a.AssignedAt) > time.Minute {
			text := fmt.Sprintf("Assigned to “%s” in the experiment", a.Treatment)
			entries = append(entries, timelineEntry{At: a.AssignedAt, Sign: "◇", Text: text, Link: a.Experiment, Unit: mergedID})
		}
	}
	for _, e := range h.Events {
		entry := describeEvent(e)
		if superseded(e) {
			entry.Text += " (sent by a browser client; ignored because a more trusted sender reported the order)"
		}
		entry.Unit = otherID(h, e.Unit)
		entries = append(entries, entry)
	}
	slices.SortStableFunc(entries, func(a, b timelineEntry) int { return b.At.Compare(a.At) })
	if entries = entries[min(skip, len(entries)):]; len(entries) > maxTimelineEntries {
		entries, p.Before = entries[:maxTimelineEntries], skip+maxTimelineEntries
	}
	for _, entry := range entries {
		y, m, d := entry.At.In(zone).Date()
		at := time.Date(y, m, d, 0, 0, 0, 0, zone)
		if n := len(p.Days); n == 0 || !p.Days[n-1].At.Equal(at) {
			p.Days = append(p.Days, timelineDay{At: at})
		}
		last := &p.Days[len(p.Days)-1]
		last.Moments = append(last.Moments, entry)
	}
	return p
}

// supersededPurchases returns a predicate for the events that reports ignore, because a more trusted sender reported the
// order's total. A server is trusted most, then a browser client with a signed user token, then one without.
func supersededPurchases(h client.History) func(client.Event) bool {
	browserSenders := []string{experiment.SenderSignedPage.String(), experiment.SenderUnsignedPage.String()}
	rank := func(e client.Event) int { return slices.Index(browserSenders, h.PageEvents[e.ID]) } // -1 for a server
	bestRanks := map[string]int{}                                                                // the rank of the most trusted sender of a total, by order ID
	for _, e := range h.Events {
		isTotal := e.Type == experiment.EventPurchase && e.OrderID != "" && e.ItemsTotal != nil && *e.ItemsTotal >= 0
		if best, ok := bestRanks[e.OrderID]; isTotal && (!ok || rank(e) < best) {
			bestRanks[e.OrderID] = rank(e)
		}
	}
	return func(e client.Event) bool {
		best, ok := bestRanks[e.OrderID]
		return ok && rank(e) > best
	}
}

// otherID returns the ID of u, or "" if u is the requested unit.
func otherID(h client.History, u client.Unit) string {
	if u == h.Unit {
		return ""
	}
	return u.ID
}

// describeEvent converts an event to a timeline entry.
func describeEvent(e client.Event) timelineEntry {
	out := timelineEntry{At: e.OccurredAt, Sign: "•", Text: "Event “" + e.Type + "”", Detail: describeProperties(e)}
	switch {
	case e.Type == experiment.EventSession:
		out.Sign, out.Text = "→", "Started a session"
	case e.Type == experiment.EventPurchase && e.ItemsTotal != nil:
		out.Sign, out.Text = "€", describePurchase(e)
		if e.Currency != "EUR" {
			out.Sign = "$"
		}
	}
	return out
}

func describePurchase(e client.Event) string {
	orderID := ""
	if e.OrderID != "" {
		orderID = " " + e.OrderID
	}
	total, discount := *e.ItemsTotal, int64(0)
	if e.Discounts != nil {
		discount = *e.Discounts
	}
	paid := display.FormatMoney(float64(total-discount), e.Currency)
	switch {
	case total < 0:
		return fmt.Sprintf("Received a refund of %s for the order%s", display.FormatMoney(float64(discount-total), e.Currency), orderID)
	case total == 0 && orderID != "":
		return "Cancelled the order" + orderID
	case discount > 0:
		return fmt.Sprintf("Ordered%s for %s, after %s off", orderID, paid, display.FormatMoney(float64(discount), e.Currency))
	}
	return fmt.Sprintf("Ordered%s for %s", orderID, paid)
}

func describeProperties(e client.Event) string {
	var parts []string
	if e.Value != nil {
		parts = append(parts, display.Significant(*e.Value, 6))
	}
	for _, name := range slices.Sorted(maps.Keys(e.Properties)) {
		parts = append(parts, fmt.Sprintf("%s: %v", name, e.Properties[name].Any()))
	}
	return strings.Join(parts, ", ")
}

// recommendationsFor returns each model's recommendations for a unit. It ignores errors, because a user who may look up
// units may lack access to models, and the rest of the page works without them.
func recommendationsFor(ctx context.Context, api *client.Client, u client.Unit) []client.Recommendations {
	models, _ := api.Models().List(ctx)
	var recommendations []client.Recommendations
	for _, m := range models {
		if result, err := api.Models().Recommend(ctx, client.RecommendQuery{Unit: u, Model: m.Name}); err == nil {
			recommendations = append(recommendations, result)
		}
	}
	return recommendations
}
