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
	b.expectQuery(`SELECT name, jsonb_typeof(v), v #>> '{}' FROM event, jsonb_each(properties) p (name, v)`,
		"a,string,2.10 b,string,10115 c,number,2.1 d,boolean,true e,string,true f,string,2.10")
}
