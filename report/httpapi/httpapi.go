// Package httpapi serves the routes of reports, notes and the event archive. Package report computes the results.
package httpapi

import (
	_ "embed" // for the OpenAPI document
	"log/slog"
	"slices"
	"time"

	"github.com/xpd-platform/xpd/experiment/httpapi"
	"github.com/xpd-platform/xpd/internal/access"
	"github.com/xpd-platform/xpd/internal/route"
	"github.com/xpd-platform/xpd/report"
)

//go:embed openapi.gen.json
var openAPI []byte

// Service computes reports and stores notes. *report.Reporter implements it.
type Service interface {
	reportBuilder
	analyzer
	summarizer
	annotator
	maintainer
}

// Options holds the dependencies of the routes. All fields are required.
type Options struct {
	Reports Service
	Archive report.Archive
	Guard   *access.Guard
	Logger  *slog.Logger
}

const (
	timeout = report.DefaultTimeout + 10*time.Second // The margin covers the wait for a primary.
	maxBody = 64 << 10
)

// Table returns the routes of reports, notes and the event archive.
func Table(o Options) route.Table {
	s := o.Reports
	return newTable(o.Guard, o.Logger, reportRoutes(s), analysisRoutes(s), summaryRoutes(s), noteRoutes(s), maintenanceRoutes(s), archiveRoutes(o.Archive))
}

func newTable(guard *access.Guard, logger *slog.Logger, groups ...[]route.Route) route.Table {
	return route.Table{OpenAPI: openAPI, Guard: guard, Logger: logger, Timeout: timeout, MaxBody: maxBody, Routes: slices.Concat(groups...)}
}

// handleKey returns a handler that passes the unescaped path parameter key to serve.
func handleKey[Out any](serve func(r *route.Request, key string) (Out, error)) route.Handler {
	return route.NoBody(func(r *route.Request) (out Out, err error) {
		key, err := httpapi.KeyParam(r.Request)
		if err != nil {
			return out, err
		}
		return serve(r, key)
	})
}
