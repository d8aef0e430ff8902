package report

import (
	"github.com/xpd-platform/xpd/report/content"
)

type (
	// Report holds the results of one run of an experiment. Clients should import it and the types below from package
	// content, which does not link a database driver.
	Report = content.Report
	// Settings select the data that a report includes.
	Settings = content.Settings
	// Treatment counts the units of a treatment.
	Treatment = content.Treatment
	// LeftOutUnits counts the excluded units, by reason.
	LeftOutUnits = content.LeftOutUnits
	// Edit is a change that biases the result.
	Edit = content.Edit
	// SRM is the sample ratio mismatch check.
	SRM = content.SRM
	// Metric compares the treatments on one metric.
	Metric = content.Metric
	// LeftOutEvents counts the excluded events, by reason.
	LeftOutEvents = content.LeftOutEvents
	// InCurrency holds a metric's results in an additional currency.
	InCurrency = content.InCurrency
	// Result is the value of a metric for one treatment.
	Result = content.Result
	// Comparison is the effect of a treatment relative to the control.
	Comparison = content.Comparison
	// Adjusted is an effect after the CUPED adjustment.
	Adjusted = content.Adjusted
	// Watched holds the always-valid (sequential) intervals and p-value.
	Watched = content.Watched
	// Method describes how the results are tested.
	Method = content.Method
	// Segment holds the results for the units that have one value of the property in a breakdown.
	Segment = content.Segment
	// Differing tests whether an effect differs between segments.
	Differing = content.Differing
	// Day holds the results for one day after exposure.
	Day = content.Day
	// FactorEffect is a main effect or an interaction in a factorial experiment.
	FactorEffect = content.FactorEffect
	// LevelContrast compares levels of factors with each factor's first level.
	LevelContrast = content.LevelContrast
	// Test identifies a statistical test.
	Test = content.Test
)

// The statistical tests.
const (
	TestPooledZ = content.TestPooledZ
	TestWelchT  = content.TestWelchT
	TestDelta   = content.TestDelta
	TestRanks   = content.TestRanks

	TestStratifiedZ = content.TestStratifiedZ
)
