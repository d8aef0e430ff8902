package client

import (
	"context"
	"time"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/failover"
	"github.com/xpd-platform/xpd/notify"
	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/report/content"
	"github.com/xpd-platform/xpd/tuning"
	"github.com/xpd-platform/xpd/tuning/activity"
	"github.com/xpd-platform/xpd/tuning/checks"
	"github.com/xpd-platform/xpd/tuning/queries"
)

// NotifyStatus returns a node's receivers and the notifications that the cluster has sent.
//
// Deprecated: Use [Client.Notifications].
func NotifyStatus(ctx context.Context, c *Client) (notify.Status, error) {
	return c.Notifications().Status(ctx)
}

// NotifyTest sends a test message.
//
// Deprecated: Use [Client.Notifications].
func NotifyTest(ctx context.Context, c *Client, receiver string) ([]notify.Tried, error) {
	return c.Notifications().Test(ctx, receiver)
}

// Recommend returns the items to show to a unit.
//
// Deprecated: Use [Client.Models].
func Recommend(ctx context.Context, c *Client, q RecommendQuery) (Recommendations, error) {
	return c.Models().Recommend(ctx, q)
}

// ReportHistory returns the results of a run for each day.
//
// Deprecated: Use [Client.Reports].
func ReportHistory(ctx context.Context, c *Client, experimentKey string, q content.HistoryQuery) (content.History, error) {
	return c.Reports().History(ctx, experimentKey, q)
}

// Holdout returns the combined effect of all experiments in a domain.
//
// Deprecated: Use [Client.Reports].
func Holdout(ctx context.Context, c *Client, q content.HoldoutQuery) (content.Report, error) {
	return c.Reports().Holdout(ctx, q)
}

// Series returns a time series of sessions, units, orders and sales.
//
// Deprecated: Use [Client.Reports].
func Series(ctx context.Context, c *Client, q content.SeriesQuery) (content.Series, error) {
	return c.Reports().Series(ctx, q)
}

// Power runs a power analysis.
//
// Deprecated: Use [Client.Reports].
func Power(ctx context.Context, c *Client, q content.PowerQuery) (content.Power, error) {
	return c.Reports().Power(ctx, q)
}

// PreviewReport estimates how long a report takes.
//
// Deprecated: Use [Client.Reports].
func PreviewReport(ctx context.Context, c *Client, experimentKey string, s content.Settings) (content.Preview, error) {
	return c.Reports().Preview(ctx, experimentKey, s)
}

// Gist computes a report and returns its summary.
//
// Deprecated: Use [Client.Reports].
func Gist(ctx context.Context, c *Client, experimentKey string) (content.Gist, error) {
	return c.Reports().Gist(ctx, experimentKey)
}

// Gists returns the latest saved summary of each experiment.
//
// Deprecated: Use [Client.Reports].
func Gists(ctx context.Context, c *Client) ([]content.Gist, error) {
	return c.Reports().Gists(ctx)
}

// RebuildSums deletes the stored results and interim analyses of an experiment's run.
//
// Deprecated: Use [Client.Reports].
func RebuildSums(ctx context.Context, c *Client, experimentKey string) error {
	return c.Reports().RebuildSums(ctx, experimentKey)
}

// Outliers lists events whose amount or value exceeds a limit.
//
// Deprecated: Use [Client.Reports].
func Outliers(ctx context.Context, c *Client, q content.OutlierQuery) (content.Outliers, error) {
	return c.Reports().Outliers(ctx, q)
}

// VoidOutliers permanently voids all events that match q.
//
// Deprecated: Use [Client.Reports].
func VoidOutliers(ctx context.Context, c *Client, q content.OutlierQuery) (content.Outliers, error) {
	return c.Reports().VoidOutliers(ctx, q)
}

// Notes returns the notes of an experiment.
//
// Deprecated: Use [Client.Notes].
func Notes(ctx context.Context, c *Client, experimentKey string) ([]content.Note, error) {
	return c.Notes().List(ctx, experimentKey)
}

