package alerts_test

import (
	"fmt"
	"maps"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// alertCase holds input series for the node n3, with one sample per minute. The series are healthy for an hour, and
// then show the cause of an alert.
type alertCase struct {
	series     map[string]string
	firesAfter int // the minutes after that hour by which the alert must fire
	// isClusterWide marks an alert about the cluster or an experiment. All other alerts must be silent while n3 is in
	// maintenance.
	isClusterWide bool
}

const hour = 60

// gaugeStep returns the samples of a gauge that changes from well to bad after an hour.
func gaugeStep(well, bad any) string { return fmt.Sprintf("%v+0x%d %v+0x150", well, hour, bad) }

// counterRateStep returns the samples of a counter whose increase per minute changes from well to bad after an hour.
func counterRateStep(well, bad int) string {
	return fmt.Sprintf("0+%dx%d %d+%dx150", well, hour, well*hour+bad, bad)
}

// newSeriesValues returns the samples of a series that appears after an hour.
func newSeriesValues() string { return fmt.Sprintf("_x%d 1+0x150", hour+1) }

func newAlertCase(series, values string, fires int) alertCase {
	return alertCase{series: map[string]string{series: values}, firesAfter: fires}
}

func markClusterWide(p alertCase) alertCase {
	p.isClusterWide = true
	return p
}

func withSeries(p alertCase, series, values string) alertCase {
	p.series[series] = values
	return p
}

const (
	requestDuration    = "xpd_http_request_duration_seconds"
	answeredCount      = requestDuration + `_count{route="/v1/treatments", code="200"}`
	fastAnswerCount    = requestDuration + `_bucket{route="/v1/treatments", code="200", le="0.01"}`
	diskFree           = `xpd_postgres_disk_free_bytes{use="data"}`
	diskSize           = `xpd_postgres_disk_size_bytes{use="data"}`
	failovers          = `xpd_failover_operations_total{kind="failover"}`
	longestTransaction = "pg_stat_activity_max_tx_duration"
)

func listAlertCases() map[string]alertCase {
	always := func(v any) string { return gaugeStep(v, v) }
	const day = 86400
	return map[string]alertCase{
		"XpdClusterDown":     markClusterWide(newAlertCase("up", gaugeStep(1, 0), 2)),
		"XpdNodeDown":        withSeries(newAlertCase("up", gaugeStep(1, 0), 2), "xpd_node_info{node=\"n3\"}", "1 1 stale"), // The rule must remember the node's name.
		"XpdCriticalFinding": newAlertCase(`xpd_finding{code="XPD-D039", severity="critical", node="n3", instance="n1"}`, newSeriesValues(), 2),
		"XpdFinding":         newAlertCase(`xpd_finding{code="XPD-D009", severity="warning", node="n1", instance="n1"}`, newSeriesValues(), 11),
		"XpdPlannedPause":    markClusterWide(newAlertCase("xpd_planned_pause", gaugeStep(0, 1), 1)),
		"XpdNobodyLeads":     markClusterWide(newAlertCase("xpd_raft_leader", gaugeStep(1, 0), 2)),
		"XpdNotOnePrimary":   withSeries(newAlertCase("xpd_postgres_primary", gaugeStep(0, 1), 2), `xpd_postgres_primary{instance="n1"}`, always(1)),
		"XpdEpochsDiffer":    withSeries(newAlertCase("xpd_failover_epoch", always(4), 2), `xpd_failover_epoch{instance="n1"}`, gaugeStep(4, 5)),
		"XpdFailedOver":      markClusterWide(newAlertCase(failovers, gaugeStep(0, 1), 1)),
		"XpdFailsOverOften":  markClusterWide(newAlertCase(failovers, "0+0x20 1+0x19 2+0x19 3+0x9", 1)),

		"XpdSiteUnreachable":  markClusterWide(newAlertCase("xpd_site_peer_reachable", gaugeStep(1, 0), 2)),
		"XpdSiteNotStreaming": markClusterWide(withSeries(newAlertCase("xpd_site_streaming", gaugeStep(1, 0), 3), "xpd_site_peer_reachable", always(1))),
		"XpdSiteBehind":       markClusterWide(withSeries(newAlertCase("xpd_site_lag_seconds", gaugeStep(2, 40), 3), "xpd_site_streaming", always(1))),

		"XpdPostgresDown":         newAlertCase("xpd_postgres_up", gaugeStep(1, 0), 2),
		"XpdPrimaryRefusesWrites": newAlertCase("xpd_postgres_refuses_writes", gaugeStep(0, 1), 2),
		"XpdArchiveWaits":         newAlertCase("xpd_postgres_archive_waiting_files", gaugeStep(3, 11), 11),
		"XpdDiskFillsUp":          withSeries(newAlertCase(diskFree, gaugeStep(11, 9), 2), diskSize, always(100)),
		"XpdDiskFullSoon":         withSeries(newAlertCase(diskFree, "380+0x60 378-2x100", 50), diskSize, always(1000)),
		"XpdWeakCommits":          newAlertCase(`xpd_postgres_settings{state="weak"}`, gaugeStep(0, 1), 1),
		"XpdSettings":             newAlertCase(`xpd_postgres_settings{state="refused"}`, gaugeStep(0, 1), 1),
		"XpdStandbyBehind":        newAlertCase(`xpd_finding{code="XPD-D011", severity="warning", node="n3", instance="n1"}`, newSeriesValues(), 2),
		"XpdStandbysSlow":         newAlertCase(`xpd_postgres_standby_lag_seconds{stage="flush", node="n3", instance="n1"}`, gaugeStep(0.004, 0.08), 3),
		"XpdLockQueue": withSeries(newAlertCase(longestTransaction+`{datname="shop", wait_event_type="Lock", wait_event="relation"}`, gaugeStep(1, 30), 2),
			longestTransaction+`{datname="shop", wait_event_type="Lock", wait_event="advisory"}`, always(600)),
		"XpdConnectionsRunOut": withSeries(withSeries(newAlertCase(`pg_stat_database_numbackends{datname="shop"}`, gaugeStep(80, 82), 2),
			"pg_settings_max_connections", always(100)), "pg_settings_superuser_reserved_connections", always(10)),
		"XpdIdleTransaction": newAlertCase(longestTransaction+`{datname="shop", usename="ann", state="idle in transaction"}`, gaugeStep(60, 1000), 2),
		"XpdWraparound":      newAlertCase(`pg_database_wraparound_age_datfrozenxid_seconds{datname="shop"}`, gaugeStep(210_000_000, 1_100_000_000), 6),
		"XpdFiguresMissing":  withSeries(newAlertCase("pg_exporter_last_scrape_error", gaugeStep(0, 1), 16), "xpd_postgres_up", always(1)),

		"XpdCallersWait":      newAlertCase("xpd_pool_waiting_callers", gaugeStep(0, 40), 2),
		"XpdOverloaded":       newAlertCase(`xpd_group_overloaded_total{group="event"}`, counterRateStep(0, 5), 2),
		"XpdRequestsFail":     withSeries(newAlertCase(requestDuration+`_count{route="/v1/events", code="503"}`, counterRateStep(5, 50), 6), answeredCount, counterRateStep(1000, 1000)),
		"XpdOldDefinitions":   newAlertCase("xpd_definitions_age_seconds", gaugeStep(1, 11), 2),
		"XpdLatencyBurnsFast": withSeries(newAlertCase(fastAnswerCount, counterRateStep(5950, 5000), 15), answeredCount, counterRateStep(6000, 6000)),
		"XpdLatencyBurns":     withSeries(newAlertCase(fastAnswerCount, counterRateStep(5995, 5900), 60), answeredCount, counterRateStep(6000, 6000)),

		"XpdSplitBroken": markClusterWide(newAlertCase(`xpd_experiment_split_p_value{experiment="button"}`, gaugeStep(0.01, 0.0005), 2)),
		"XpdRuleFails":   markClusterWide(newAlertCase(`xpd_rule_failures_total{experiment="button"}`, counterRateStep(0, 1), 12)),

		"XpdWrongTokens":     newAlertCase(`xpd_access_total{result="unknown"}`, counterRateStep(1, 60), 3),
		"XpdTokenFile":       newAlertCase("xpd_access_tokens_stale", gaugeStep(0, 1), 2),
		"XpdTokenExpires":    newAlertCase("xpd_access_token_expiry_timestamp_seconds", always(14*day+60*hour+30), 1),
		"XpdCertificateEnds": newAlertCase("xpd_tls_certificate_expiry_timestamp_seconds", always(30*day+60*hour+30), 1),
	}
}

// Every alert has a test case, a runbook section, a severity and a summary. This test needs no external program.
func TestRules_haveProofAndAdvice(t *testing.T) {
	t.Parallel()
	proven, page := listAlertCases(), string(readFile(t, "../../docs/operations/alerts.md"))
	for _, r := range readRules(t) {
		if r.Alert == "" {
			continue
		}
		if _, ok := proven[r.Alert]; !ok {
			t.Errorf("%s fires in no test: add it to listAlertCases", r.Alert)
		}
		anchor := strings.ToLower(r.Alert)
		if !strings.Contains(page, "\n### "+r.Alert+"\n") || !strings.HasSuffix(r.Annotations["runbook_url"], "/docs/operations/alerts.md#"+anchor) {
			t.Errorf("%s needs a section in docs/operations/alerts.md, and a runbook_url that links to it", r.Alert)
		}
		if !slices.Contains([]string{"critical", "warning", "info"}, r.Labels["severity"]) || r.Annotations["summary"] == "" {
			t.Errorf("%s needs a severity and a summary", r.Alert)
		}
	}
}

// addTargetLabels adds the labels of a scrape target to a series. The default instance is n3.
func addTargetLabels(series string) string {
	name, labels, _ := strings.Cut(strings.TrimSuffix(series, "}"), "{")
	if !strings.Contains(labels, "instance=") {
		labels = `instance="n3", ` + labels
	}
	return name + `{job="xpd", cluster="shop", ` + labels + "}"
}

// buildPromtoolTest returns a promtool test in which the given node, if any, is in maintenance.
func (p alertCase) buildPromtoolTest(alert, maintenance string) map[string]any {
	series := map[string]string{`xpd_node_info{node="n3"}`: gaugeStep(1, 1)}
	for _, node := range []string{"n2", "n3"} {
		series[`xpd_member_maintenance{instance="n1", node="`+node+`"}`] = map[bool]string{true: gaugeStep(0, 1), false: gaugeStep(0, 0)}[node == maintenance]
	}
	maps.Copy(series, p.series)
	var input []map[string]string
	for s, values := range series {
		input = append(input, map[string]string{"series": addTargetLabels(s), "values": values})
	}
	count := func(states string, minute, want int) map[string]any {
		return countAlerts(alert, states, "in maintenance: "+maintenance, minute, want)
	}
	then := count("firing", hour+p.firesAfter, 1)
	// The finding that no further node can be lost is silent while any node is in maintenance.
	if !p.isClusterWide && (maintenance == "n3" || maintenance != "" && alert == "XpdFinding") {
		then = count(".+", hour+p.firesAfter, 0)
	}
	return map[string]any{"interval": "1m", "input_series": input, "promql_expr_test": []any{count(".+", hour, 0), then}}
}

// countAlerts is a promtool check of the number of alerts in some states. The comment appears in a failure.
func countAlerts(alert, states, comment string, minute, want int) map[string]any {
	return map[string]any{
		"expr":      fmt.Sprintf(`count(ALERTS{alertname=%q, alertstate=~%q, cluster="shop"}) or vector(0) # %s`, alert, states, comment),
		"eval_time": fmt.Sprintf("%dm", minute), "exp_samples": []map[string]any{{"labels": "{}", "value": want}},
	}
}

// plannedPauseTests checks that an alert is silent in a planned pause only if the pause explains the
// alert, and that the alert fires if its cause outlasts the pause.
func (p alertCase) plannedPauseTests(alert string) []any {
	during := func(p alertCase, alerts int) any {
		p.series = maps.Clone(p.series)
		test := withSeries(p, `xpd_planned_pause{instance="n1"}`, fmt.Sprintf("0+0x%d 1+0x%d 0+0x20", hour, p.firesAfter)).buildPromtoolTest(alert, "")
		checks := []any{countAlerts(alert, "firing", "in a planned pause", hour+p.firesAfter, alerts)}
		if alerts == 0 {
			checks = append(checks, countAlerts(alert, "firing", "after a planned pause", hour+p.firesAfter+10, 1))
		}
		test["promql_expr_test"] = checks
		return test
	}
	switch alert {
	case "XpdPostgresDown", "XpdCallersWait", "XpdOverloaded", "XpdRequestsFail", "XpdOldDefinitions", "XpdLatencyBurnsFast":
		return []any{during(p, 0)}
	case "XpdNotOnePrimary": // This case has two primaries, which no pause explains.
		return []any{during(p, 1), during(newAlertCase("xpd_postgres_primary", gaugeStep(1, 0), 2), 0)}
	}
	return []any{during(p, 1)}
}

// standbySiteTest checks that an alert is silent in a standby site only if its cause is normal there.
func (p alertCase) standbySiteTest(alert string) any {
	want := 1
	switch alert {
	case "XpdNotOnePrimary":
		p, want = newAlertCase("xpd_postgres_primary", gaugeStep(0, 0), 2), 0
	case "XpdStandbysSlow", "XpdLatencyBurns", "XpdLatencyBurnsFast":
		want = 0
	}
	p.series = maps.Clone(p.series)
	test := withSeries(p, "xpd_site_standby", gaugeStep(1, 1)).buildPromtoolTest(alert, "")
	test["promql_expr_test"] = []any{countAlerts(alert, "firing", "in a standby site", hour+p.firesAfter, want)}
	return test
}

// Each alert is silent without its cause and fires with it, even while another node is in maintenance.
func TestRules_fire(t *testing.T) {
	t.Parallel()
	promtool, dir := requireProgram(t, "promtool"), t.TempDir()
	if out, err := exec.CommandContext(t.Context(), promtool, "check", "rules", rulesFile).CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	args := []string{"test", "rules"}
	for alert, p := range listAlertCases() {
		// Load only this alert and the recording rules. Loading all alerts would take thirty times as long.
		needed := slices.DeleteFunc(readRules(t), func(r rule) bool { return r.Alert != "" && r.Alert != alert })
		writeJSON(t, filepath.Join(dir, alert+".rules"), map[string]any{"groups": []any{map[string]any{"name": "xpd", "rules": needed}}})
		args = append(args, filepath.Join(dir, alert))
		writeJSON(t, filepath.Join(dir, alert), map[string]any{
			"rule_files": []string{alert + ".rules"}, "evaluation_interval": "1m",
			"tests": append(p.plannedPauseTests(alert), p.buildPromtoolTest(alert, ""), p.buildPromtoolTest(alert, "n2"), p.buildPromtoolTest(alert, "n3"), p.standbySiteTest(alert)),
		})
	}
	if out, err := exec.CommandContext(t.Context(), promtool, args...).CombinedOutput(); err != nil {
		t.Errorf("%v\n%s", err, out)
	}
}
