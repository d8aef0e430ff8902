package numbering

import (
	"math/rand/v2"
	"testing"
)

func TestNext_skipsLostVersions(t *testing.T) {
	t.Parallel()
	random := rand.New(rand.NewPCG(1, 2))
	history, used, mark := []int64{0}, map[int64]bool{}, int64(0)
	for range 20_000 {
		if random.IntN(50) == 0 {
			history, mark = history[:1+random.IntN(len(history))], mark+1+random.Int64N(3)
		}
		next := Next(history[len(history)-1], mark)
		if used[next] {
			t.Fatalf("version %d is used twice", next)
		}
		for i, earlier := range history {
			if got := Follows(next, earlier); got != (i == len(history)-1) {
				t.Fatalf("Follows(%d, %d) = %t", next, earlier, got)
			}
		}
		history, used[next] = append(history, next), true
	}
}

func TestNext_countsPastTheEndOfABlock(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ previous, mark, want int64 }{{9999, 0, 10000}, {10000, 0, 10001}, {9999, 2, 30000}, {30000, 2, 30001}} {
		if got := Next(c.previous, c.mark); got != c.want || !Follows(got, c.previous) {
			t.Errorf("Next(%d, %d) = %d, want the successor %d", c.previous, c.mark, got, c.want)
		}
	}
}