// PutNote creates or replaces a note.
//
// Deprecated: Use [Client.Notes].
func PutNote(ctx context.Context, c *Client, experimentKey string, n content.Note) (content.Note, error) {
	return c.Notes().Put(ctx, experimentKey, n)
}

// DeleteNote removes a note.
//
// Deprecated: Use [Client.Notes].
func DeleteNote(ctx context.Context, c *Client, experimentKey, id string) error {
	return c.Notes().Delete(ctx, experimentKey, id)
}

// NodeFacts returns a node's hardware and PostgreSQL settings.
//
// Deprecated: Use [Client.Tuning].
func NodeFacts(ctx context.Context, c *Client) (tuning.Facts, error) {
	return c.Tuning().Facts(ctx)
}

// NodeStatistics returns the statistics of a node's PostgreSQL.
//
// Deprecated: Use [Client.Tuning].
func NodeStatistics(ctx context.Context, c *Client) (checks.Facts, error) {
	return c.Tuning().Statistics(ctx)
}

// NodeQueries returns suggestions that make a node's statements faster.
//
// Deprecated: Use [Client.Tuning].
func NodeQueries(ctx context.Context, c *Client) (queries.Report, error) {
	return c.Tuning().Queries(ctx)
}

// NodeActivity samples where a node's requests and sessions wait.
//
// Deprecated: Use [Client.Tuning].
func NodeActivity(ctx context.Context, c *Client) (activity.Node, error) {
	return c.Tuning().Activity(ctx)
}

// BackupsOf returns the API for backups and restores.
//
// Deprecated: Use [Client.Backups].
func BackupsOf(c *Client) Backups { return c.Backups() }

// UpgradesOf returns the API for major upgrades of PostgreSQL.
//
// Deprecated: Use [Client.Upgrades].
func UpgradesOf(c *Client) Upgrades { return c.Upgrades() }

// NewAccess returns the API for tokens and console users.
//
// Deprecated: Use [Client.Access].
func NewAccess(c *Client) Access { return c.Access() }

// Survey runs the preflight check for a major upgrade on one node.
//
// Deprecated: Use [Upgrades.Survey].
func Survey(ctx context.Context, c *Client, q pgcluster.SurveyRequest, onStep func(string)) (pgcluster.Survey, error) {
	return c.Upgrades().Survey(ctx, q, onStep)
}

// SettingsTrial returns the running trial of settings and the dry run of a new trial.
//
// Deprecated: Use [Trials.Status].
func SettingsTrial(ctx context.Context, c *Client) (TrialPlan, error) { return c.Trials().Status(ctx) }

// TrySettings starts a trial of PostgreSQL settings.
//
// Deprecated: Use [Trials.Begin].
func TrySettings(ctx context.Context, c *Client, spec failover.Wish) (failover.Trial, error) {
	return c.Trials().Begin(ctx, spec)
}

// ConfirmSettings keeps the settings of the running trial.
//
// Deprecated: Use [Trials.Confirm].
func ConfirmSettings(ctx context.Context, c *Client, reason string) error {
	return c.Trials().Confirm(ctx, reason)
}

// UndoSettings starts to revert the running trial or the last confirmed trial.
//
// Deprecated: Use [Trials.Undo].
func UndoSettings(ctx context.Context, c *Client, reason string) (*failover.Trial, error) {
	return c.Trials().Undo(ctx, reason)
}

// Ask is like [Client.Treatments], for a request with attributes, previews or several IDs of one user. It never uses the cache.
//
// Deprecated: Use [Client.Ask].
func Ask(ctx context.Context, c *Client, q Question) (Answer, error) {
	return c.Ask(ctx, q)
}

// TreatmentsOfMany sends up to 1,000 independent requests and returns the results in the same order.
//
// Deprecated: Use [Client.TreatmentsOfMany].
func TreatmentsOfMany(ctx context.Context, c *Client, questions []Question) ([]Answer, error) {
	return c.TreatmentsOfMany(ctx, questions)
}

