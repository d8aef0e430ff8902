package drain

import (
	"fmt"
	"math"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/testkit"
	"github.com/xpd-platform/xpd/internal/words"
)

func TestTrack_takesOrdinaryTypes(t *testing.T) {
	t.Parallel()
	f := startFixture(t, "")
	const id = "0b9f6c1e-52d4-4c0a-9f3b-6a1d2e7c8f90"
	f.exec("shop", `SET timezone = 'Asia/Kolkata'; SET datestyle = 'German'; SET extra_float_digits = -14;
		CREATE TABLE orders AS SELECT 7::bigint AS id, 'a'::varchar(9) COLLATE "POSIX" AS user_id, 19.99::numeric(10, 2) AS total, 'EUR'::char(3) COLLATE "C" AS currency;
		SELECT xpd.track('purchase', 'user', user_id, order_id => id, items_total => xpd.minor_units(total, currency), currency => currency) FROM orders;
		SELECT xpd.track('purchase', 'user', 2, order_id => 'A-1', items_total => 500, discounts => 20::bigint, currency => 'JPY');
		SELECT xpd.track(type => 'purchase', unit_type => 'user', unit_id => '`+id+`'::uuid, order_id => '`+id+`'::uuid, items_total => 3, currency => 'EUR');
		SELECT xpd.track(type => 'purchase', unit_type => 'user', unit_id => 'b', order_id => 'B'::varchar, items_total => 4, currency => 'EUR');
		SELECT xpd.track('purchase', 'user', 'c', order_id => NULL, items_total => 5, currency => 'eur');
		SELECT xpd.track('view', 'user', 'eva'), xpd.track('view'::varchar, 'user'::varchar, 'eva'::varchar, order_id => NULL), xpd.track(type => 'view', unit_type => 'user', unit_id => 'eva');
		SELECT xpd.track('rate', 'user', 9::bigint, id => '`+id+`', value => 4.5, properties => '{"gift": true, "cart": [1]}', occurred_at => '2024-01-02 03:04:05Z')
		FROM generate_series(1, 2)`)
	_, err := f.connect("shop").Exec(t.Context(), "SELECT xpd.track($1, $2, $3, order_id => $4, items_total => $5, currency => $6)", "purchase", "user", "d", "D", 6, "EUR")
	testkit.NoError(f.t, err)
	f.drain()
	f.expect("shop", "SELECT reason FROM xpd.rejected UNION ALL SELECT kind FROM xpd.queue", "")
	f.expect("postgres", "SELECT concat_ws(' ', type, items_total, discounts, currency, order_id, value, properties) FROM event",
		"purchase 1999 EUR 7 | purchase 3 EUR "+id+" | purchase 4 EUR B | purchase 5 EUR | purchase 500 20 JPY A-1 | purchase 6 EUR D | "+
			`rate 4.5 {"gift": true} | view | view | view`)
	f.expect("postgres", "SELECT occurred_at = '2024-01-02 03:04:05Z' FROM event WHERE id = '"+id+"'", "true")
	f.expect("postgres", "SELECT DISTINCT occurred_at = created_at AND substr(id::text, 15, 1) = '7' FROM event WHERE type = 'view'", "true")

	f.expect("shop", "SELECT concat_ws(' ', xpd.minor_units(1500, 'jpy'), xpd.minor_units(1, NULL))", "1500")
	rows, _ := f.connect("shop").Query(t.Context(), `SELECT code, xpd.minor_units(1, code)::float8
		FROM generate_series(65, 90) a, generate_series(65, 90) b, generate_series(65, 90) c, concat(chr(a), chr(b), chr(c)) code`)
	var code string
	var factor float64
	_, err = pgx.ForEachRow(rows, []any{&code, &factor}, func() error {
		if factor != math.Pow10(words.CurrencyDigits(code)) {
			return fmt.Errorf("xpd.minor_units and reports disagree about %s", code)
		}
		return nil
	})
	testkit.NoError(f.t, err)
	testkit.NoError(f.t, rows.Err())
}

