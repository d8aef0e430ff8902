// Package power does power analysis: it computes how long an experiment must run to detect a lift, or the minimum
// detectable lift for a duration.
package power