// Explain explains the treatment that a unit has or would get in an experiment. It stores nothing.
//
// Deprecated: Use [Client.Explain].
func Explain(ctx context.Context, c *Client, key string, q Question) (Explanation, error) {
	return c.Explain(ctx, key, q)
}

// ExplainAll explains the treatments of a unit in all experiments for the unit's type. It stores nothing.
//
// Deprecated: Use [Client.ExplainAll].
func ExplainAll(ctx context.Context, c *Client, u Unit, attributes map[string]any) ([]Account, error) {
	return c.ExplainAll(ctx, u, attributes)
}

// DeleteExperiment deletes an experiment that never ran, with its versions.
//
// Deprecated: Use [Client.DeleteExperiment].
func DeleteExperiment(ctx context.Context, c *Client, key string) error {
	return c.DeleteExperiment(ctx, key)
}

// Versions returns all versions of an experiment, with the newest first.
//
// Deprecated: Use [Client.Versions].
func Versions(ctx context.Context, c *Client, key string) ([]Version, error) {
	return c.Versions().List(ctx, key)
}

// VersionOf returns one version of an experiment.
//
// Deprecated: Use [Client.Versions].
func VersionOf(ctx context.Context, c *Client, key string, version int64) (Version, error) {
	return c.Versions().Get(ctx, key, version)
}

// Review returns the approval status of an experiment.
//
// Deprecated: Use [Client.Approvals].
func Review(ctx context.Context, c *Client, key string) (experiment.Review, error) {
	return c.Approvals().Get(ctx, key)
}

// Agree approves a version of an experiment, which must be the current version.
//
// Deprecated: Use [Client.Approvals].
func Agree(ctx context.Context, c *Client, key string, version int64, reason string) (experiment.Review, error) {
	return c.Approvals().Approve(ctx, key, version, reason)
}

// WithdrawAgreement withdraws the caller's approval of the current version of an experiment.
//
// Deprecated: Use [Client.Approvals].
func WithdrawAgreement(ctx context.Context, c *Client, key string) (experiment.Review, error) {
	return c.Approvals().Withdraw(ctx, key)
}

// ExportAssignments returns the assignments of all runs of an experiment.
//
// Deprecated: Use [Client.Exports].
func ExportAssignments(ctx context.Context, c *Client, experimentKey string) ([]ExportedAssignment, error) {
	return c.Exports().Assignments(ctx, experimentKey)
}

// ExportEventIDs returns the IDs of all events that occurred at or after from.
//
// Deprecated: Use [Client.Exports].
func ExportEventIDs(ctx context.Context, c *Client, from time.Time) (map[string]bool, error) {
	return c.Exports().EventIDs(ctx, from)
}

// SharedMetrics returns all shared metrics, sorted by key.
//
// Deprecated: Use [Client.SharedMetrics].
func SharedMetrics(ctx context.Context, c *Client) ([]SharedMetric, error) {
	return c.SharedMetrics().List(ctx)
}

// PutSharedMetric creates a shared metric or changes the given version.
//
// Deprecated: Use [Client.SharedMetrics].
func PutSharedMetric(ctx context.Context, c *Client, m SharedMetric, version int64) (SharedMetric, error) {
	return c.SharedMetrics().Put(ctx, m, version)
}

// DeleteSharedMetric deletes the given version of a shared metric.
//
// Deprecated: Use [Client.SharedMetrics].
func DeleteSharedMetric(ctx context.Context, c *Client, key string, version int64) error {
	return c.SharedMetrics().Delete(ctx, key, version)
}

// NewLeases returns the accessor for the leases of SDK processes that use local evaluation.
//
// Deprecated: Use [Client.Leases].
func NewLeases(c *Client) Leases { return c.Leases() }

// NewLinks returns the accessor for share links.
//
// Deprecated: Use [Client.Links].
func NewLinks(c *Client) Links { return c.Links() }

// NewTargets returns the accessor for domains, segments, testers and exclusions.
//
// Deprecated: Use [Client.Targets].
func NewTargets(c *Client) Targets { return c.Targets() }
