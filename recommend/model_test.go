package recommend_test

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/testkit"
	"github.com/xpd-platform/xpd/recommend"
)

var today = time.Date(2026, 5, 4, 8, 0, 0, 0, time.UTC)

func checkEqual[T any](t *testing.T, what string, got, want T) {
	t.Helper()
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("%s (-want +got):\n%s", what, diff)
	}
}

func newInteractions(eventType string, daysAgo int, items ...string) (deeds []recommend.Deed) {
	for _, item := range items {
		deeds = append(deeds, recommend.Deed{Item: item, Type: eventType, Count: 1, Last: today.AddDate(0, 0, -daysAgo)})
	}
	return deeds
}

func newPurchases(items ...string) []recommend.Deed {
	return newInteractions(client.EventBought, 1, items...)
}

func gatherData(tb testing.TB, s client.ModelSettings, l recommend.Limits, people [][]recommend.Deed) *recommend.Data {
	tb.Helper()
	s, err := recommend.Complete("any", s)
	testkit.NoError(tb, err)
	g := recommend.NewGatherer(s, l)
	for _, deeds := range people {
		for _, d := range deeds {
			g.Add(d)
		}
		g.EndPerson()
	}
	return g.Data()
}

// trainAndReload trains a model, and returns the model after encoding and decoding it, as another node would load it.
func trainAndReload(tb testing.TB, data *recommend.Data) (*recommend.Model, client.ModelVersion) {
	tb.Helper()
	m, v, err := recommend.Train(data, recommend.Watcher{Step: func(string) {}, GoOn: func() error { return nil }})
	testkit.NoError(tb, err)
	stored, err := m.Encode()
	testkit.NoError(tb, err)
	m, err = recommend.Decode(stored)
	testkit.NoError(tb, err)
	return m, v
}

func trainModel(tb testing.TB, s client.ModelSettings, people [][]recommend.Deed) (*recommend.Model, client.ModelVersion) {
	tb.Helper()
	return trainAndReload(tb, gatherData(tb, s, recommend.DefaultLimits(), people))
}

func listItemNames(all []client.Recommended) (items []string) {
	for _, one := range all {
		items = append(items, one.Item)
	}
	return items
}

func newGroceryHistories() [][]recommend.Deed {
	return slices.Concat(
		slices.Repeat([][]recommend.Deed{newPurchases("milk")}, 30),
		slices.Repeat([][]recommend.Deed{newPurchases("tea", "pot")}, 12),
		slices.Repeat([][]recommend.Deed{newPurchases("nail", "hammer")}, 10),
		[][]recommend.Deed{newPurchases("tea"), newPurchases("nail")},
	)
}

func TestRecommend(t *testing.T) {
	t.Parallel()
	viewed := func(daysAgo int, item string) []recommend.Deed {
		return newInteractions(client.EventViewed, daysAgo, item)
	}
	unsigned := []recommend.Deed{{Item: "nail", Type: client.EventBought, Count: 1, Last: today, Unsigned: true}}
	tests := []struct {
		name string
		s    client.ModelSettings
		q    recommend.Question
		rule client.ItemRule
		want []string
	}{
		{name: "an unknown unit", want: []string{"milk", "tea"}},
		{name: "only unknown items", q: recommend.Question{Deeds: newPurchases("new")}, want: []string{"milk", "tea"}},
		{name: "purchased items are excluded", q: recommend.Question{Deeds: newPurchases("nail", "milk")}, want: []string{"hammer"}},
		{name: "a view counts", q: recommend.Question{Deeds: viewed(0, "nail")}, want: []string{"hammer"}},
		{name: "the later view counts more", q: recommend.Question{Deeds: slices.Concat(viewed(60, "tea"), viewed(0, "nail"))}, want: []string{"hammer"}},
		{name: "a return cancels a purchase", q: recommend.Question{Deeds: slices.Concat(newPurchases("tea"), newInteractions(client.EventReturned, 0, "tea"))}, want: []string{"milk", "pot", "nail"}},
		{name: "a purchase after a return counts", q: recommend.Question{Deeds: slices.Concat(newPurchases("nail"), newInteractions(client.EventReturned, 9, "nail"))}, want: []string{"hammer"}},
		{name: "a product page", q: recommend.Question{Deeds: newPurchases("tea"), Items: []string{"nail"}}, want: []string{"hammer"}},
		{name: "the request excludes items", q: recommend.Question{Exclude: []string{"milk", "none"}}, want: []string{"tea", "pot"}},
		{name: "again", s: client.ModelSettings{AgainDays: 7}, q: recommend.Question{Deeds: newInteractions(client.EventBought, 8, "milk"), Items: []string{"new"}}, want: []string{"milk"}},
		{name: "too early for a repeat purchase", s: client.ModelSettings{AgainDays: 7}, q: recommend.Question{Deeds: newInteractions(client.EventBought, 6, "milk"), Items: []string{"new"}}, want: []string{"tea"}},
		{name: "unsigned", q: recommend.Question{Deeds: unsigned}, want: []string{"hammer"}},
		{name: "unsigned skipped", s: client.ModelSettings{SkipUnsigned: true}, q: recommend.Question{Deeds: unsigned}, want: []string{"milk"}},
		{name: "a rule", rule: client.ItemRule{Items: []string{"milk"}, Prefixes: []string{"te"}}, want: []string{"pot", "nail"}},
		{name: "an allowlist rule", rule: client.ItemRule{Items: []string{"pot"}, Only: true}, q: recommend.Question{Deeds: newPurchases("nail")}, want: []string{"pot"}},
		{name: "another model's rule", rule: client.ItemRule{Items: []string{"milk"}, Models: []string{"other"}}, want: []string{"milk"}},
	}
	for _, kind := range []string{client.ModelBoughtTogether, client.ModelALS} {
		for _, tt := range tests {
			t.Run(kind+"/"+tt.name, func(t *testing.T) {
				t.Parallel()
				tt.s.Kind = kind
				m, _ := trainModel(t, tt.s, newGroceryHistories())
				tt.q.Limit, tt.q.Now, tt.q.Barred = len(tt.want), today, m.Bar("any", []client.ItemRule{tt.rule})
				checkEqual(t, "items", listItemNames(m.Recommend(tt.q)), tt.want)
			})
		}
	}
}

