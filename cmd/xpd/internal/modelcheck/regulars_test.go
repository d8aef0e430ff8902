package modelcheck

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/uuid"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/shopmodel"
	"github.com/xpd-platform/xpd/internal/testkit"
	"github.com/xpd-platform/xpd/report/content"
)

const (
	regularCount = 400

	bannerKey = "banner" // has kept attributes, a weight change and a limited history
	plainKey  = "plain"  // has no variance reduction
)

var (
	weightsChangedAt = startedAt.Add(8 * day)
	keptAttributes   = []string{"member", "tier"} // Events have a property member too.
)

// listRegularChecks returns the reports of each experiment. Only the experiment with the key experimentKey has many metrics.
func listRegularChecks() map[string][]check {
	tolerant := content.Settings{Tolerance: new(5*day + 2*time.Minute), AfterStop: 2*day + 12*time.Hour, Days: 1}
	all := map[string][]check{
		experimentKey: {{"of regulars", lastRound, content.Settings{}}},
		bannerKey: {
			{"by attribute", lastRound, content.Settings{By: "member", Tolerance: new(time.Duration(0))}},
			{"by two dimensions", lastRound, content.Settings{By: "tier,experiment:" + experimentKey}},
			{"with tolerance", lastRound, tolerant},
		},
		plainKey: {{"without adjustment", lastRound, content.Settings{By: "experiment:" + bannerKey + ",unit:returning"}}},
	}
	if isThorough() {
		all[experimentKey] = append(all[experimentKey], check{"of regulars with tolerance", lastRound, tolerant},
			check{"of returning regulars", lastRound, content.Settings{By: "unit:returning"}})
	}
	return all
}

// TestReports_matchModelForRegulars covers the rules that need many customers with a long history, or real assignment requests: the
// automatic adjustment, strata, and breakdowns by kept attributes and by other experiments. Each batch of seeds has one shop.
func TestReports_matchModelForRegulars(t *testing.T) {
	t.Parallel()
	if *oneSeed >= 0 || *onePath != "" {
		t.Skip("the flags select stories of TestReports_matchModel")
	}
	for seed := *firstSeed; seed < *firstSeed+*seedCount; seed += seedsPerBatch {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			t.Parallel()
			f, customers := startFixture(t, chooseEngines(seed)...), newRegulars(seed)
			var figures []string
			for _, m := range f.playRegulars(customers) {
				figures = append(figures, fmt.Sprint(m.group.treatment, " in ", m))
			}
			if len(figures) > 0 {
				t.Errorf("%d figures differ from the model:\n%s\nReplay: go test ./cmd/xpd/internal/modelcheck -run=Regulars -first=%d -seeds=%d",
					len(figures), strings.Join(figures[:min(len(figures), maxListedFigures)], "\n"), seed, min(*seedCount, seedsPerBatch))
			}
			for _, key := range []string{"buyers", "capped_sales", "order_value", "sales_per_session", "views_per_session", "later_days", "checkout"} {
				if seed == 0 && f.adjusted[key] == 0 {
					t.Errorf("the metric %s has no adjusted comparison, so the stories do not test its adjustment", key)
				}
			}
		})
	}
}

// regular is a customer whose habits persist, so that the customer's history predicts the metrics.
type regular struct {
	story     shopmodel.Story // without exposures
	requests  []request
	exposures map[string][]shopmodel.Exposure // by experiment, with the treatments that xpd has chosen
}

// request asks for a treatment, which the customer sees immediately unless the request has a delayed exposure.
type request struct {
	at               time.Time
	user, experiment string
	attributes       map[string]any
	delayed          *delayedExposure
}

type delayedExposure struct {
	at, arrivesAt time.Time
	user          string
}

func newRegulars(seed uint64) []*regular {
	a, customers := newAuthor(seed), make([]*regular, regularCount)
	for i := range customers {
		a.story = shopmodel.Story{}
		if customers[i] = a.writeRegular(fmt.Sprint("regular", i)); i%3 > 0 {
			customers[i].delayExposures(i%3 == 1)
		}
	}
	return customers
}

// delayExposures makes the customer's exposures arrive after the sign-in, if there is one. If isOvertaken is set, the account is assigned, and the
// anonymous ID is exposed before the sign-in. Otherwise the anonymous ID is assigned, and the account is exposed after the sign-in.
func (c *regular) delayExposures(isOvertaken bool) {
	for _, in := range c.story.SignIns {
		c.requests = slices.CompactFunc(c.requests, func(a, b request) bool { return a.experiment == b.experiment })
		for i := range c.requests {
			r, arrivesAt := &c.requests[i], in.At.Add(time.Hour)
			if r.user, r.delayed = in.Anonymous, (&delayedExposure{arrivesAt, arrivesAt, in.Account}); isOvertaken {
				r.user, r.delayed = in.Account, &delayedExposure{r.at, arrivesAt, in.Anonymous}
			}
		}
	}
}

