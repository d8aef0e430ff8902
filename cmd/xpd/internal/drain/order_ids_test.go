package drain

import (
	"fmt"
	"strings"
	"testing"

	"github.com/xpd-platform/xpd/client"
)

func TestTrackOrder_warnsOfAnIDFromTwoTables(t *testing.T) {
	t.Parallel()
	s := startShop(t)
	s.createTrigger()
	expectWarning := func(sql, want string) {
		t.Helper()
		s.worker.health.reusedOrderID = ""
		s.change(sql)
		if s.drain(); s.worker.health.reusedOrderID != want {
			t.Errorf("after %s, the warning names the order %q, want %q", sql, s.worker.health.reusedOrderID, want)
		}
	}
	subscribe := func(id, user int) string {
		return fmt.Sprintf(`SELECT xpd.track_order('user', '{}', xpd.order_version(%d, %d, now(), 3000, 'EUR'))`, id, user)
	}
	expectWarning("INSERT INTO orders (total) VALUES (50), (50), (50)", "")
	expectWarning("UPDATE orders SET user_id = 3, created_at = now() WHERE id = 3", "")
	expectWarning(subscribe(1, 1), "1")
	expectWarning(subscribe(2, 2), "2")
	expectWarning("UPDATE orders SET total = 60 WHERE id = 2", "")
	if got, want := s.sumOrders("e"), "map[1:[2 9000] 2:[1 3000] 3:[1 5000]]"; got != want {
		t.Errorf("got the orders and sales %s, want %s: another buyer's order is separate", got, want)
	}
}

func TestOrders_feedWarnsOfAnIDFromTwoTables(t *testing.T) {
	t.Parallel()
	s := startShop(t)
	s.createFeed()
	s.change("ALTER TABLE orders DROP CONSTRAINT orders_pkey")
	for _, sql := range []string{
		"INSERT INTO orders (id, user_id, created_at) VALUES (1, 1, now()), (1, 2, now() - interval '1 min'), (2, 1, now())",
		"UPDATE orders SET user_id = 3, created_at = now(), updated_at = now() WHERE id = 2",
	} {
		s.change(sql)
		if remarks := fmt.Sprint(s.runFeed(client.FeedRange{}).Files[0].Remarks); !strings.Contains(remarks, "give each table's IDs a prefix") {
			t.Errorf("after %s, the notes are %s, want a warning about the ID", sql, remarks)
		}
		s.expectTable()
	}
}
