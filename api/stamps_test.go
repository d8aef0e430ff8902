package api_test

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/xpd-platform/xpd/api"
	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/testkit"
)

// newFrozenNode returns a node whose clock stays at noon.
func newFrozenNode(t *testing.T) testNode {
	t.Helper()
	return newTestNode(t, func(o *api.Options) {
		o.Now = func() time.Time { return time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC) }
	})
}

// stampedTotal returns a total of ann's order, with a creation stamp that is given as a time of day.
func stampedTotal(n, total int, stamp string) string {
	return event(n, "ann", fmt.Sprintf(`"type":"purchase","order_id":"a","currency":"EUR","items_total":%d,"created_at":"2026-03-01T%sZ"`, total, stamp))
}

const storedStampsSQL = `SELECT items_total, (created_at AT TIME ZONE 'UTC')::time FROM event ORDER BY id`

func TestEvents_stamps(t *testing.T) {
	t.Parallel()
	s := newFrozenNode(t)
	for i, c := range []struct{ name, token, stamp, sentAt, want string }{
		{"a right clock and a slow network", server, "11:00:00.000001", "11:59:58.1", "11:00:00.000001"},
		{"a clock that is behind", server, "10:00:00", "10:59:59.99", "11:00:00"},
		{"the same clock with a longer delay", server, "10:00:00", "10:59:59.5", "11:00:00"},
		{"a clock that is ahead", server, "12:00:00", "12:59:59.99", "11:00:00"},
		{"a stamp in the future", server, "13:00:00", "12:00:00", "12:00:00"},
		{"a browser", public, "11:00:00", "12:00:00", ""},
	} {
		body := fmt.Sprintf(`{"sent_at":"2026-03-01T%sZ","events":[%s]}`, c.sentAt, stampedTotal(i+1, i, c.stamp))
		s.want(c.token, "/v1/events", body, 200, `"accepted":1`)
		s.wantStored(fmt.Sprintf(`%s OFFSET %d`, storedStampsSQL, i), fmt.Sprintf("(%d,%s)", i, c.want))
	}
	s.wantStored(`SELECT count(*) FROM event WHERE occurred_at <> coalesce(created_at, received_at)`, "(0)")
	s.want(server, "/v1/events", events(stampedTotal(9, 1, "noon")), 200, `"field":"events[0].created_at"`)
	s.want(server, "/v1/units/user/ann", "", 200, `"created_at":"2026-03-01T11:00:00.000001Z"`)
	s.want(server, "/v1/export/events", "", 200, `"created_at":"2026-03-01T11:00:00.000001Z"`)
}

func TestEvents_delayIsNoClockSkew(t *testing.T) {
	t.Parallel()
	s := newFrozenNode(t)
	for i, c := range []struct{ name, delay, sentAt, status, want string }{
		{"a fast request", "unknown", "11:59:59", "200", "(0,11:00:00)"},
		{"a clock that is ahead", "unknown", "12:00:08", "200", "(1,10:59:52)"},
		{"a slow network", "8000", "11:59:52", "200", "(2,11:00:00)"},
		{"a clock that is behind", "3", "11:59:52", "200", "(3,11:00:08)"},
		{"either cause", "unknown", "11:59:52", "409", "(3,11:00:08)"},
	} {
		body := fmt.Sprintf(`{"sent_at":"2026-03-01T%sZ","events":[%s]}`, c.sentAt, stampedTotal(i+1, i, "11:00:00"))
		got, _ := send(t, s.Routes, http.MethodPost, "/v1/events", body, "Authorization", "Bearer "+server, "Content-Type", "application/json", "Xpd-Delay", c.delay)
		if !strings.HasPrefix(got, c.status) {
			t.Errorf("%s: got %s, want status %s", c.name, got, c.status)
		}
		s.wantStored(storedStampsSQL+" DESC LIMIT 1", c.want)
	}
}

func TestEvents_equalStampsKeepTheirSequence(t *testing.T) {
	t.Parallel()
	s := newFrozenNode(t)
	s.want(server, "/v1/events", events(stampedTotal(2, 30, "11:00:00"), stampedTotal(1, 50, "11:00:00")), 200, `"accepted":2`)
	s.wantStored(storedStampsSQL, "(50,11:00:00.000001) (30,11:00:00)")
}

func TestEvents_firstCreatedDuplicateWins(t *testing.T) {
	t.Parallel()
	s := newFrozenNode(t)
	s.want(server, "/v1/events", events(stampedTotal(1, 4, "11:04:00"), stampedTotal(1, 3, "11:03:00")), 200, `"accepted":1`)
	s.wantStored(storedStampsSQL, "(3,11:03:00)")
	for _, e := range []string{
		stampedTotal(1, 2, "11:02:00"),
		stampedTotal(1, 5, "11:05:00"),
		strings.Replace(stampedTotal(1, 1, "11:01:00"), "ann", "bob", 1),
	} {
		s.want(server, "/v1/events", events(e), 200, `"duplicate":1`)
		s.wantStored(storedStampsSQL, "(2,11:02:00)")
	}
	s.want(public, "/v1/events", events(stampedTotal(1, 1, "11:01:00")), 200, `"duplicate":1`)
	s.wantStored(storedStampsSQL, "(2,11:02:00)")
}

func TestEvents_fromBeforeAnErasure(t *testing.T) {
	t.Parallel()
	s := newFrozenNode(t)
	s.want(public, "/v1/events", events(event(1, "ann", view)), 200, `"accepted":1`)
	_, err := s.Store.ForgetUnit(t.Context(), experiment.Unit{Type: "user", ID: "ann"})
	testkit.NoError(t, err)
	late := []string{
		stampedTotal(1, 1, "11:59:59"), // This event would replace the browser's anonymized event.
		stampedTotal(2, 2, "11:59:59"),
		event(3, "ann", view+`,"occurred_at":"2026-03-01T11:59:59Z"`),
	}
	s.want(server, "/v1/events", events(late...), 200, `"duplicate":3`)
	s.wantStored(`SELECT (SELECT count(*) FROM unit), type FROM event`, "(0,view)")
	s.want(server, "/v1/events", events(append(late, stampedTotal(4, 4, "12:00:00"))...), 200, `"accepted":1`)
	s.wantStored(`SELECT u.id, items_total FROM event JOIN unit u ON u.key = unit_key`, "(ann,4)")
}
