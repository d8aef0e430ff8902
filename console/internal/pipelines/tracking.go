package pipelines

import (
	"net/http"
	"time"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/console/internal/display"
	"github.com/xpd-platform/xpd/console/internal/web"
)

// trackingDelay is the age from which a backlog is shown as a delay.
const trackingDelay = time.Minute

// trackingRow is a database with SQL tracking, and the label for its state.
type trackingRow struct {
	client.TrackedDatabase

	Label display.Label
}

func serveTracking(v *web.Visit) error {
	ctx, cancel := v.PageContext()
	defer cancel()
	databases, err := v.API.TrackedDatabases(ctx)
	if err != nil {
		return err
	}
	var rows []trackingRow
	for _, d := range databases {
		row := trackingRow{d, display.Label{Class: "ok", Sign: "✓", Text: "recording"}}
		if d.Problem != "" {
			row.Label = display.Label{Class: "critical", Sign: "⚠", Text: "failing"}
		} else if d.Backlog > 0 && v.Server.Now().Sub(d.Oldest) > trackingDelay {
			row.Label = display.Label{Class: "warn", Sign: "⚠", Text: "delayed"}
		}
		rows = append(rows, row)
	}
	return v.Show(http.StatusOK, "tracking", "SQL tracking", rows)
}
