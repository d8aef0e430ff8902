package alerts_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/xpd-platform/xpd/internal/access"
	"github.com/xpd-platform/xpd/internal/pgtest"
	"github.com/xpd-platform/xpd/internal/poll"
	"github.com/xpd-platform/xpd/internal/testkit"
	"github.com/xpd-platform/xpd/simulation/localcluster"
)

const clusterName = "shop"

// prometheus is a Prometheus server that scrapes a cluster as in deploy.yml, but at a shorter interval.
type prometheus struct {
	address string
	began   time.Time
}

func startPrometheus(t *testing.T, program string, c *localcluster.Cluster) prometheus {
	t.Helper()
	var targets []string
	for _, m := range c.Members() {
		targets = append(targets, m.HTTPAddr())
	}
	dir := t.TempDir()
	testkit.NoError(t, os.WriteFile(filepath.Join(dir, "alerts.yml"), regexp.MustCompile(`(?m)^ +interval: .*$`).ReplaceAll(readFile(t, rulesFile), nil), 0o600))
	writeJSON(t, filepath.Join(dir, "prometheus.yml"), map[string]any{
		"global":     map[string]string{"scrape_interval": "2s", "evaluation_interval": "2s"},
		"rule_files": []string{"alerts.yml"},
		"scrape_configs": []any{map[string]any{
			"job_name": "xpd", "scheme": "https", "tls_config": map[string]string{"ca_file": c.CAFile()},
			"authorization":  map[string]string{"credentials_file": c.TokenFile(access.RoleMetrics)},
			"static_configs": []any{map[string]any{"targets": targets, "labels": map[string]string{"cluster": clusterName}}},
		}},
	})
	p := prometheus{fmt.Sprintf("127.0.0.1:%d", pgtest.FreePorts(t, 1)[0]), time.Now()}
	cmd := exec.CommandContext(t.Context(), program, "--config.file=prometheus.yml", "--storage.tsdb.path=data", "--web.listen-address="+p.address, "--log.level=warn")
	cmd.Dir, cmd.Stderr = dir, t.Output()
	testkit.NoError(t, cmd.Start())
	t.Cleanup(func() { _ = cmd.Wait() }) // The end of the test kills the process.
	return p
}

func (p prometheus) callAPI(path string, form url.Values, data any) error {
	resp, err := http.PostForm("http://"+p.address+"/api/v1/"+path, form)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	answer := struct {
		Error string
		Data  any
	}{Data: data}
	if err := json.NewDecoder(resp.Body).Decode(&answer); err != nil || answer.Error == "" {
		return err
	}
	return errors.New(answer.Error)
}

type labels = map[string]string

// query returns the label sets of an expression's current result or, if ever is true, of all results since the start.
func (p prometheus) query(expr string, ever bool) ([]labels, error) {
	path, form := "query", url.Values{"query": {expr}}
	if ever {
		path, form["step"] = "query_range", []string{"1"}
		form["start"], form["end"] = []string{strconv.FormatInt(p.began.Unix(), 10)}, []string{strconv.FormatInt(time.Now().Unix()+1, 10)}
	}
	var data struct{ Result []struct{ Metric labels } }
	err := p.callAPI(path, form, &data)
	var all []labels
	for _, r := range data.Result {
		all = append(all, r.Metric)
	}
	return all, err
}

// awaitNoProblems polls until complaints returns nothing.
func awaitNoProblems(ctx context.Context, t *testing.T, complaints func() []string) {
	t.Helper()
	var last []string
	if err := poll.Until(ctx, 500*time.Millisecond, func(context.Context) (bool, error) {
		last = complaints()
		return len(last) == 0, nil
	}); err != nil {
		t.Fatalf("%v:\n%s", err, strings.Join(last, "\n"))
	}
}

// await waits until each expression has had a value.
func (p prometheus) await(ctx context.Context, t *testing.T, exprs ...string) {
	t.Helper()
	awaitNoProblems(ctx, t, func() []string {
		exprs = slices.DeleteFunc(exprs, func(expr string) bool {
			found, _ := p.query(expr, false) // Prometheus may still be starting.
			return len(found) > 0
		})
		return exprs
	})
}

// Prometheus 2 has no API that parses an expression. These patterns treat an unknown word as a metric, which the test
// then reports as missing.
var (
	grouping = regexp.MustCompile(`\b(?:by|without|on|ignoring|group_left|group_right) \(([^)]*)\)`)
	word     = regexp.MustCompile(`\[[^\]]*\]|\d[\w.]*|\w+ ?\(|([a-zA-Z_][\w:]*)(\{[^}]*\})?`)
	matcher  = regexp.MustCompile(`(\w+)(?:=~|!~|!=|=)"[^"]*"`)
	shown    = regexp.MustCompile(`\$labels\.(\w+)|\{\{(\w+)\}\}`)
)

// findMissing returns the metrics, labels and label values in u that Prometheus has never seen. A selector that
// contains a string of unstaged need not match a series, but its labels must exist.
func (p prometheus) findMissing(u expression, unstaged ...string) (all []string) {
	complain := func(format string, args ...any) { all = append(all, u.where+": "+fmt.Sprintf(format, args...)) }
	result, err := p.query(u.expr, true)
	if err != nil {
		complain("%v", err)
	}
	isUnstaged := func(s string) bool {
		return slices.ContainsFunc(unstaged, func(part string) bool { return strings.Contains(s, part) })
	}
	has := func(in []labels, name string) bool {
		return slices.ContainsFunc(in, func(l labels) bool { return l[name] != "" })
	}
	var named []labels
	for _, m := range word.FindAllStringSubmatch(grouping.ReplaceAllString(u.expr, ""), -1) {
		if slices.Contains([]string{"", "and", "or", "unless", "bool", "sum", "min", "max", "count"}, m[1]) || isUnstaged(m[1]) {
			continue
		}
		var series, matched []labels
		if err := errors.Join(p.callAPI("series", url.Values{"match[]": {m[1]}}, &series), p.callAPI("series", url.Values{"match[]": {m[0]}}, &matched)); err != nil {
			complain("%v", err)
		}
		if len(series) == 0 || len(matched) == 0 && !isUnstaged(m[0]) {
			complain("there is no %s", m[0])
		}
		for _, label := range matcher.FindAllStringSubmatch(m[2], -1) {
			if !has(series, label[1]) {
				complain("%s has no label %s", m[1], label[1])
			}
		}
		named = append(named, series...)
	}
	for _, m := range grouping.FindAllStringSubmatch(u.expr, -1) {
		for _, label := range strings.FieldsFunc(m[1], func(r rune) bool { return r == ',' || r == ' ' }) {
			if !has(named, label) {
				complain("none of its metrics has the label %s", label)
			}
		}
	}
	if u.panel && len(result) == 0 && !isUnstaged(u.expr) {
		complain("shows nothing: %s", u.expr)
	}
	if u.panel && len(result) > 0 {
		named = result
	}
	for _, m := range shown.FindAllStringSubmatch(u.text, -1) {
		if !has(named, m[1]+m[2]) {
			complain("there is no label %s to show", m[1]+m[2])
		}
	}
	return all
}
