package recommendcmd

import (
	"fmt"
	"strings"
	"testing"

	"github.com/xpd-platform/xpd/cmd/xpd/internal/command"
)

func TestExclude_acceptsCommonFileFormats(t *testing.T) {
	t.Parallel()
	const both = `["süß, 3,5%" "tea"]`
	for _, tt := range []struct{ name, text, column, want string }{
		{"a list", "\ufeff süß, 3,5% \r\n\r\ntea", "", both},
		{"Windows-1252", "s\xfc\xdf, 3,5%\ntea\n", "", both},
		{"UTF-16", "\xff\xfet\x00e\x00a\x00\n\x00", "", `["tea"]`},
		{"one column", "\"süß, 3,5%\"\n\"tea\"\n", "", both},
		{"inches", "\"12\"\" pan\"\n9\" pan\n", "", `["12\" pan" "9\" pan"]`},
		{"names with commas", "shoe, blue\nshoe, red\n", "", `["shoe, blue" "shoe, red"]`},
		{"a table", "sku;stock\ntea;0\n", "", "--column"},
		{"only the header of a table", "sku;stock\n", "", "--column"},
		{"its column", "stock;sku\n0;süß, 3,5%\n1;\n0;tea\n", "SKU", both},
		{"another", "sku;stock\ntea;0\n", "item", "stock"},
		{"a spoilt id", "sku,stock\n1.2E+11,0\n", "sku", "line 2"},
	} {
		items, err := (&excludeCmd{File: "-", Column: tt.column}).readFileItems(strings.NewReader(tt.text))
		got := fmt.Sprintf("%q", items)
		if err != nil {
			got = err.Error()
		}
		if !strings.Contains(got, tt.want) {
			t.Errorf("%s: %s, want %s", tt.name, got, tt.want)
		}
	}
}

func TestExclude_refusesAFileWithoutItems(t *testing.T) {
	t.Parallel()
	for text, column := range map[string]string{"": "", "\r\n": "", "sku,stock\n": "sku"} {
		exclude := excludeCmd{Name: "sold_out", File: "-", Column: column}
		if err := exclude.Run(t.Context(), command.Streams{In: strings.NewReader(text)}); !strings.Contains(fmt.Sprint(err), "pass --allow-empty") {
			t.Errorf("a file with %q: %v, want a refusal", text, err)
		}
	}
}
