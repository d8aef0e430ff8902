package report

import (
	"github.com/xpd-platform/xpd/report/content"
)

type (
	// Report is what an experiment has shown. Clients take it and the types below from package
	// content, which links no database.
	Report = content.Report
	// Settings is what a request chooses.
	Settings = content.Settings
	// Treatment is an arm with its units.
	Treatment = content.Treatment
	// LeftOutUnits is who is not counted.
	LeftOutUnits = content.LeftOutUnits
	// Edit is a change that biases the result.
	Edit = content.Edit
	// SRM is the check of the split.
	SRM = content.SRM
	// Metric is what the treatments are compared by.
	Metric = content.Metric
	// LeftOutEvents is what is not counted.
	LeftOutEvents = content.LeftOutEvents
	// InCurrency is a metric in one more currency.
	InCurrency = content.InCurrency
	// Result is a metric of one treatment.
	Result = content.Result
	// Comparison is the effect of a treatment.
	Comparison = content.Comparison
	// Adjusted is an effect without what was known before.
	Adjusted = content.Adjusted
	// Watched is an effect that may be looked at any time.
	Watched = content.Watched
	// Method is how the results were judged.
	Method = content.Method
	// Segment is what some of the units did.
	Segment = content.Segment
	// Differing is whether segments differ.
	Differing = content.Differing
	// Day is a day after the exposure.
	Day = content.Day
	// FactorEffect is what factors do.
	FactorEffect = content.FactorEffect
	// LevelContrast is what levels do.
	LevelContrast = content.LevelContrast
	// Test is the name of a test.
	Test = content.Test
)

// Tests.
const (
	TestPooledZ = content.TestPooledZ
	TestWelchT  = content.TestWelchT
	TestDelta   = content.TestDelta
	TestRanks   = content.TestRanks

	TestStratifiedZ = content.TestStratifiedZ
)
