package recommend_test

import (
	"cmp"
	"compress/gzip"
	"encoding/csv"
	"math"
	"math/rand/v2"
	"os"
	"slices"
	"testing"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/recommend"
	"github.com/xpd-platform/xpd/simulation/tastes"
)

// Customers that the training has never seen are shown their own shelves, from their deeds alone.
func TestKnownTastes(t *testing.T) {
	t.Parallel()
	shop := tastes.Shop{Seed: 1, Customers: 3000, Shelves: 12, PerShelf: 40}
	deeds := func(c tastes.Customer) []recommend.Deed {
		return slices.Concat(bought(c.Bought...), did(client.EventViewed, 1, c.Viewed...))
	}
	var people [][]recommend.Deed
	for no := range shop.Customers {
		people = append(people, deeds(shop.Customer(no)))
	}
	const strangers = 2000
	var popular []bool
	for _, tt := range []struct {
		kind     string
		from, to float64 // share of items from the two shelves, of twelve, that a customer likes
	}{{client.ModelMostPopular, 0.1, 0.2}, {client.ModelBoughtTogether, 0.6, 1}, {client.ModelALS, 0.8, 1}} {
		m, v := train(t, client.ModelSettings{Kind: tt.kind}, people)
		var found []bool
		var wanted float64
		for no := range strangers {
			c := shop.Customer(shop.Customers + no)
			items := names(m.Recommend(recommend.Question{Deeds: deeds(c), Limit: 10}))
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
			t.Errorf("%s: %.2f of the items are wanted, not %g to %g", tt.kind, wanted, tt.from, tt.to)
		}
		if tt.kind != client.ModelMostPopular && (check.Lead.Low <= 0 || v.Check.Lead.Share <= 0) {
			t.Errorf("%s leads by %+v, and by its own check %+v", tt.kind, check.Lead, v.Check.Lead)
		}
	}
}

// Where there are no tastes, a training's own check must not find any.
func TestCheck_withoutTastes(t *testing.T) {
	t.Parallel()
	shop := tastes.Shop{Seed: 1, Shelves: 2, PerShelf: 100}
	var people [][]recommend.Deed
	for no := range 4000 {
		c := shop.Customer(no)
		c.Likes = [2]string{"tea", "tea"}
		people = append(people, bought(shop.Pick(c), shop.Pick(c), shop.Pick(c), shop.Pick(c)))
	}
	for _, s := range []client.ModelSettings{{Kind: client.ModelBoughtTogether}, {Kind: client.ModelALS, Factors: 16}} {
		_, v := train(t, s, people)
		if t.Log(s.Kind, recommend.SayCheck(v)); v.Check.Lead.Low > 0 {
			t.Errorf("%s has seen what was hidden", s.Kind)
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
		t.Errorf("the intervals of share and lead hold in %.3f of all cases, want 0.95", covered)
	}
}

func readBaskets(t *testing.T) [][]string {
	t.Helper()
	file, err := os.Open(cmp.Or(os.Getenv("BASKETS"), "../../shared/data/groceries.csv.gz"))
	if err != nil && os.Getenv("BASKETS") == "" {
		t.Skipf("this test needs a public data set: %v", err)
	}
	must(t, err)
	defer file.Close()
	text, err := gzip.NewReader(file)
	must(t, err)
	lines := csv.NewReader(text)
	lines.FieldsPerRecord = -1
	baskets, err := lines.ReadAll()
	must(t, err)
	return baskets
}

// Each fifth of the baskets is asked about with one item missing, of models that have learnt from the other four.
func TestBaskets(t *testing.T) {
	t.Parallel()
	if testing.Short() {
		t.Skip("it trains fifteen models")
	}
	baskets, found := readBaskets(t), map[string][]bool{}
	var missing []string
	for fold := range 5 {
		var known [][]recommend.Deed
		var asked [][]string
		random := rand.New(rand.NewPCG(5, uint64(fold)))
		for i, basket := range baskets {
			if i%5 != fold {
				known = append(known, bought(basket...))
			} else if basket = slices.Clone(basket); len(basket) > 1 {
				random.Shuffle(len(basket), func(i, j int) { basket[i], basket[j] = basket[j], basket[i] })
				asked, missing = append(asked, basket), append(missing, basket[0])
			}
		}
		for _, kind := range tastes.Models() {
			m, _ := train(t, client.ModelSettings{Kind: kind}, known)
			for _, basket := range asked {
				found[kind] = append(found[kind], slices.Contains(names(m.Recommend(recommend.Question{Deeds: bought(basket[1:]...), Limit: 10})), basket[0]))
			}
		}
	}
	var all [][]recommend.Deed
	for _, basket := range baskets {
		all = append(all, bought(basket...))
	}
	m, _ := train(t, client.ModelSettings{Kind: client.ModelMostPopular}, all)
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
