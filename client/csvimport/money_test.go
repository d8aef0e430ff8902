package csvimport_test

import (
	"strings"
	"testing"

	"github.com/xpd-platform/xpd/client/csvimport"
)

func TestImportEvents_invalidAmountNamesTheUnitInUse(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ setting, otherAmount, want string }{
		{"major", "12", "amount must be a number in major units"},
		{"", "12.5", "amount must be a number in major units"},
		{"", "12.55", "amount must be a decimal amount"},
		{"minor", "12.55", "amount must be an integer in minor units"},
		{"", "12", "amount must be an integer in minor units"},
	} {
		e := logEvents()
		e.WholeAmounts = c.setting
		o := writeInput(t, "user,event,id,amount,order\na,purchase,1,\"1,2x\",7\nb,purchase,2,"+c.otherAmount+",8\n")
		if got := previewImport(t, o, e); !strings.Contains(got, c.want) {
			t.Errorf("%+v: the preview is\n%s", c, got)
		}
	}
}

func TestImportEvents_oneLargeVoucherDoesNotDecideTheUnit(t *testing.T) {
	t.Parallel()
	e := csvimport.Events{UnitType: "user", UnitColumn: "user", ItemsTotalColumn: "total", DiscountsColumn: "off", Currency: "EUR"}
	for rows, want := range map[string]string{
		"a,49.90,10\nb,49.90,10\nc,9.99,10\n":    "specify --whole-amounts",
		"a,49.90,1000\nb,49.90,10\nc,9.99,500\n": "less 10.00 EUR",
	} {
		if got := previewImport(t, writeInput(t, "user,total,off\n"+rows), e); !strings.Contains(got, want) {
			t.Errorf("%q gives\n%s\nwant %s", rows, got, want)
		}
	}
}
