package convert_test

import (
	"strings"
	"testing"
)

func TestColumns_thatFewRowsHave(t *testing.T) {
	t.Parallel()
	const table = "where: id != '0'\nto: {table: {name: t, columns: {id: integer, customer_id: integer}}}"
	filler := strings.Repeat(`{"id":0}`+"\n", 11_000)
	for _, tt := range []struct{ name, read, file, want string }{
		{"the parent is always null", "", `[{"id":1,"customer":null}]`, "1|NULL"},
		{"the parent is an empty element", "read: {rows: o}\n", `<os><o><id>1</id><customer/></o></os>`, "1|NULL"},
		{"the column first occurs in line 11,001", "", filler + `{"id":1,"customer":{"id":7}}`, "1|7"},
		{"the column never occurs", "", filler, `the column "customer_id" does not exist`},
		{"the parent has other members", "", `[{"id":1,"customer":null},{"id":2,"customer":{"key":7}}]`, `the column "customer_id" does not exist`},
		{"the parent is not an object", "", `[{"id":1,"customer":[7]}]`, `the column "customer_id" does not exist`},
	} {
		if got := convertToText(t, tt.read+table, tt.file); !strings.HasPrefix(got, tt.want) {
			t.Errorf("%s: %s, want %s", tt.name, got, tt.want)
		}
	}
}

func TestOptional_warnsOfUnusedNames(t *testing.T) {
	t.Parallel()
	plan, err := surveyFile(t, "read: {optional: [Tier, plam]}\nto: {table: {name: t, columns: {tier: text, plan: text}}}", "a.csv", "tier,plan\n1,2\n")
	if err != nil {
		t.Fatal(err)
	}
	if len(plan.Remarks) != 1 || !strings.Contains(plan.Remarks[0], `read.optional lists "plam"`) {
		t.Errorf("remarks = %q, want one about plam", plan.Remarks)
	}
}
