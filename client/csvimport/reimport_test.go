package csvimport_test

import (
	"strings"
	"testing"

	"github.com/xpd-platform/xpd/client/csvimport"
	"github.com/xpd-platform/xpd/internal/testkit"
)

// importWithNotes imports a file, and returns the notes and the properties of the newest stored event.
func (s service) importWithNotes(t *testing.T, file string, e csvimport.Events, propertyColumns ...string) (notes, properties string) {
	t.Helper()
	e.PropertyColumns = propertyColumns
	o := writeInput(t, file)
	o.Remark = func(text string) { notes += text + "\n" }
	testkit.Must(csvimport.ImportEvents(t.Context(), s.Client, o, e))(t)
	const newestSQL = `SELECT coalesce(properties, '{}')::text FROM event ORDER BY received_at DESC LIMIT 1`
	testkit.NoError(t, s.pool.QueryRow(t.Context(), newestSQL).Scan(&properties))
	return notes, properties
}

func TestImportEvents_versionKeepsPropertiesWithoutAColumn(t *testing.T) {
	t.Parallel()
	s := serve(t)
	const header, order = "user,event,id,amount,order,at,changed", "\na,purchase,1,5.00,7,2026-01-13 10:00,"
	for _, step := range []struct {
		file    string
		columns []string
		want    string
	}{
		{header + ",cat,coupon" + order + "2026-01-13 10:00,shoes,new", []string{"cat", "coupon"}, `{"cat": "shoes", "coupon": "new"}`},
		{header + strings.Replace(order, "5.00", "4.00", 1) + "2026-01-14 10:00", nil, `{"cat": "shoes", "coupon": "new"}`},
		{header + ",coupon" + order + "2026-01-15 10:00,", []string{"coupon"}, `{"cat": "shoes"}`},
		{header + ",properties" + order + `2026-01-16 10:00,"{""gift"": true}"`, nil, `{"gift": true}`},
	} {
		if _, got := s.importWithNotes(t, step.file, versionedEvents(), step.columns...); got != step.want {
			t.Errorf("after the file\n%s\nthe order has the properties %s, want %s", step.file, got, step.want)
		}
	}
}

func TestImportEvents_addsPropertiesToStoredEvents(t *testing.T) {
	t.Parallel()
	for _, row := range []string{"\na,view,1,,,2026-01-13 10:00", "\na,purchase,1,5.00,7,2026-01-13 10:00"} {
		for _, idColumn := range []string{"", "id"} {
			const header = "user,event,id,amount,order,at"
			s, e := serve(t), versionedEvents()
			e.ChangedAtColumn, e.IDColumn = "", idColumn
			s.importWithNotes(t, header+row, e)
			notes, got := s.importWithNotes(t, header+",cat"+row+",shoes", e, "cat")
			if got != `{"cat": "shoes"}` || !strings.Contains(notes, "added properties to 1 stored event: cat") {
				t.Errorf("%s has the properties %s, with the notes %q", row, got, notes)
			}
			notes, got = s.importWithNotes(t, header+",cat,size"+row+",bags,9", e, "cat", "size")
			if got != `{"cat": "shoes", "size": 9}` || !strings.Contains(notes, "cannot change a stored property: cat;") {
				t.Errorf("%s has the properties %s, with the notes %q", row, got, notes)
			}
		}
	}
}
