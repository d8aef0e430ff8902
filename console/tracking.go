package console

import (
	"net/http"
	"time"

	"github.com/xpd-platform/xpd/client"
)

// trackingDelay is the age from which a backlog is shown as a delay.
const trackingDelay = time.Minute

// trackingRow is a database with SQL tracking, and the label for its state.
type trackingRow struct {
	client.TrackedDatabase

	Label Label
}

func serveTracking(v *Visit) error {
	ctx, cancel := v.PageContext()
	defer cancel()
	databases, err := v.API.TrackedDatabases(ctx)
	if err != nil {
		return err
	}
	var rows []trackingRow
	for _, d := range databases {
		row := trackingRow{d, Label{Class: "ok", Sign: "✓", Text: "recording"}}
		if d.Problem != "" {
			row.Label = Label{Class: "critical", Sign: "⚠", Text: "failing"}
		} else if d.Backlog > 0 && v.Server.Now().Sub(d.Oldest) > trackingDelay {
			row.Label = Label{Class: "warn", Sign: "⚠", Text: "delayed"}
		}
		rows = append(rows, row)
	}
	return v.Show(http.StatusOK, "tracking", "SQL tracking", rows)
}
