package recommend_test

import (
	"compress/gzip"
	"encoding/csv"
	"math"
	"math/rand/v2"
	"os"
	"slices"
	"testing"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/internal/testkit"
	"github.com/xpd-platform/xpd/recommend"
	"github.com/xpd-platform/xpd/simulation/tastes"
)

// Customers who were not in the training data get items from their preferred shelves, based only on their own interactions.
func TestKnownTastes(t *testing.T) {
	t.Parallel()
	shop := tastes.Shop{Seed: 1, Customers: 3000, Shelves: 12, PerShelf: 40}
	deeds := func(c tastes.Customer) []recommend.Deed {
		return slices.Concat(newPurchases(c.Bought...), newInteractions(client.EventViewed, 1, c.Viewed...))
	}
	var people [][]recommend.Deed
	for no := range shop.Customers {
		people = append(people, deeds(shop.Customer(no)))
	}
	const strangers = 2000
	var popular []bool
	for _, tt := range []struct {
		kind     string
		from, to float64 // the bounds for the share of items from the customer's two preferred shelves, out of twelve
	}{{client.ModelMostPopular, 0.1, 0.2}, {client.ModelBoughtTogether, 0.6, 1}, {client.ModelALS, 0.8, 1}} {
		m, v := trainModel(t, client.ModelSettings{Kind: tt.kind}, people)
		var found []bool
		var wanted float64
		for no := range strangers {
			c := shop.Customer(shop.Customers + no)
			items := listItemNames(m.Recommend(recommend.Question{Deeds: deeds(c), Limit: 10}))
			next := shop.Pick(c)
			for slices.Contains(c.Bought, next) {
				next = shop.Pick(c)
			}
			found = append(found, slices.Contains(items, next))
			wanted += float64(len(slices.DeleteFunc(items, func(item string) bool { return !c.Wants(item) }))) / (10 * strangers)
		}
		if popular == nil {
			popular = found
		}
		check := recommend.Compare(found, popular)
		t.Logf("%-15s  from their shelves %.1f %%, next purchase %s, lead %s", tt.kind, 100*wanted, recommend.SayShare(check.Found), recommend.SayShare(check.Lead))
		if wanted < tt.from || wanted > tt.to {
			t.Errorf("%s: %.2f of the items are from preferred shelves, want %g to %g", tt.kind, wanted, tt.from, tt.to)
		}
		if tt.kind != client.ModelMostPopular && (check.Lead.Low <= 0 || v.Check.Lead.Share <= 0) {
			t.Errorf("%s: the lead over most popular is %+v, and %+v in the training's own evaluation; want both positive", tt.kind, check.Lead, v.Check.Lead)
		}
	}
}

// If all customers have the same preferences, the training's evaluation must not find a lead over the most popular items.
func TestCheck_withoutTastes(t *testing.T) {
	t.Parallel()
	shop := tastes.Shop{Seed: 1, Shelves: 2, PerShelf: 100}
	var people [][]recommend.Deed
	for no := range 4000 {
		c := shop.Customer(no)
		c.Likes = [2]string{"tea", "tea"}
		people = append(people, newPurchases(shop.Pick(c), shop.Pick(c), shop.Pick(c), shop.Pick(c)))
	}
	for _, s := range []client.ModelSettings{{Kind: client.ModelBoughtTogether}, {Kind: client.ModelALS, Factors: 16}} {
		_, v := trainModel(t, s, people)
		if t.Log(s.Kind, recommend.SayCheck(v)); v.Check.Lead.Low > 0 {
			t.Errorf("%s has a lead, which suggests that held-out items leaked into the training", s.Kind)
		}
	}
}

func TestCompare(t *testing.T) {
	t.Parallel()
	const rounds, people, lead = 2000, 200, 0.05
	random, covered := rand.New(rand.NewPCG(1, 1)), [2]float64{}
	for range rounds {
		found, popular := make([]bool, people), make([]bool, people)
		for i := range people {
			u := random.Float64()
			found[i], popular[i] = u < 0.4, u > 0.1 && u < 0.5-lead
		}
		c := recommend.Compare(found, popular)
		for i, in := range []bool{c.Found.Low < 0.4 && 0.4 < c.Found.High, c.Lead.Low < lead && lead < c.Lead.High} {
			if in {
				covered[i] += 1.0 / rounds
			}
		}
	}
	if math.Abs(covered[0]-0.95) > 0.02 || math.Abs(covered[1]-0.95) > 0.02 {
		t.Errorf("the intervals of the hit rate and the lead have the coverage %.3f, want 0.95", covered)
	}
}

func readBaskets(t *testing.T) [][]string {
	t.Helper()
	path := os.Getenv("BASKETS")
	if path == "" {
		path = testkit.PublicData(t, "groceries.csv.gz")
	}
	file, err := os.Open(path)
	testkit.NoError(t, err)
	defer file.Close()
	text, err := gzip.NewReader(file)
	testkit.NoError(t, err)
	lines := csv.NewReader(text)
	lines.FieldsPerRecord = -1
	baskets, err := lines.ReadAll()
	testkit.NoError(t, err)
	return baskets
}

// TestBaskets runs a five-fold cross-validation. For each held-out basket, the models must predict one item from the basket's other items.
func TestBaskets(t *testing.T) {
	t.Parallel()
	if testing.Short() {
		t.Skip("this test trains fifteen models")
	}
	baskets, found := readBaskets(t), map[string][]bool{}
	var missing []string
	for fold := range 5 {
		var known [][]recommend.Deed
		var asked [][]string
		random := rand.New(rand.NewPCG(5, uint64(fold)))
		for i, basket := range baskets {
			if i%5 != fold {
				known = append(known, newPurchases(basket...))
			} else if basket = slices.Clone(basket); len(basket) > 1 {
				random.Shuffle(len(basket), func(i, j int) { basket[i], basket[j] = basket[j], basket[i] })
				asked, missing = append(asked, basket), append(missing, basket[0])
			}
		}
		for _, kind := range tastes.Models() {
			m, _ := trainModel(t, client.ModelSettings{Kind: kind}, known)
			for _, basket := range asked {
				found[kind] = append(found[kind], slices.Contains(listItemNames(m.Recommend(recommend.Question{Deeds: newPurchases(basket[1:]...), Limit: 10})), basket[0]))
			}
		}
	}
	var all [][]recommend.Deed
	for _, basket := range baskets {
		all = append(all, newPurchases(basket...))
	}
	m, _ := trainModel(t, client.ModelSettings{Kind: client.ModelMostPopular}, all)
	staple := func(item string) bool { return slices.Contains(m.Items[:min(10, len(m.Items))], item) }
	for _, part := range []struct {
		name string
		has  func(string) bool
	}{{"any item", func(string) bool { return true }}, {"one of the ten most popular", staple}, {"another", func(item string) bool { return !staple(item) }}} {
		of := func(kind string) (some []bool) {
			for i, hit := range found[kind] {
				if part.has(missing[i]) {
					some = append(some, hit)
				}
			}
			return some
		}
		for _, kind := range tastes.Models() {
			c := recommend.Compare(of(kind), of(client.ModelMostPopular))
			t.Logf("%s is missing, of %d: %-15s %s, lead %s", part.name, c.People, kind, recommend.SayShare(c.Found), recommend.SayShare(c.Lead))
			if part.name == "any item" && c.Lead.High < 0 {
				t.Errorf("%s does worse than most popular", kind)
			}
		}
	}
}