func TestFunctions_takeIDsOfAnyType(t *testing.T) {
	t.Parallel()
	f := startFixture(t, "")
	conn := f.connect("shop")
	f.exec("shop", "CREATE TYPE label AS ENUM ('7'); CREATE DOMAIN code AS varchar(9)")
	const id = "0b9f6c1e-52d4-4c0a-9f3b-6a1d2e7c8f90"
	ids := []string{"'7'", "7", "7::bigint", "7::numeric", "'7'::text", "'7'::varchar", "'7'::char(3)", `'7' COLLATE "POSIX"`, "'7'::label", "'7'::code", "'" + id + "'::uuid"}
	for _, first := range ids {
		for _, second := range ids {
			_, err := conn.Exec(t.Context(), fmt.Sprintf(`SELECT xpd.alias('user', %s, %s), xpd.track('purchase', 'user', %[2]s, %[1]s, 1, 'eur'),
				xpd.track_order('user', NULL, xpd.order_version(%[1]s, %[2]s, now(), 1, 'eur'))`, first, second))
			if err != nil {
				t.Errorf("the IDs %s and %s: %v", first, second, err)
			}
		}
	}
	// Drivers send strings as parameters without a type.
	_, err := conn.Exec(t.Context(), "SELECT xpd.alias($1, $2, $3), xpd.order_version($4, $5, now(), 1, $6)", "user", "7", "7", "A-1", "7", "EUR")
	testkit.NoError(t, err)
	f.expect("shop", `SELECT DISTINCT unnest(ARRAY[data #>> '{from,id}', data #>> '{to,id}', data #>> '{unit,id}', data ->> 'order_id', data ->> 'currency']) FROM xpd.queue`, id+" | 7 | EUR")
}

func TestTrack_failsOrRejects(t *testing.T) {
	t.Parallel()
	f := startFixture(t, "")
	for call, want := range map[string]string{
		"track(type => 'view', unit_type => 'user'":                            "unit_id: is required",
		"track('view', 'user', NULL":                                           "unit_id: is required",
		"track('view', unit_id => 1":                                           "unit_type: must be",
		"track('View', 'user', 1":                                              "type: must be",
		"track('view', 'user', 1, order_id => 1":                               "type: must be purchase",
		"track('view', 'user', 1, properties => '[]'":                          "properties: must be",
		"track('view', 'user', 1, occurred_at => 'infinity'":                   "occurred_at: is more",
		"track('purchase', 'user', 1, currency => 'EUR'":                       "items_total: is required",
		"track('purchase', 'user', 1, items_total => 1":                        "currency: must be",
		"track('purchase', 'user', 1, currency => 'EUR', items_total => 20.00": "xpd.minor_units",
		"track('purchase', 'user', 1, currency => 'EUR', items_total => 'NaN'": "items_total: must be",
		"track('purchase', 'user', 1, currency => 'EUR', items_total => 1, discounts => xpd.minor_units(0.005, 'EUR')": "discounts: must be",
		"alias('user', NULL, 1":                                         "from_id: is required",
		"alias('user', 1, ''":                                           "to_id: is required",
		"alias('User', 'a', 1":                                          "unit_type: must be",
		"alias('user', repeat('a', 257), 1":                             "from_id: must be at most",
		"alias('user', 'a', 1, merged_at => 'infinity'":                 "merged_at: is more",
		"expose('banner', 'user', NULL::bigint":                         "unit_id: is required",
		"expose(unit_type => 'user', unit_id => 1":                      "experiment: give",
		"expose(unit_type => 'user', unit_id => 1, experiments => '{}'": "experiment: must be",
	} {
		if err := f.tryExec("shop", "SELECT xpd."+call+")"); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s): %v, want the error %q", call, err, want)
		}
		f.exec("shop", "TRUNCATE xpd.rejected; SELECT xpd."+call+", on_invalid => 'reject')")
		f.expect("shop", "SELECT strpos(reason, '"+want+"') > 0 FROM xpd.rejected", "true")
	}
	f.expect("shop", "SELECT kind FROM xpd.queue", "")
}

