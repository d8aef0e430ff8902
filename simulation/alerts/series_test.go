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

// A proof is series of the node n3, with a value each minute. They are well for an hour, and then
// have the cause of an alert.
type proof struct {
	series map[string]string
	fires  int // by so many minutes after that hour
	// ofAll is for what concerns the cluster or an experiment. The others must be silent while n3 is in maintenance.
	ofAll bool
}

const hour = 60

// step is a gauge that goes from one value to another.
func step(well, bad any) string { return fmt.Sprintf("%v+0x%d %v+0x150", well, hour, bad) }

// pace is a counter that goes from one rise a minute to another.
func pace(well, bad int) string {
	return fmt.Sprintf("0+%dx%d %d+%dx150", well, hour, well*hour+bad, bad)
}

// found is a series that begins.
func found() string { return fmt.Sprintf("_x%d 1+0x150", hour+1) }

func one(series, values string, fires int) proof {
	return proof{series: map[string]string{series: values}, fires: fires}
}

func all(p proof) proof {
	p.ofAll = true
	return p
}

func and(p proof, series, values string) proof {
	p.series[series] = values
	return p
}

const (
	took      = "xpd_http_request_duration_seconds"
	answered  = took + `_count{route="/v1/treatments", code="200"}`
	inTime    = took + `_bucket{route="/v1/treatments", code="200", le="0.01"}`
	free      = `xpd_postgres_disk_free_bytes{use="data"}`
	size      = `xpd_postgres_disk_size_bytes{use="data"}`
	failovers = `xpd_failover_operations_total{kind="failover"}`
	longest   = "pg_stat_activity_max_tx_duration"
)

func proofs() map[string]proof {
	always := func(v any) string { return step(v, v) }
	const day = 86400
	return map[string]proof{
		"XpdClusterDown":     all(one("up", step(1, 0), 2)),
		"XpdNodeDown":        and(one("up", step(1, 0), 2), "xpd_node_info{node=\"n3\"}", "1 1 stale"), // whose name must be remembered
		"XpdCriticalFinding": one(`xpd_finding{code="XPD-D039", severity="critical", node="n3", instance="n1"}`, found(), 2),
		"XpdFinding":         one(`xpd_finding{code="XPD-D009", severity="warning", node="n1", instance="n1"}`, found(), 11),
		"XpdPlannedPause":    all(one("xpd_planned_pause", step(0, 1), 1)),
		"XpdNobodyLeads":     all(one("xpd_raft_leader", step(1, 0), 2)),
		"XpdNotOnePrimary":   and(one("xpd_postgres_primary", step(0, 1), 2), `xpd_postgres_primary{instance="n1"}`, always(1)),
		"XpdEpochsDiffer":    and(one("xpd_failover_epoch", always(4), 2), `xpd_failover_epoch{instance="n1"}`, step(4, 5)),
		"XpdFailedOver":      all(one(failovers, step(0, 1), 1)),
		"XpdFailsOverOften":  all(one(failovers, "0+0x20 1+0x19 2+0x19 3+0x9", 1)),

		"XpdPostgresDown":         one("xpd_postgres_up", step(1, 0), 2),
		"XpdPrimaryRefusesWrites": one("xpd_postgres_refuses_writes", step(0, 1), 2),
		"XpdArchiveWaits":         one("xpd_postgres_archive_waiting_files", step(3, 11), 11),
		"XpdDiskFillsUp":          and(one(free, step(11, 9), 2), size, always(100)),
		"XpdDiskFullSoon":         and(one(free, "380+0x60 378-2x100", 50), size, always(1000)),
		"XpdWeakCommits":          one(`xpd_postgres_settings{state="weak"}`, step(0, 1), 1),
		"XpdSettings":             one(`xpd_postgres_settings{state="refused"}`, step(0, 1), 1),
		"XpdStandbyBehind":        one(`xpd_finding{code="XPD-D011", severity="warning", node="n3", instance="n1"}`, found(), 2),
		"XpdStandbysSlow":         one(`xpd_postgres_standby_lag_seconds{stage="flush", node="n3", instance="n1"}`, step(0.004, 0.08), 3),
		"XpdLockQueue": and(one(longest+`{datname="shop", wait_event_type="Lock", wait_event="relation"}`, step(1, 30), 2),
			longest+`{datname="shop", wait_event_type="Lock", wait_event="advisory"}`, always(600)),
		"XpdConnectionsRunOut": and(and(one(`pg_stat_database_numbackends{datname="shop"}`, step(80, 82), 2),
			"pg_settings_max_connections", always(100)), "pg_settings_superuser_reserved_connections", always(10)),
		"XpdIdleTransaction": one(longest+`{datname="shop", usename="ann", state="idle in transaction"}`, step(60, 1000), 2),
		"XpdWraparound":      one(`pg_database_wraparound_age_datfrozenxid_seconds{datname="shop"}`, step(210_000_000, 1_100_000_000), 6),
		"XpdFiguresMissing":  and(one("pg_exporter_last_scrape_error", step(0, 1), 16), "xpd_postgres_up", always(1)),

		"XpdCallersWait":      one("xpd_pool_waiting_callers", step(0, 40), 2),
		"XpdOverloaded":       one(`xpd_group_overloaded_total{group="event"}`, pace(0, 5), 2),
		"XpdRequestsFail":     and(one(took+`_count{route="/v1/events", code="503"}`, pace(5, 50), 6), answered, pace(1000, 1000)),
		"XpdOldDefinitions":   one("xpd_definitions_age_seconds", step(1, 11), 2),
		"XpdLatencyBurnsFast": and(one(inTime, pace(5950, 5000), 15), answered, pace(6000, 6000)),
		"XpdLatencyBurns":     and(one(inTime, pace(5995, 5900), 60), answered, pace(6000, 6000)),

		"XpdSplitBroken": all(one(`xpd_experiment_split_p_value{experiment="button"}`, step(0.01, 0.0005), 2)),
		"XpdRuleFails":   all(one(`xpd_rule_failures_total{experiment="button"}`, pace(0, 1), 12)),

		"XpdWrongTokens":     one(`xpd_access_total{result="unknown"}`, pace(1, 60), 3),
		"XpdTokenFile":       one("xpd_access_tokens_stale", step(0, 1), 2),
		"XpdTokenExpires":    one("xpd_access_token_expiry_timestamp_seconds", always(14*day+60*hour+30), 1),
		"XpdCertificateEnds": one("xpd_tls_certificate_expiry_timestamp_seconds", always(30*day+60*hour+30), 1),
	}
}

