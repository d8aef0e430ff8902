package loader_test

import "testing"

func TestQuery_propertiesKeepTheirTypes(t *testing.T) {
	t.Parallel()
	b := newShop(t)
	b.changeShop(`INSERT INTO orders (id) VALUES (1)`)
	b.applyQuery(`SELECT *, text '2.10' AS a, text '10115' AS b, 2.10 AS c, true AS d, text 'true' AS e, to_jsonb(text '2.10') AS f FROM orders`, "cursor: updated",
		"to: {events: {unit: buyer, occurred_at: created, type: visit, properties: [a, b, c, d, e, f]}}\n")
	b.startRunner()
	b.expectRun(1)
	b.expectQuery(`SELECT properties::text FROM event`, `{"a": "2.10", "b": "10115", "c": 2.1, "d": true, "e": "true", "f": "2.10"}`)
}
