package cells_test

import (
	"errors"
	"testing"

	"github.com/xpd-platform/xpd/tabular/cells"
)

func TestParse_rejectsSeveralNumbersInOneCell(t *testing.T) {
	t.Parallel()
	for _, cell := range []string{
		"20 15", "20 15.50", "20\n15", "20\n150", "20\r150", "20\t150", "-\n5", "1, 2", "20, 150", "1.5 200", "1234 567",
		"1 234 56", "0 125", "20  150", "5'11", "1 234'567", "20\u00a015", "２０ １５", "1 2e3", "1e1 0",
	} {
		if d, err := cells.ParseDecimal(cell, cells.Point); !errors.Is(err, cells.ErrNotNumber) {
			t.Errorf("ParseDecimal(%q) = %v, %v; want ErrNotNumber", cell, d, err)
		}
		if a, err := cells.ParseAmount(cell+" €", cells.Point, "EUR"); !errors.Is(err, cells.ErrNotNumber) {
			t.Errorf("ParseAmount(%q) = %v, %v; want ErrNotNumber", cell, a, err)
		}
	}
}

func TestParse_acceptsDigitGrouping(t *testing.T) {
	t.Parallel()
	for cell, want := range map[string]string{
		"1 234,56": "1234.56", "12\u00a0345\u00a0678.9": "12345678.9", "1\u202f234": "1234", "1’234.50": "1234.50", "1 234,567": "1234.567",
		"- 1 234": "-1234", "( 1 234,5 )": "-1234.5", "123 456 -": "-123456", " 12\n": "12", "'12": "12", "１ ２３４": "1234",
	} {
		if d, err := cells.ParseDecimal(cell, cells.MarkUnknown); err != nil || d.String() != want {
			t.Errorf("ParseDecimal(%q) = %v, %v; want %s", cell, d, err, want)
		}
	}
}

func TestID_rejectsSpreadsheetErrorsAndSeveralLines(t *testing.T) {
	t.Parallel()
	for _, cell := range []string{"#REF!", "#DIV/0!", "#NAME?", "#VALUE!", "#NULL!", "#SPILL!", "#BEZUG!", "#¡REF!", "#UNCALCULATED!", "u1\nu2"} {
		if id, err := cells.ID(cell); err == nil {
			t.Errorf("ID(%q) = %q; want an error", cell, id)
		}
	}
	for _, cell := range []string{"#1001", "#REF", "#A17!", "#wow!", "#!"} {
		if id, err := cells.ID(cell); id != cell || err != nil {
			t.Errorf("ID(%q) = %q, %v", cell, id, err)
		}
	}
}
