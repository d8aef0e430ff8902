// Package tastes simulates a shop whose customers have known preferences, which recommendation models must rediscover.
package tastes

import (
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"

	"github.com/xpd-platform/xpd/client"
)

// Shop has items in categories, called shelves. Within a shelf, items with lower numbers are more popular. Every
// customer prefers two shelves and occasionally buys from the others. The seed determines all data.
type Shop struct {
	Seed      uint64
	Customers int
	Shelves   int
	PerShelf  int
}

// Customer is a simulated customer with its own random number generator.
type Customer struct {
	*rand.Rand

	Unit   client.Unit
	Likes  [2]string // preferred shelves
	Bought []string  // past purchases
	Viewed []string  // past views
}

func shelfName(i int) string {
	names := []string{"tea", "coffee", "garden", "cycling", "baking", "chess", "knitting", "camping", "jazz", "fishing", "pottery", "birds"}
	if i < len(names) {
		return names[i]
	}
	return "shelf " + strconv.Itoa(i)
}

// Wants reports whether an item is from one of the customer's preferred shelves.
func (c Customer) Wants(item string) bool {
	shelf, _, _ := strings.Cut(item, "/")
	return slices.Contains(c.Likes[:], shelf)
}

// Customer returns the customer with the given number. The result is deterministic.
func (s Shop) Customer(no int) Customer {
	c := Customer{Rand: rand.New(rand.NewPCG(s.Seed, uint64(no))), Unit: client.Unit{Type: "user", ID: "c" + strconv.Itoa(no)}} //nolint:gosec // no is not negative
	first := c.IntN(s.Shelves)
	c.Likes = [2]string{shelfName(first), shelfName((first + 1 + c.IntN(s.Shelves-1)) % s.Shelves)}
	for range 3 + c.IntN(6) {
		if item := s.Pick(c); !slices.Contains(c.Bought, item) {
			c.Bought = append(c.Bought, item)
		}
	}
	for range c.IntN(6) {
		c.Viewed = append(c.Viewed, s.Pick(c))
	}
	return c
}

// Pick returns a random item that c would choose without recommendations.
func (s Shop) Pick(c Customer) string {
	shelf := c.Likes[0]
	switch chance := c.Float64(); {
	case chance < 0.15:
		shelf = shelfName(c.IntN(s.Shelves))
	case chance < 0.45:
		shelf = c.Likes[1]
	}
	return fmt.Sprintf("%s/%d", shelf, 1+int(float64(s.PerShelf)*math.Pow(c.Float64(), 2)))
}
