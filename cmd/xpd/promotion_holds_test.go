package main

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/xpd-platform/xpd/cmd/xpd/internal/command"
	"github.com/xpd-platform/xpd/internal/testkit"
)

// promoter promotes the definitions of staging to production.
type promoter struct {
	staging, production environment
	dir                 string
}

// newPromoter promotes the definitions, and starts their experiment x on production.
func newPromoter(t *testing.T, definitions string) promoter {
	t.Helper()
	p := promoter{newEnvironment(t), newEnvironment(t), t.TempDir()}
	p.staging.applyText(definitions)
	p.mustPromote()
	if strings.Contains(definitions, "experiments") {
		p.production.xpd("experiment start x")
	}
	p.production.serve()
	return p
}

func (p promoter) promote(args ...string) (string, error) {
	p.staging.xpd("export " + p.dir)
	var out strings.Builder
	args = append([]string{"apply", "--yes", "--accept-bias", "-f", p.dir, "--server", p.production.URL}, args...)
	err := run(p.staging.t.Context(), args, command.Streams{Out: &out, Err: &out})
	return out.String(), err
}

func (p promoter) mustPromote(args ...string) string {
	p.staging.t.Helper()
	out, err := p.promote(args...)
	if err != nil {
		p.staging.t.Fatalf("the promotion %v = %v\n%s", args, err, out)
	}
	return out
}

// countUsers returns how many sample users get true on production.
func (p promoter) countUsers() (n int) {
	for _, values := range p.production.serve() {
		if values["f"].Any() == true {
			n++
		}
	}
	return n
}

func declareFlag(rules string) string {
	return "flags: [{key: f, default: false, rules: [" + rules + "]}]\n"
}

func declareSegment(rule string) string { return "segments: [{key: s, rule: '" + rule + "'}]\n" }

func declareExperiment(treatments, more string) string {
	return fmt.Sprintf("layers: [{key: l, unit_type: user}]\nexperiments: [{key: x, layer: l, slots: [{from: 0, to: 10000}], %s"+
		"treatments: [{key: old, control: true, weight: 1, values: {f: false}}, %s]}]\n", more, treatments)
}

const (
	ruleForAll       = `{value: true}`
	ruleForHalf      = `{value: true, percent: 50}`
	ruleForPros      = `{when: 'plan == "pro"', value: true}`
	excludeSegment   = `{when: 'segment("s")', value: false}`
	includeSegment   = `{when: 'segment("s")', value: true}`
	newTreatment     = `{key: new, weight: 1, values: {f: true}}`
	emptiedTreatment = `{key: new, weight: 0, emptied: true, values: {f: true}}`
)

// holdCase is a decision on production, and definitions from staging that would undo it.
type holdCase struct {
	first  string
	decide func(production environment)
	then   string
}

func runCommands(lines ...string) func(environment) {
	return func(e environment) {
		for _, line := range lines {
			e.xpd(line)
		}
	}
}

func applyByHand(text string) func(environment) {
	return func(e environment) {
		file := filepath.Join(e.t.TempDir(), "definitions.yaml")
		testkit.NoError(e.t, os.WriteFile(file, []byte(text), 0o600))
		e.xpd("apply --yes --accept-bias -f " + file)
	}
}

