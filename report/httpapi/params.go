package httpapi

import (
	"time"

	"github.com/xpd-platform/xpd/internal/route"
)

// attributionParams returns the parameters that select the units and events of a run.
func attributionParams() []route.Param {
	return []route.Param{
		route.Query[float64]("tolerance_seconds", "How long before its unit's exposure an event may occur and still count.").
			Constrain("minimum=0,maximum=86400,default=60"),
		route.Query[float64]("after_stop_seconds", "How long after the stop of the run events still count.").Constrain("minimum=0,maximum=31622400,default=0"),
		route.Query[bool]("conflicting", "Count units that were seen in two treatments, in their assigned treatment.").Constrain("default=false"),
		runParam(),
		route.Query[time.Time]("as_of", "Include only data that was received by this time. A time without an offset is in the time zone tz."),
	}
}

func breakdownParams() []route.Param {
	return []route.Param{
		route.Query[string]("by", "Add the results for each value of an event property, a kept attribute, unit:returning or experiment:KEY. A comma combines two of these."),
		route.Query[int]("days", "Add the results for each of this many days after exposure.").Constrain("minimum=1,maximum=28"),
	}
}

func dateRangeParams() []route.Param {
	return []route.Param{
		route.Query[string]("from", "Include only the units that were first exposed at or after this date or time. The report then has no verdict."),
		route.Query[string]("to", "Include only the units that were first exposed before this date or time, and their events before it. The report then has no verdict."),
		timeZoneParam(),
	}
}

func runParam() route.Param {
	return route.Query[int]("run", "The number of a run of the experiment. The default is the latest run.").Constrain("minimum=1")
}

func timeZoneParam() route.Param {
	return route.Query[string]("tz", "The IANA time zone that defines the days and the times without an offset, such as Europe/Berlin.").Constrain("default=UTC")
}

func dateParam(name, description string) route.Param {
	return route.Query[string](name, description).Constrain("format=date")
}

func recomputeParam() route.Param {
	return route.Query[bool]("afresh", "Recompute the result from raw events, even if a stored result exists.").Constrain("default=false")
}
