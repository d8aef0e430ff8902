package csvimport_test

import (
	"strings"
	"testing"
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