func (a *author) writeRegular(name string) *regular {
	c, arrival, ids := &regular{exposures: map[string][]shopmodel.Exposure{}}, a.exposureTime(stoppedAt.Add(-3*day)), []string{name}
	if a.oneIn(5) {
		ids = append(ids, name+"-phone")
		a.story.SignIns = []shopmodel.SignIn{{At: a.after(arrival.Add(day), day), Anonymous: ids[1], Account: name}}
	}
	for i, key := range []string{experimentKey, bannerKey, plainKey} {
		if !a.oneIn(10) {
			c.requests = append(c.requests, request{arrival, pick(a.random, ids...), key, a.attributes(), nil})
		}
		if a.oneIn(6) { // A later request has other attributes, and sometimes another ID.
			c.requests = append(c.requests, request{arrival.Add(time.Duration(1+i) * time.Hour), pick(a.random, ids...), key, a.attributes(), nil})
		}
	}
	if a.oneIn(15) {
		a.story.Erasures = []shopmodel.Erasure{{At: endOfRound(lastRound), User: name}}
	}
	h := habits{ids: ids, buysOneIn: pick(a.random, 1, 2, 8), level: 1 + a.Int64N(5)}
	from, pause := arrival.Add(-100*day), pick(a.random, 3*day, 6*day, 12*day, 60*day)
	if a.oneIn(4) { // a new customer
		from = arrival.Add(-day)
	}
	for at := a.after(from, 2*pause); at.Before(stoppedAt.Add(3 * day)); at = a.after(at.Add(3*time.Hour), 2*pause) {
		a.addRegularVisit(h, at)
	}
	if a.oneIn(2) { // on or beside the edge of a period
		edge := arrival.Add(-pick(a.random, 90*day, 14*day, day, time.Minute, 30*time.Second))
		a.addRegularEvent(h, pick(a.random, "session", "view", shopmodel.Purchase), edge.Add(pick(a.random, -time.Millisecond, 0, time.Millisecond)))
	}
	c.story = a.story
	return c
}

// attributes has an attribute that no experiment keeps, and sometimes a list, which cannot be kept.
func (a *author) attributes() map[string]any {
	attributes := map[string]any{"device": "tablet"}
	if !a.oneIn(3) {
		attributes["member"] = pick[any](a.random, true, "true", false, []string{"true"})
	}
	if !a.oneIn(4) {
		attributes["tier"] = pick[any](a.random, 1, "1", 2.5)
	}
	return attributes
}

type habits struct {
	ids       []string
	buysOneIn int
	level     int64 // scales the customer's views, ratings and totals
}

func (a *author) addRegularVisit(h habits, at time.Time) {
	eventTypes := append([]string{"session"}, slices.Repeat([]string{"view"}, a.IntN(int(h.level)))...)
	if a.oneIn(2) {
		eventTypes = append(eventTypes, "rating")
	}
	if a.oneIn(h.buysOneIn) {
		eventTypes = append(eventTypes, shopmodel.Purchase)
	}
	for i, eventType := range eventTypes {
		a.addRegularEvent(h, eventType, at.Add(time.Duration(i)*time.Second))
	}
}

func (a *author) addRegularEvent(h habits, eventType string, at time.Time) {
	e := shopmodel.Event{At: at, User: pick(a.random, h.ids...), Type: eventType, Properties: a.properties(visitProperties)}
	switch {
	case eventType == shopmodel.Purchase:
		e.Properties, e.Amounts = a.properties(orderProperties), a.amounts()
		if e.Total += 3000 * h.level; a.oneIn(10) {
			e.Currency = "USD"
		}
		if !a.oneIn(5) {
			a.addRegularOrder(e)
			return
		}
		if a.oneIn(4) {
			e.Amounts = euros(-700)
		}
	case eventType == "rating" && !a.oneIn(5):
		e.Value = new(float64(8*h.level-a.Int64N(16)) / 8)
	}
	e.IsUnsigned = eventType != shopmodel.Purchase && a.oneIn(10)
	a.story.Events = append(a.story.Events, e)
}

