package library

import (
	"github.com/xpd-platform/xpd/console/internal/display"
	"github.com/xpd-platform/xpd/console/internal/forms"
	"github.com/xpd-platform/xpd/console/internal/idlist"
	"github.com/xpd-platform/xpd/console/internal/web"
)

// readListedIDs returns the IDs in a form's uploaded file and in its input "ids". If there are none, or if the input is invalid,
// readListedIDs records a problem.
func readListedIDs(v *web.Visit, p forms.Problems, uploaded []byte, unitType string) []string {
	column := v.Posted("column")
	ids, err := idlist.Read(uploaded, unitType, column)
	if err != nil {
		p["ids"] = "The file was not accepted. " + display.Sentence(err.Error())
		return nil
	}
	if len(ids) > 0 { // The column refers to the file.
		column = ""
	}
	typed, err := idlist.Read([]byte(v.Posted("ids")), unitType, column)
	if p.Record("ids", err); err == nil && len(ids)+len(typed) == 0 {
		p["ids"] = "Enter one ID per line, or select a file of IDs."
	}
	return append(ids, typed...)
}
