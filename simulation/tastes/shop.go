// Package tastes simulates a shop whose customers have known tastes, which models must find again.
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

// Shop has its items on shelves, the first of each the most wanted. Every customer likes two
// shelves, and buys from the others now and then. All follows from the seed.
type Shop struct {
	Seed      uint64
	Customers int
	Shelves   int
	PerShelf  int
}

// Customer is one, with a source of all that happens to it by chance.
type Customer struct {
	*rand.Rand

	Unit   client.Unit
	Likes  [2]string // shelves
	Bought []string  // in the past
	Viewed []string  // and not bought
}

func shelf(i int) string {
	names := []string{"tea", "coffee", "garden", "cycling", "baking", "chess", "knitting", "camping", "jazz", "fishing", "pottery", "birds"}
	if i < len(names) {
		return names[i]
	}
	return "shelf " + strconv.Itoa(i)
}

// Wants reports whether an item is from a shelf that c likes.
func (c Customer) Wants(item string) bool {
	on, _, _ := strings.Cut(item, "/")
	return slices.Contains(c.Likes[:], on)
}

// Customer returns the same for the same number.
func (s Shop) Customer(no int) Customer {
	c := Customer{Rand: rand.New(rand.NewPCG(s.Seed, uint64(no))), Unit: client.Unit{Type: "user", ID: "c" + strconv.Itoa(no)}} //nolint:gosec // no is not negative
	first := c.IntN(s.Shelves)
	c.Likes = [2]string{shelf(first), shelf((first + 1 + c.IntN(s.Shelves-1)) % s.Shelves)}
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

// Pick draws an item as c would by itself.
func (s Shop) Pick(c Customer) string {
	on := c.Likes[0]
	switch chance := c.Float64(); {
	case chance < 0.15:
		on = shelf(c.IntN(s.Shelves))
	case chance < 0.45:
		on = c.Likes[1]
	}
	return fmt.Sprintf("%s/%d", on, 1+int(float64(s.PerShelf)*math.Pow(c.Float64(), 2)))
}