// addRegularOrder sometimes changes the order weeks later, so that the change follows the exposure.
func (a *author) addRegularOrder(e shopmodel.Event) {
	v := shopmodel.Version{At: e.At, ChangedAt: e.At, PlacedAt: e.At, Status: shopmodel.Paid, Buyer: e.User, Properties: e.Properties, Amounts: e.Amounts}
	o := shopmodel.Order{ID: fmt.Sprint(e.User, "-", len(a.story.Orders)), Versions: []shopmodel.Version{v}}
	v.At = a.after(e.At.Add(time.Hour), pick(a.random, 2*day, 12*day))
	switch v.ChangedAt = v.At; a.IntN(8) {
	case 0:
		v.Status, v.Total, v.Discounts = shopmodel.Cancelled, 0, 0
		o.Versions = append(o.Versions, v)
	case 1:
		v.Amounts, v.Properties = a.amounts(), a.properties(orderProperties)
		o.Versions = append(o.Versions, v)
	case 2, 3:
		o.Refunds = []shopmodel.Refund{{At: v.At, Amounts: a.refund(v.Amounts)}}
	}
	a.story.Orders = append(a.story.Orders, o)
}

// playRegulars returns the differences between xpd's reports and the model.
func (f *fixture) playRegulars(customers []*regular) (found []mismatch) {
	ctx, regularChecks := f.t.Context(), listRegularChecks()
	f.clock.set(startedAt, 0)
	f.deliverRegulars(customers, time.Time{}, startedAt)
	f.archiveBefore("2025-12")
	banner := f.startForRegulars(client.Definition{Key: bannerKey, KeepAttributes: keptAttributes}, fewMetricsJSON)
	got := testkit.Must(f.node.Store.Experiment(ctx, bannerKey))(f.t).Run.Method.HistorySince
	if want := time.Date(2025, time.December, 1, 0, 0, 0, 0, time.UTC); !got.Equal(want) {
		f.t.Errorf("history_since is %v, want the end of the archived months, %v", got, want)
	}
	f.restoreArchive()
	f.startForRegulars(client.Definition{Key: experimentKey}, regularMetricsJSON)
	f.startForRegulars(client.Definition{Key: plainKey, SkipVarianceReduction: true}, fewMetricsJSON)
	f.enrollRegulars(customers, banner)
	f.clock.set(stoppedAt, 0)
	for key := range regularChecks { // A stop through the API computes a report, which a slow machine would store before the events arrive.
		testkit.Must(f.node.Store.MoveExperiment(ctx, key, experiment.StateStopped, 0))(f.t)
	}
	f.clock.set(endOfRound(lastRound), time.Microsecond)
	f.deliverRegulars(customers, startedAt, endOfTime)
	for _, c := range customers {
		for _, e := range c.story.Erasures {
			testkit.Must(f.node.Store.ForgetUnit(ctx, experiment.Unit{Type: unitType, ID: e.User}))(f.t)
		}
	}
	f.clock.set(endOfRound(lastRound).Add(operatorDelay), time.Microsecond)
	testkit.Must(f.db.Pool.Exec(ctx, `ANALYZE`))(f.t)
	for _, key := range slices.Sorted(maps.Keys(regularChecks)) {
		for _, c := range regularChecks[key] {
			found = append(found, f.compare(c, describeSubject(key, customers))...)
		}
		if key == bannerKey || key == experimentKey && isThorough() {
			found = append(found, f.compareHistory(describeSubject(key, customers))...)
		}
	}
	return found
}

func describeSubject(key string, customers []*regular) subject {
	s := subject{key: key, metricsJSON: fewMetricsJSON, groups: []group{{treatment: key + "-control"}, {treatment: key + "-new"}}}
	if key == experimentKey {
		s.metricsJSON = regularMetricsJSON
	}
	other := map[string]string{bannerKey: experimentKey, plainKey: bannerKey}[key]
	for _, c := range customers {
		story := c.story
		story.Exposures, story.OtherExposures = c.exposures[key], c.exposures[other]
		s.stories = append(s.stories, story)
	}
	return s
}

