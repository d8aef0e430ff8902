package feed_test

import (
	"strings"
	"testing"

	"github.com/xpd-platform/xpd/feed"
)

func TestParse_query(t *testing.T) {
	t.Parallel()
	const text = `name: orders
from:
  address: postgresql://shop@db:5432,[::1]/shop?target_session_attrs=read-write&connect_timeout=3
  query: SELECT * FROM orders;
  cursor: id
to: {table: {name: t, columns: {id: integer}, key: id}}
schedule: manual
`
	if _, err := feed.Parse(text); err != nil {
		t.Fatal(err)
	}
	for _, tt := range [][3]string{
		{"shop@", "shop:hush@", "store a password as feed.orders.password"},
		{"connect_timeout=3", "password=hush", "must not contain credentials"},
		{"shop@", "", "line 3: from.address: must have the form"},
		{"shop@", "shop%00options%00hush@", "from.address: must have the form"},
		{"db:5432,[::1]", "", "not a Unix socket"},
		{"db:5432", "%2Fhush", "not a Unix socket"},
		{"db:5432", "", "not a Unix socket"},
		{"connect_timeout=3", "host=/hush", "may contain only sslmode="},
		{"connect_timeout=3", "passfile=/hush", "may contain only sslmode="},
		{"connect_timeout=3", "service=hush", "may contain only sslmode="},
		{"connect_timeout=3", "sslcert=/hush", "may contain only sslmode="},
		{"connect_timeout=3", "sslmode=prefer", "sslmode must be verify-full, require or disable"},
		{"read-write", "any+service%3Dhush", "target_session_attrs must be"},
		{"connect_timeout=3", "sslmode=require\n  ca: text", "from.ca: has no effect"},
		{"orders;", "orders; SELECT 1", "line 4: from.query: must be a single statement"},
		{"  cursor: id\n", "", "from.cursor: is missing"},
		{"cursor: id", "cursor: id\n  overlap: never", "from.overlap: must be a duration"},
		{", key: id", "", "to.table.key: is missing"},
		{"key: id", "key: id, snapshot: true", "to.table.snapshot: cannot be used with a query"},
		{"manual", "manual\nread: {null_values: none}", "read.null_values: applies only to files"},
		{"postgresql://", "https://", "apply only to PostgreSQL sources"},
		{"table: {name: t, columns: {id: integer}, key: id}", "events: {unit: u, occurred_at: t, items_total: n, amounts: major, currency: EUR, order: o, sum_lines: true}", "add up the lines in the query"},
		{"table: {name: t, columns: {id: integer}, key: id}", "events: {unit: u, occurred_at: t, items_total: n, amounts: major, currency: EUR, order: o, changed_at: c}", "name that column in from.cursor"},
	} {
		_, err := feed.Parse(strings.Replace(text, tt[0], tt[1], 1))
		if err == nil || !strings.Contains(err.Error(), tt[2]) || strings.Contains(err.Error(), "hush") {
			t.Errorf("with %q: %v; want %s", tt[1], err, tt[2])
		}
	}
}
