package httpapi

import (
	"log/slog"
	"net/http"
	"reflect"
	"time"

	"github.com/xpd-platform/xpd/internal/access"
	"github.com/xpd-platform/xpd/internal/problem"
	"github.com/xpd-platform/xpd/internal/route"
)

// newTable returns a route table that holds the routes in rows, with the settings that all routes of this package share.
func newTable(rows []route.Route, guard *access.Guard, logger *slog.Logger) route.Table {
	version := route.Path("version", "").Named("VersionNumber")
	version.Type = reflect.TypeFor[int]()
	return route.Table{
		Routes: rows, Guard: guard, Logger: logger, MaxBody: maxBody, Adapt: adaptToClient,
		PathParams: []route.Param{
			route.Path("key", "").Named("Key"), route.Path("type", "").Named("UnitType"),
			route.Path("id", "The ID of the unit, escaped as a path segment.").Named("UnitID"), version,
		},
		Errors: describeRefusal(),
	}
}

// describeRefusal documents the error response that the routes of all features refer to.
func describeRefusal() *route.Response {
	return &route.Response{
		Component: "Refusal",
		Description: "The request failed. Every route that needs a token can return 401 (the token is missing, unknown or expired), " +
			"403 (the token lacks the role) and 429 (too many wrong tokens from this address, or a browser exceeds a rate limit).",
		Headers: []route.Param{route.Header[int]("Retry-After", "The seconds to wait, with 429 and 503.")},
		Content: route.Content{"application/problem+json": problem.Problem{}},
	}
}

// withDeadline gives each route in rows the timeout d, which Options.Longer can extend. Unlike route.Route.Timeout, this
// timeout also covers the access check, which reads the owner of an experiment from the database.
func withDeadline(d time.Duration, rows []route.Route) []route.Route {
	for i := range rows {
		rows[i].Before = []route.Middleware{deadline(d)}
	}
	return rows
}

// withNote passes an experiment.Note to the handlers of rows, in the context. The note holds the author of a change and
// the parameters reason, dry_run and accept_bias.
func withNote(logger *slog.Logger, rows []route.Route) []route.Route {
	for i := range rows {
		rows[i].After = []route.Middleware{readNote(logger)}
	}
	return rows
}

// withKey passes the path parameter key to serve.
func withKey[Out any](serve func(*route.Request, string) (Out, error)) func(*route.Request) (Out, error) {
	return func(r *route.Request) (out Out, _ error) {
		key, err := KeyParam(r.Request)
		if err != nil {
			return out, err
		}
		return serve(r, key)
	}
}

// changeParams returns params followed by the parameters of every change to a definition.
func changeParams(params ...route.Param) []route.Param {
	return append(params, reasonParam(), route.Query[bool]("dry_run", "Return the result without storing anything.").Named("DryRun"))
}

func reasonParam() route.Param {
	return route.Query[string]("reason", "The reason for the change, which the history shows.").Constrain("maxLength=200").Named("Reason")
}

func acceptBiasParam() route.Param {
	return route.Query[bool]("accept_bias", "Make the change although it biases the result. Reports then show a warning.").Named("AcceptBias")
}

func ifMatchParam() route.Param {
	return route.Header[string]("If-Match", "The ETag of the version to change, or *.").Named("IfMatch")
}

func requiredIfMatchParam() route.Param { return ifMatchParam().Require().Named("IfMatchRequired") }

func explainParams() []route.Param {
	return []route.Param{
		route.Query[string]("type", "The unit type, such as user.").Require(),
		route.Query[string]("id", "The ID of the unit.").Require(),
		route.Query[string]("attributes", "The targeting attributes, as a JSON object."),
	}
}

func etagHeader() []route.Param {
	return []route.Param{route.Header[string]("ETag", "The version, for If-Match.").Named("ETag")}
}

// describeETag documents a 200 response that has an ETag.
func describeETag() map[int]route.Response {
	return map[int]route.Response{http.StatusOK: {Headers: etagHeader()}}
}

// describeContent documents a 200 response whose body has the given media type and the Go type of value.
func describeContent(media string, value any) map[int]route.Response {
	return map[int]route.Response{http.StatusOK: {Content: route.Content{media: value}}}
}
