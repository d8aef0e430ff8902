package tabular_test

import (
	"strings"
	"testing"

	"github.com/xpd-platform/xpd/tabular"
)

func TestOpen_nestedRows(t *testing.T) {
	t.Parallel()
	const xsi = `<r xmlns:xsi="http://www.w3.org/2001/XMLSchema-instance" xmlns:sf="urn:x">`
	for _, tt := range []struct{ name, rows, column, file, want string }{
		{
			"line items", "data.orders.items", "",
			`{"data":{"orders":[{"id":1,"items":[{"n":"a"},{"n":"b"}],"by":{"id":7}},{"id":2,"items":[]},{"id":3,"items":null},{"id":4},{"items":[{"n":"c"}],"id":5}]}}`,
			"n|orders.id|orders.by.id\n1 a|1|7\n2 b|1|7\n3 c|5|",
		},
		{
			"three levels", "orders.cart.items.taxes", "", `{"orders":[{"id":1,"cart":{"n":2,"items":[{"sku":"a","taxes":[{"rate":7},3]}]}}]}`,
			"rate|orders.id|orders.cart.n|items.sku\n1 7|1|2|a\n2 is not a JSON object",
		},
		{"parents in a list", "items", "", `[{"id":1,"items":[{"n":"a"}]},{"id":2,"items":[{"n":"b"}]}]`, "n|_parent.id\n1 a|1\n2 b|2"},
		{"parents in lines", "items", "_parent.id", `{"id":1,"items":[{"n":"a"}]}` + "\n" + `{"id":2,"items":[{"n":"b"}]}`, "n|_parent.id\n1 a|1\n2 b|2"},
		{"several documents", "items", "", `{"id":0}{"items":[{"n":"a"}],"z":1}` + "\n" + `{"items":null}{"items":[{"n":"b"}]}`, "n\n1 a\n2 b"},
		{"several lists", "", "", `[{"n":"a"}] [{"n":"b"}]`, "n\n1 a\n2 b"},
		{"an object after the list", "", "", `[{"n":"a"}] {"n":"b"}`, "n\n1 a\nhas more data after its list of rows: remove that data, or put each list in its own file"},
		{"a wrong inner name", "orders.itemz", "", `{"orders":[{"items":[{"n":1}]}]}`, "is empty: no object has a list called itemz"},
		{"no inner list", "orders.items", "", `{"orders":[{"items":3}]}`, "has no list at items"},
		{"truncated inside a parent", "orders.items", "", `{"orders":[{"items":[{"n":1}]},{"items":[`, "n\n1 1\nunexpected EOF"},
		{"a duplicate name", "", "", `[{"n":1},{"n":1,"n":2}]`, "n\n1 1\n2 the name \"n\" occurs twice"},
		{"brackets in strings", "", "", `[{"a":"}\"[","b":["]",{"c":"\\"}],"d":"\u00fc"}]`, `a|b|d` + "\n" + `1 }"[|["]",{"c":"\\"}]|ü`},
		{"an attribute and an element", "records", "", xsi + `<records xsi:type="sf:Order"><sf:type>Order</sf:type></records></r>`, "@type|type\n1 sf:Order|Order"},
		{"two attributes", "records", "", xsi + `<records xsi:type="sf:Order" type="Order"/></r>`, "@type|type\n1 sf:Order|Order"},
	} {
		if got := readAsText([]byte(tt.file), tabular.Options{Rows: tt.rows, Columns: strings.Fields(tt.column)}); got != tt.want {
			t.Errorf("%s:\n%s\nwant\n%s", tt.name, got, tt.want)
		}
	}
}

func TestOpen_lateColumnMatchesInAnyCase(t *testing.T) {
	t.Parallel()
	file := strings.Repeat(`{"id":1}`+"\n", 1000) + `{"id":2,"UnitPrice":5}`
	if got := readAsText([]byte(file), tabular.Options{Later: []string{"unit_price"}}); !strings.HasSuffix(got, "\n1001 2|5") {
		t.Errorf("the last row is %q", got[strings.LastIndex(got, "\n"):])
	}
}

func TestOpen_realWorldFileVariants(t *testing.T) {
	t.Parallel()
	for file, want := range map[string]string{
		"id,kg\n,-\n1,2\n,-\n":           "id|kg\n3 1|2\n4 |-",
		"id,kg\n---,--\n1,2\n":           "id|kg\n3 1|2",
		"```json\n[{\"id\":1}]\n```":     "remove everything before the first bracket",
		"// exported today\n{\"id\":1}":  "remove everything before the first bracket",
		`[{"id":NaN}]`:                   "JSON has no NaN or Infinity, so export such values as null",
		`{"id":1}` + "\n" + `{"id":NaN}`: "JSON has no NaN or Infinity, so export such values as null",
		`[{"id":1},]`:                    "remove the comma before the closing bracket",
	} {
		if got := readAsText([]byte(file), tabular.Options{Columns: []string{"id"}}); !strings.HasSuffix(got, want) {
			t.Errorf("%s:\n%s\nwant\n%s", file, got, want)
		}
	}
}