// Rounding errors must not make items that are unrelated to the unit's history appear as personalized recommendations.
func TestRecommend_why(t *testing.T) {
	t.Parallel()
	for _, kind := range []string{client.ModelBoughtTogether, client.ModelALS} {
		m, _ := trainModel(t, client.ModelSettings{Kind: kind}, newGroceryHistories())
		checkEqual(t, kind, m.Recommend(recommend.Question{Deeds: newPurchases("nail"), Limit: 10, Why: true}), []client.Recommended{
			{Item: "hammer", Because: []string{"nail"}}, {Item: "milk", Popular: true}, {Item: "tea", Popular: true}, {Item: "pot", Popular: true},
		})
		for _, one := range m.Recommend(recommend.Question{Deeds: newPurchases("nail", "tea"), Limit: 2, Why: true}) {
			checkEqual(t, kind+": why "+one.Item, one.Because, map[string][]string{"hammer": {"nail"}, "pot": {"tea"}}[one.Item])
		}
	}
}

func TestGatherer_exclusions(t *testing.T) {
	t.Parallel()
	var crawled []recommend.Deed
	for i := range 50_000 {
		crawled = append(crawled, newPurchases(fmt.Sprint("page", i))...)
	}
	people := append(newGroceryHistories(), crawled, []recommend.Deed{{Item: "spam", Type: client.EventBought, Count: 100_000, Last: today}})
	people = append(people, slices.Repeat([][]recommend.Deed{
		newPurchases("undefined"), newInteractions(client.EventViewed, 1, "poster"), slices.Concat(newPurchases("lemon"), newInteractions(client.EventReturned, 0, "lemon")),
	}, 50)...)
	m, v := trainModel(t, client.ModelSettings{Kind: client.ModelMostPopular}, people)
	checkEqual(t, "items", m.Items, []string{"milk", "tea", "pot", "nail", "hammer", "spam"})
	checkEqual(t, "remarks", v.Remarks, []string{"excluded as bots: 1 unit with more than 1,000 items"})
}

func TestGatherer_limits(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		limits  recommend.Limits
		people  int
		items   []string
		remarks int
	}{
		{recommend.Limits{People: 31, Pairs: 99, Items: 9, Met: 9, OneHas: 9}, 31, []string{"milk", "pot", "tea"}, 1},
		{recommend.Limits{People: 99, Pairs: 35, Items: 9, Met: 9, OneHas: 9}, 32, []string{"milk", "pot", "tea"}, 1},
		{recommend.Limits{People: 99, Pairs: 99, Items: 2, Met: 4, OneHas: 9}, 43, []string{"milk", "tea"}, 1},
	} {
		m, v := trainAndReload(t, gatherData(t, client.ModelSettings{Kind: client.ModelALS}, tt.limits, newGroceryHistories()))
		if v.People != tt.people || !slices.Equal(m.Items, tt.items) || len(v.Remarks) != tt.remarks {
			t.Errorf("%+v: %d units, %q, %q; want %d, %q and one warning", tt.limits, v.People, m.Items, v.Remarks, tt.people, tt.items)
		}
	}
}

func TestTrain_returnsErrors(t *testing.T) {
	t.Parallel()
	stop := errors.New("stop")
	w := recommend.Watcher{Step: func(string) {}, GoOn: func() error { return stop }}
	for _, kind := range []string{client.ModelBoughtTogether, client.ModelALS} {
		if _, _, err := recommend.Train(gatherData(t, client.ModelSettings{Kind: kind}, recommend.DefaultLimits(), newGroceryHistories()), w); !errors.Is(err, stop) {
			t.Errorf("%s: %v, want the watcher's error", kind, err)
		}
	}
	_, _, err := recommend.Train(gatherData(t, client.ModelSettings{Kind: client.ModelMostPopular}, recommend.DefaultLimits(), nil), w)
	if err == nil || !strings.Contains(err.Error(), "no event of the type bought with the property item") {
		t.Errorf("without events: %v", err)
	}
}

func TestDecode_refusesTruncatedModel(t *testing.T) {
	t.Parallel()
	m, _ := trainModel(t, client.ModelSettings{Kind: client.ModelALS}, newGroceryHistories())
	stored, err := m.Encode()
	testkit.NoError(t, err)
	if _, err := recommend.Decode(stored[:len(stored)-1]); err == nil {
		t.Error("Decode accepted a truncated model")
	}
}

func TestComplete_refuses(t *testing.T) {
	t.Parallel()
	for field, s := range map[string]client.ModelSettings{
		"kind":           {Kind: client.ModelMostPopular, Factors: 4},
		"days":           {Days: -1},
		"every":          {Every: "10s"},
		"factors":        {Factors: 65},
		"regularization": {Regularization: -1},
		"weights":        {Weights: map[string]float64{client.EventRecommended: 1}},
		"weights.viewed": {Weights: map[string]float64{client.EventViewed: -1}},
		"from":           {From: []string{"liked"}},
	} {
		_, err := recommend.Complete(client.ModelALS, s)
		if e, ok := errors.AsType[*experiment.InvalidError](err); !ok || e.Field != field {
			t.Errorf("%+v: %v, want %s refused", s, err, field)
		}
	}
}