// startForRegulars uses the bucketing of another system, because xpd's own salt is random and a seed must be repeatable.
func (f *fixture) startForRegulars(d client.Definition, metrics string) client.Experiment {
	ctx := f.t.Context()
	d.Layer, d.Slots, d.Metrics = d.Key, []experiment.SlotRange{{To: experiment.SlotCount}}, convert[[]experiment.Metric](f.t, json.RawMessage(metrics))
	d.Treatments = []experiment.Treatment{{Key: d.Key + "-control", Control: true, Weight: 1}, {Key: d.Key + "-new", Weight: 1}}
	d.Bucketing = &experiment.Bucketing{Method: "growthbook_v2", Seed: d.Key}
	testkit.Must(f.client.CreateLayer(ctx, d.Layer, unitType))(f.t)
	testkit.Must(f.client.CreateExperiment(ctx, d))(f.t)
	return testkit.Must(f.client.MoveExperiment(ctx, d.Key, client.Start, 0))(f.t)
}

// enrollRegulars performs the requests, the sign-ins and the weight change in the order of their times.
func (f *fixture) enrollRegulars(customers []*regular, banner client.Experiment) {
	type action struct {
		at      time.Time
		perform func()
	}
	ctx := f.t.Context()
	actions := []action{{weightsChangedAt, func() {
		banner.Treatments[1].Weight = 2
		testkit.Must(f.client.ReviseExperiment(ctx, banner.Definition, banner.Version))(f.t)
	}}}
	for _, c := range customers {
		for _, r := range c.requests {
			actions = append(actions, action{r.at, func() { c.exposures[r.experiment] = append(c.exposures[r.experiment], f.assignAndExpose(r)) }})
			if e := r.delayed; e != nil {
				actions = append(actions, action{e.arrivesAt, func() {
					testkit.Must(f.client.Expose(ctx, client.Unit{Type: unitType, ID: e.user}, e.at, r.experiment))(f.t)
				}})
			}
		}
		for _, in := range c.story.SignIns {
			actions = append(actions, action{in.At, func() {
				testkit.NoError(f.t, f.client.Alias(ctx, client.Unit{Type: unitType, ID: in.Anonymous}, client.Unit{Type: unitType, ID: in.Account}))
			}})
		}
	}
	slices.SortStableFunc(actions, func(a, b action) int { return a.at.Compare(b.at) })
	for _, a := range actions {
		f.clock.set(a.at, 0)
		a.perform()
	}
}

// assignAndExpose returns the exposure that follows the request, and reports the exposure unless it is delayed.
func (f *fixture) assignAndExpose(r request) shopmodel.Exposure {
	ctx, unit := f.t.Context(), client.Unit{Type: unitType, ID: r.user}
	answers := testkit.Must(f.client.TreatmentsOfMany(ctx, []client.Question{{Unit: unit, Experiments: []string{r.experiment}, Attributes: r.attributes}}))(f.t)
	e := shopmodel.Exposure{At: r.at, User: r.user, Treatment: answers[0].Treatment(r.experiment).Treatment, Attributes: shopmodel.Properties{}}
	if r.delayed == nil {
		testkit.Must(f.client.Expose(ctx, unit, r.at, r.experiment))(f.t)
	} else {
		e.At, e.User = r.delayed.at, r.delayed.user
	}
	if r.experiment != bannerKey {
		return e
	}
	for name, value := range r.attributes {
		if _, isList := value.([]string); !isList && slices.Contains(keptAttributes, name) {
			e.Attributes[name] = value
		}
	}
	if r.at.After(weightsChangedAt) {
		e.Stratum = 1
	}
	return e
}

// deliverRegulars imports the facts from the first time until before the second.
func (f *fixture) deliverRegulars(customers []*regular, from, to time.Time) {
	messages := make(map[channel][]message)
	for _, c := range customers {
		for _, m := range listMessages(c.story) {
			if !m.sentAt.Before(from) && m.sentAt.Before(to) {
				m.id = uuid.NewSHA1(uuid.Nil, fmt.Append(nil, m.User, m.Type, m.sentAt))
				messages[m.via] = append(messages[m.via], m)
			}
		}
	}
	f.deliver(messages)
}

func listMessages(story shopmodel.Story) (messages []message) {
	for _, e := range story.Events {
		m := message{Event: e, sentAt: e.At, via: viaCSV}
		if e.IsUnsigned {
			m.via = viaBrowser
		}
		messages = append(messages, m)
	}
	for _, o := range story.Orders {
		for _, v := range o.Versions {
			messages = append(messages, message{Event: purchaseOf(v), orderID: o.ID, sentAt: v.At, via: viaVersionsFile})
		}
		for _, r := range o.Refunds {
			refund := shopmodel.Event{At: r.At, User: o.Versions[0].Buyer, Type: shopmodel.Purchase, Amounts: r.Amounts}
			messages = append(messages, message{Event: refund, orderID: o.ID, sentAt: r.At, via: viaCSV})
		}
	}
	return messages
}