func TestDrain_rejectsRowsWithoutBlockingOthers(t *testing.T) {
	t.Parallel()
	f := startFixture(t, "ENCODING 'SQL_ASCII' LOCALE 'C'")
	f.exec("shop", `SELECT xpd.track('purchase', 'user', 1, items_total => 1, currency => 'EUX'), xpd.track('view', 'user', 'undefined'),
		xpd.track('view', 'user', E'\xff'), xpd.track('view', 'user', 1, properties => jsonb_build_object('a', repeat('a', 70000))),
		xpd.enqueue('other', '1'), xpd.expose('typo', 'user', 1), xpd.track('valid', 'user', 1)`)
	f.drain()
	f.expect("shop", "SELECT left(reason, 21) FROM xpd.rejected",
		`currency: must be an  | experiment: no experi | kind: must be event,  | the body is not valid | the row has more than | unit.id: "undefined" `)
	f.exec("shop", `WITH fixed AS (DELETE FROM xpd.rejected WHERE reason LIKE 'currency:%' RETURNING *)
		SELECT xpd.enqueue(kind, data || '{"currency": "EUR"}') FROM fixed`)
	f.drain()
	f.expect("postgres", "SELECT type FROM event", "purchase | valid")

	f.exec("shop", "UPDATE xpd.rejected SET rejected_at = rejected_at - interval '31 days' WHERE kind <> 'exposure'")
	_, err := f.worker.queue.open(t.Context())
	testkit.NoError(f.t, err)
	testkit.NoError(f.t, f.worker.queue.expireRejected(t.Context()))
	f.expect("shop", "SELECT kind FROM xpd.rejected", "exposure")
}

func TestDrain_rejectsTextThatHasNoUnicodeEquivalent(t *testing.T) {
	t.Parallel()
	f := startFixture(t, "ENCODING 'WIN1252' LOCALE 'C'")
	f.exec("shop", `SELECT xpd.track('view', 'user', chr(129)), xpd.enqueue(chr(129), '1'), xpd.track('view', 'user', chr(128))`)
	f.drain()
	f.expect("shop", "SELECT left(reason, 23) FROM xpd.rejected", "kind: must be event, or | the row has a character")
	f.expect("postgres", "SELECT id FROM unit", "€")
}

func TestDrain_storesExposuresAndRespectsErasures(t *testing.T) {
	t.Parallel()
	f := startFixture(t, "")
	c, err := client.New([]string{f.server.URL}, nil)
	testkit.NoError(f.t, err)
	_, err = c.CreateLayer(t.Context(), "shop", "user")
	testkit.NoError(f.t, err)
	_, err = c.CreateExperiment(t.Context(), client.Definition{
		Key: "banner", Layer: "shop", Slots: []client.Slots{{From: 0, To: 10000}},
		Treatments: []client.Arm{{Key: "a", Weight: 1, Control: true}, {Key: "b", Weight: 1}},
	})
	testkit.NoError(f.t, err)
	_, err = c.MoveExperiment(t.Context(), "banner", client.Start, 0)
	testkit.NoError(f.t, err)
	for _, id := range []string{"1", "2", "3"} {
		_, err = c.Treatments(t.Context(), client.Unit{Type: "user", ID: id}, "banner")
		testkit.NoError(f.t, err)
	}
	f.exec("shop", `SELECT xpd.expose('banner', 'user', 1), xpd.expose('banner', 'user', 4), xpd.track('erased', 'user', 3),
		xpd.expose(experiments => '{banner}', unit_type => 'user', unit_id => '2', runs => '{"banner": 1}')`)
	_, err = f.server.Store.ForgetUnit(t.Context(), experiment.Unit{Type: "user", ID: "3"})
	testkit.NoError(f.t, err)
	f.exec("shop", "SELECT xpd.track('returned', 'user', 3)")
	f.drain()
	f.expect("postgres", "SELECT count(*) FROM exposure", "2")
	f.expect("postgres", "SELECT type FROM event", "returned")
	f.expect("shop", "SELECT reason FROM xpd.rejected", "experiment: the unit has no assignment in banner")
}
