package main

import (
	"fmt"
	"strings"
	"testing"
	"time"
)

// A wrong file makes green the winner. The corrected file changes the stopped run only if its rows apply from the placing.
func TestImportEvents_replacesAWrongFileAfterTheConclusion(t *testing.T) {
	t.Parallel()
	const units = 400
	s := newRealShop(t)
	s.send("POST /v1/experiments", twoTreatments("prices", `"metrics": [{"key": "sales", "kind": "sales", "event": "purchase"}],`), 201)
	s.xpd("experiment start prices")
	at := time.Now().Add(-time.Hour).UTC().Format(time.RFC3339)
	s.xpd("import assignments --experiment prices --unit-column id --treatment-column group --assigned-at-column at " +
		fileOf(t, "id,group,at", units, func(i int) string { return fmt.Sprintf("u%d,%s,%s", i, []string{"blue", "green"}[i%2], at) }))
	importOrders := func(greenSurcharge int, flags string) {
		s.xpd("import events --unit-column id --occurred-at-column at --items-total-column total --currency EUR --order-column order " + flags +
			fileOf(t, "id,at,total,order", units, func(i int) string { return fmt.Sprintf("u%d,%s,%d.00,o%[1]d", i, at, 10+i/2%5+i%2*greenSurcharge) }))
	}
	importOrders(20, "")
	s.xpd("experiment stop prices")
	s.xpd("report prices", "green is the winner", "32.00 EUR vs 12.00 EUR")
	s.xpd("experiment conclude prices Shipped.")

	importOrders(0, "--changed-at-column at ")
	s.xpd("report prices", "No winner on sales", "The verdict has changed since the",
		"Then: green wins on sales; green vs blue is 32.00 EUR vs 12.00 EUR", "Now: no winner on sales; green vs blue is 12.00 EUR vs 12.00 EUR")
	s.xpd("experiment conclude prices Reverted.")
	if got := s.xpd("report prices", "No winner on sales"); strings.Contains(got, "has changed") {
		t.Errorf("the report still warns after a new conclusion: %s", got)
	}
}
