package tabular_test

import (
	"bytes"
	"strings"
	"testing"

	"github.com/xpd-platform/xpd/tabular"
)

func TestOpen_notesAColumnWithSeveralCurrencies(t *testing.T) {
	t.Parallel()
	const rows = `<row><c t="inlineStr"><is><t>total</t></is></c></row><row><c r="A2" s="1"><v>19.99</v></c></row><row><c r="A3" s="2"><v>5</v></c></row>`
	for code, want := range map[string]string{
		`$#,##0.00`: "$", `[$$-409]0.00`: "$", `0.00 &quot;SEK&quot;`: "SEK", `0.00\ [$kr-41D]`: "KR",
		`0.00`: "", `0.00 [$€-407]`: "", `0.00 &quot;EUR&quot;`: "", `[$-407]0.00`: "", `0.00_$`: "", `0 &quot;pcs&quot;`: "",
	} {
		styles := `<styleSheet><numFmts><numFmt numFmtId="164" formatCode="0.00 €"/><numFmt numFmtId="165" formatCode="` + code + `"/></numFmts>` +
			`<cellXfs><xf/><xf numFmtId="164"/><xf numFmtId="165"/></cellXfs></styleSheet>`
		table, err := tabular.Open(bytes.NewReader(buildWorkbook(t, rows, "", "xl/styles.xml", styles)), tabular.Options{})
		if err != nil {
			t.Fatal(err)
		}
		for err == nil {
			_, err = table.Next()
		}
		got := strings.Join(table.Remarks(), "\n")
		if table.Close(); want == "" && strings.Contains(got, "currencies") || want != "" && !strings.Contains(got, "A3 shows "+want+", and an earlier cell shows €") {
			t.Errorf("the format %s gives the notes %q", code, got)
		}
	}
}