// Needs no other program.
func TestRules_haveProofAndAdvice(t *testing.T) {
	t.Parallel()
	proven, page := proofs(), string(read(t, "../../docs/operations/alerts.md"))
	for _, r := range rules(t) {
		if r.Alert == "" {
			continue
		}
		if _, ok := proven[r.Alert]; !ok {
			t.Errorf("%s fires in no test: add it to proofs", r.Alert)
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

// ofNode gives a series the labels of a target: n3, unless it names another.
func ofNode(series string) string {
	name, labels, _ := strings.Cut(strings.TrimSuffix(series, "}"), "{")
	if !strings.Contains(labels, "instance=") {
		labels = `instance="n3", ` + labels
	}
	return name + `{job="xpd", cluster="shop", ` + labels + "}"
}

// test returns one for promtool, with a maintenance of some node, or of none.
func (p proof) test(alert, maintenance string) map[string]any {
	series := map[string]string{`xpd_node_info{node="n3"}`: step(1, 1)}
	for _, node := range []string{"n2", "n3"} {
		series[`xpd_member_maintenance{instance="n1", node="`+node+`"}`] = map[bool]string{true: step(0, 1), false: step(0, 0)}[node == maintenance]
	}
	maps.Copy(series, p.series)
	var input []map[string]string
	for s, values := range series {
		input = append(input, map[string]string{"series": ofNode(s), "values": values})
	}
	count := func(states string, minute, want int) map[string]any {
		return countAlerts(alert, states, "in maintenance: "+maintenance, minute, want)
	}
	then := count("firing", hour+p.fires, 1)
	// That no further node can be spared is silent in the maintenance of any.
	if !p.ofAll && (maintenance == "n3" || maintenance != "" && alert == "XpdFinding") {
		then = count(".+", hour+p.fires, 0)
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
func (p proof) plannedPauseTests(alert string) []any {
	during := func(p proof, alerts int) any {
		p.series = maps.Clone(p.series)
		test := and(p, `xpd_planned_pause{instance="n1"}`, fmt.Sprintf("0+0x%d 1+0x%d 0+0x20", hour, p.fires)).test(alert, "")
		checks := []any{countAlerts(alert, "firing", "in a planned pause", hour+p.fires, alerts)}
		if alerts == 0 {
			checks = append(checks, countAlerts(alert, "firing", "after a planned pause", hour+p.fires+10, 1))
		}
		test["promql_expr_test"] = checks
		return test
	}
	switch alert {
	case "XpdPostgresDown", "XpdCallersWait", "XpdOverloaded", "XpdRequestsFail", "XpdOldDefinitions", "XpdLatencyBurnsFast":
		return []any{during(p, 0)}
	case "XpdNotOnePrimary": // The proof has two primaries, which no pause explains.
		return []any{during(p, 1), during(one("xpd_postgres_primary", step(1, 0), 2), 0)}
	}
	return []any{during(p, 1)}
}

// Each rule is silent without its cause and fires with it, also while another node is in maintenance.
func TestRules_fire(t *testing.T) {
	t.Parallel()
	promtool, dir := tool(t, "promtool"), t.TempDir()
	if out, err := exec.CommandContext(t.Context(), promtool, "check", "rules", rulesFile).CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	args := []string{"test", "rules"}
	for alert, p := range proofs() {
		// With the recording rules alone: all alerts for each would take thirty times as long.
		needed := slices.DeleteFunc(rules(t), func(r rule) bool { return r.Alert != "" && r.Alert != alert })
		writeJSON(t, filepath.Join(dir, alert+".rules"), map[string]any{"groups": []any{map[string]any{"name": "xpd", "rules": needed}}})
		args = append(args, filepath.Join(dir, alert))
		writeJSON(t, filepath.Join(dir, alert), map[string]any{
			"rule_files": []string{alert + ".rules"}, "evaluation_interval": "1m",
			"tests": append([]any{p.test(alert, ""), p.test(alert, "n2"), p.test(alert, "n3")}, p.plannedPauseTests(alert)...),
		})
	}
	if out, err := exec.CommandContext(t.Context(), promtool, args...).CombinedOutput(); err != nil {
		t.Errorf("%v\n%s", err, out)
	}
}
