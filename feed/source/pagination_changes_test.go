package source_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
)

func pick[T any](random *rand.Rand, values ...T) T { return values[random.IntN(len(values))] }

// newRandomShop returns a shop with random settings. Some shops have identical rows, next to each other or far apart.
func newRandomShop(random *rand.Rand) *shop {
	s := newShop(shopSettings{
		pageSize: 5 + random.IntN(6), paging: pick(random, "page", "offset", "link"), format: pick(random, "json", "nested", "csv", "xml"),
		newestFirst: random.IntN(2) == 0, hasTotal: random.IntN(2) == 0, isVolatile: random.IntN(8) == 0, hasKey: random.IntN(2) == 0,
	}, 3+random.IntN(50))
	if s.hasTotal && random.IntN(3) == 0 {
		s.pastEnd = "400"
	}
	for range pick(random, 0, 0, 3) {
		i := random.IntN(len(s.rows))
		s.rows = slices.Insert(s.rows, pick(random, i, i, random.IntN(len(s.rows))), s.rows[i])
	}
	return s
}

// checkRows returns an error unless got has each row that has not changed as often as the shop has. Unless the feed's table has
// a key, got must not have two versions of a row either.
func (s *shop) checkRows(before, got []shopRow) error {
	want, counts := countIDs(before), countIDs(got)
	for id := 1; id <= s.lastID; id++ {
		if !s.touched[id] && counts[id] != want[id] || s.touched[id] && counts[id] > 1 && !s.hasKey {
			return fmt.Errorf("got row %d %d times: %v", id, counts[id], got)
		}
	}
	return nil
}

func TestPagination_sourceChangesAtRandom(t *testing.T) {
	t.Parallel()
	const seeds = 100
	var gaveUp int
	for seed := range uint64(seeds) {
		random := rand.New(rand.NewPCG(seed, 1))
		s := newRandomShop(random)
		kinds, percent := pick(random, "i", "m", "d", "u", "im", "iid", "imdu"), pick(random, 5, 20, 50, 100)
		s.afterRequest = func(s *shop) {
			if random.IntN(100) < percent {
				s.changeAtRandom(random, kinds)
			}
		}
		before := slices.Clone(s.rows)
		got, remarks, err := s.fetch(t)
		if strings.Contains(fmt.Sprint(remarks, err), "changes faster") && percent > 20 {
			gaveUp++
			t.Logf("seed %d, %+v, changes %q after %d%% of the requests: the run gave up", seed, s.shopSettings, kinds, percent)
			continue
		} else if err == nil {
			err = s.checkRows(before, got)
		}
		if err != nil {
			t.Errorf("seed %d, %+v, changes %q after %d%% of the requests: %v", seed, s.shopSettings, kinds, percent, err)
		}
	}
	if gaveUp > seeds/10 {
		t.Errorf("%d of %d runs gave up", gaveUp, seeds)
	}
}

// After a single change, a run has every row that existed both before and after the change.
func TestPagination_sourceChangesOnce(t *testing.T) {
	t.Parallel()
	for seed := range uint64(60) {
		random := rand.New(rand.NewPCG(seed, 2))
		s := newRandomShop(random)
		if s.paging == "page" && !s.isVolatile && len(s.rows) > 2*s.pageSize {
			s.pastEnd = pick(random, s.pastEnd, "last", "first")
		}
		kind, request, changes := pick(random, "i", "m", "d"), 1+random.IntN(12), pick(random, 1, 1, s.pageSize, s.pageSize+2)
		s.afterRequest = func(s *shop) {
			for i := 0; i < changes && s.requests == request; i++ {
				s.changeAtRandom(random, kind)
			}
		}
		before := slices.Clone(s.rows)
		got, _, err := s.fetch(t)
		if err == nil {
			err = s.checkRows(before, got)
		}
		for _, row := range before {
			if err == nil && countIDs(s.rows)[row.id] > 0 && countIDs(got)[row.id] == 0 {
				err = fmt.Errorf("row %d is missing: %v", row.id, got)
			}
		}
		if err != nil {
			t.Errorf("seed %d, %+v, %d changes %q after request %d: %v", seed, s.shopSettings, changes, kind, request, err)
		}
	}
}

func TestPagination_quietSourceCostsFewRequests(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		settings    shopSettings
		rows, extra int // extra does not count the request after the last page.
	}{
		{shopSettings{paging: "page"}, 0, 0},
		{shopSettings{paging: "page"}, 4, 2},
		{shopSettings{paging: "page", hasTotal: true}, 4, 0},
		{shopSettings{paging: "link"}, 4, 0},
		{shopSettings{paging: "page", hasTotal: true}, 995, 3},
		{shopSettings{paging: "offset", hasTotal: true, isVolatile: true}, 995, 3},
		{shopSettings{paging: "link", hasTotal: true}, 995, 3},
		{shopSettings{paging: "offset"}, 995, 16},
		{shopSettings{paging: "page", pastEnd: "last"}, 995, 17},
	} {
		tt.settings.pageSize, tt.settings.format = 10, "json"
		s := newShop(tt.settings, tt.rows)
		got, _, err := s.fetch(t)
		if limit := (tt.rows+9)/10 + 1 + tt.extra; err != nil || !slices.Equal(got, s.rows) || s.requests > limit {
			t.Errorf("%+v: got %d rows with %d requests and the error %v, want at most %d requests", tt, len(got), s.requests, err, limit)
		}
	}
}

func TestPagination_keepsIdenticalRowsAcrossPages(t *testing.T) {
	t.Parallel()
	s := newShop(shopSettings{pageSize: 3, paging: "page", format: "json"}, 0)
	for _, id := range []int{1, 2, 3, 2, 3, 4, 4, 4, 4, 4, 5, 1} {
		s.rows = append(s.rows, shopRow{id: id})
	}
	if got, remarks, err := s.fetch(t); err != nil || remarks != "" || !slices.Equal(got, s.rows) {
		t.Errorf("got %v, the remarks %q and the error %v, want %v", got, remarks, err, s.rows)
	}
}

// A row that enters the result and a row that leaves it can cancel out, so that the first and the last page stay the same.
func TestPagination_findsARepeatedRowBetweenUnchangedEnds(t *testing.T) {
	t.Parallel()
	for request := 1; request < 10; request++ {
		s := newShop(shopSettings{pageSize: 5, paging: "page", format: "json", hasTotal: true}, 30)
		s.afterRequest = func(s *shop) {
			if s.requests == request {
				s.remove(22)
				s.rows = slices.Insert(s.rows, 7, shopRow{id: 99})
			}
		}
		before := slices.Clone(s.rows)
		if got, _, err := s.fetch(t); err != nil || s.checkRows(before, got) != nil {
			t.Errorf("change after request %d: got %v and the error %v", request, got, err)
		}
	}
}