func listHoldCases() map[string]holdCase {
	tested := declareFlag("") + declareExperiment(newTreatment, "")
	rollBack := runCommands("flag rollout f 0")
	return map[string]holdCase{
		"a rollback of production's own rollout": {declareFlag(""), runCommands("flag rollout f 50", "flag rollout f 0"), declareFlag(ruleForPros)},
		"production's own export": {declareFlag(ruleForHalf), func(e environment) {
			dir := e.t.TempDir()
			runCommands("flag rollout f 0", "export "+dir, "apply --yes -f "+dir)(e)
		}, declareFlag(ruleForHalf)},
		"a domain's value": {declareFlag(ruleForHalf), rollBack, "domains: [{key: d, slots: [{from: 0, to: 9000}], values: {f: true}}]"},
		"a wider segment": {
			declareSegment("age > 50") + declareFlag(includeSegment+","+ruleForPros), runCommands("flag rollout f 0 --rule 2"), declareSegment("age > 5"),
		},
		"an ID list": {
			"segments: [{key: s}]\n" + declareFlag(excludeSegment+","+ruleForAll), func(e environment) { e.listUnits("s", "user-2", "user-6") },
			declareFlag(ruleForPros + "," + excludeSegment + "," + ruleForAll),
		},
		"a narrower segment": {
			declareSegment("age > 5") + declareFlag(includeSegment), applyByHand(declareSegment("age > 50")), declareFlag(includeSegment + "," + ruleForHalf),
		},
		"a narrower audience": {tested, applyByHand(declareExperiment(newTreatment, `eligible: 'age > 50', `)), declareFlag(ruleForAll)},
		"a second treatment": {
			tested, applyByHand(declareExperiment(emptiedTreatment, "")), declareExperiment(newTreatment+", {key: again, weight: 1, values: {f: true}}", ""),
		},
		"an archived revert": {tested, runCommands("experiment stop x --serve-nothing", "experiment archive x"), declareFlag(ruleForAll)},
		"a kill switch":      {declareFlag(""), runCommands("flag switch-off f"), "flags: [{key: f, default: true}]"},
	}
}

func TestPromotion_respectsHolds(t *testing.T) {
	t.Parallel()
	for name, c := range listHoldCases() {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			p := newPromoter(t, c.first)
			c.decide(p.production)
			users := p.countUsers()
			p.staging.applyText(c.then)
			for _, source := range []string{"holds", "histories"} {
				if out, err := p.promote(); err == nil || !strings.Contains(out, "the effect on users: changed here by 127.0.0.1 at") {
					t.Fatalf("with the %s, the promotion = %v\n%s", source, err, out)
				}
				p.production.sql(`DELETE FROM flag_hold`) // Release 0.5 has made the decision.
			}
			p.mustPromote("--prefer", "cluster")
			if p.mustPromote(); p.countUsers() != users {
				t.Errorf("%d users get true instead of %d", p.countUsers(), users)
			}
		})
	}
}

func TestPromotion_staysQuiet(t *testing.T) {
	t.Parallel()
	rollout := func(percent int) string { return fmt.Sprintf("{value: true, percent: %d}", percent) }
	p := newPromoter(t, "segments: [{key: s}]\n"+declareFlag(rollout(50)))
	promote := func(percent int, args ...string) {
		t.Helper()
		before := p.countUsers()
		p.staging.applyText(declareFlag(rollout(percent)))
		if out := p.mustPromote(args...); p.countUsers() == before {
			t.Fatalf("the rollout to %d %% has no effect:\n%s", percent, out)
		}
	}
	promote(10) // A promoted rollback is no decision of production.
	promote(50)

	p.production.applyText(declareFlag(excludeSegment + "," + rollout(50)))
	p.production.listUnits("s", "user-1", "user-2")
	p.production.listUnits("s", "user-2", "user-3")
	runCommands("flag switch-off f", "flag switch-on f", "flag rollout f 0 --rule 2", "flag rollout f 50 --rule 2")(p.production)
	promote(10)
	promote(90)

	p.production.xpd("flag rollout f 0 --rule 2")
	promote(20, "--prefer", "file")
	promote(80)
}

func TestPromotion_keepsADeletedSegment(t *testing.T) {
	t.Parallel()
	p := newPromoter(t, declareSegment("age > 5")+declareFlag(""))
	p.production.send("DELETE /v1/segments/s", "", http.StatusNoContent)
	p.staging.applyText(declareFlag(includeSegment))
	if out := p.mustPromote("--prefer", "cluster"); !strings.Contains(out, "needs the segment s") {
		t.Errorf("the promotion does not name the segment:\n%s", out)
	}
	p.mustPromote()
}

func TestPromotion_refusesAnEmptyDirectory(t *testing.T) {
	t.Parallel()
	err := run(t.Context(), []string{"apply", "--yes", "-f", t.TempDir()}, command.Streams{})
	if err == nil || !strings.Contains(err.Error(), "there are no definitions") {
		t.Errorf("applying an empty directory = %v", err)
	}
}
