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

	Label label
}

func serveTracking(v *visit) error {
	ctx, cancel := v.pageContext()
	defer cancel()
	databases, err := v.api.TrackedDatabases(ctx)
	if err != nil {
		return err
	}
	var rows []trackingRow
	for _, d := range databases {
		row := trackingRow{d, label{Class: "ok", Sign: "✓", Text: "recording"}}
		if d.Problem != "" {
			row.Label = label{Class: "critical", Sign: "⚠", Text: "failing"}
		} else if d.Backlog > 0 && v.c.Now().Sub(d.Oldest) > trackingDelay {
			row.Label = label{Class: "warn", Sign: "⚠", Text: "delayed"}
		}
		rows = append(rows, row)
	}
	return v.show(http.StatusOK, "tracking", "SQL tracking", rows)
}
