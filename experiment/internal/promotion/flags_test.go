package promotion_test

import (
	"encoding/json"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/experiment/internal/impact"
	"github.com/xpd-platform/xpd/experiment/internal/promotion"
	"github.com/xpd-platform/xpd/internal/testkit"
)

type user struct {
	country string
	isStaff bool
	bucket  float64
}

func listConditions() map[string]func(user) bool {
	return map[string]func(user) bool{
		"":                        func(user) bool { return true },
		"staff":                   func(u user) bool { return u.isStaff },
		`country == "DE"`:         func(u user) bool { return u.country == "DE" },
		`country == "AT"`:         func(u user) bool { return u.country == "AT" },
		`country in ["DE", "AT"]`: func(u user) bool { return u.country != "US" },
		`!staff`:                  func(u user) bool { return !u.isStaff },
	}
}

func evaluate(f experiment.FlagDefinition, u user) any {
	for _, r := range f.Rules {
		if listConditions()[r.When](u) && u.bucket < *r.Percent {
			return r.Value.Any()
		}
	}
	return f.Default.Any()
}

func newBool(b bool) (v experiment.Value) {
	text, _ := json.Marshal(b)
	_ = v.UnmarshalJSON(text)
	return v
}

func newRule(when string, value bool, percent float64) experiment.FlagRule {
	return experiment.FlagRule{When: when, Value: newBool(value), Rollout: experiment.Rollout{Percent: &percent}}
}

func newFlag(rules ...experiment.FlagRule) experiment.FlagDefinition {
	return experiment.FlagDefinition{Key: "f", Default: newBool(false), Rules: rules}
}

// merge also checks the holds that the change from base to cluster has started, as an apply does.
func merge(t *testing.T, base, cluster, file experiment.FlagDefinition, prefer promotion.Side) (_ experiment.FlagDefinition, hasConflict bool) {
	t.Helper()
	o := promotion.Object[experiment.FlagDefinition]{Base: &base, Cluster: &cluster, File: file}
	merged := testkit.Must(promotion.Flags(nil, time.Unix(0, 0)).Merge(o, prefer))(t)
	hasConflict = slices.ContainsFunc(merged.Divergences, func(d promotion.Divergence) bool { return d.IsConflict })
	holds := review(base, cluster).Decide("f", nil, experiment.Note{})
	if !slices.ContainsFunc(holds, review(cluster, *merged.Definition).Lifts) {
		return *merged.Definition, hasConflict
	}
	if prefer == promotion.PreferFile {
		return *merged.Definition, true
	}
	return cluster, true
}

func review(before, after experiment.FlagDefinition) impact.HoldReview {
	c := impact.Change{Subject: impact.Subject{Kind: impact.KindFlag, Key: "f"}, Now: time.Unix(0, 0)}
	c.Before.Flags, c.After.Flags = []experiment.FeatureFlag{{FlagDefinition: before}}, []experiment.FeatureFlag{{FlagDefinition: after}}
	return impact.ReviewHolds(c)
}

func drawRule(r *rand.Rand) experiment.FlagRule {
	conditions := []string{"", "staff", `country == "DE"`, `country == "AT"`, `country in ["DE", "AT"]`, `!staff`}
	return newRule(conditions[r.IntN(len(conditions))], r.IntN(4) > 0, []float64{0, 50, 100, 100}[r.IntN(4)])
}

func edit(r *rand.Rand, f experiment.FlagDefinition) experiment.FlagDefinition {
	f.Rules = slices.Clone(f.Rules)
	for range 1 + r.IntN(2) {
		switch i, k, choice := r.IntN(max(1, len(f.Rules))), r.IntN(len(f.Rules)+1), r.IntN(11); {
		case choice == 0:
			f.Default = newBool(true)
		case choice < 4 || len(f.Rules) == 0:
			f.Rules = slices.Insert(f.Rules, k, drawRule(r))
		case choice < 6:
			f.Rules[i].When = drawRule(r).When
		case choice < 9:
			f.Rules[i].Rollout = drawRule(r).Rollout
		case choice == 9:
			f.Rules = slices.Delete(f.Rules, i, i+1)
		default:
			slices.Reverse(f.Rules)
		}
	}
	return f
}

// Whatever both sides do, a user from whom production has taken a feature gets it back only if the file is preferred.
func TestFlags_neverReturnAFeatureThatTheClusterHasTaken(t *testing.T) {
	t.Parallel()
	clean := 0
	for seed := range uint64(3000) {
		r := rand.New(rand.NewPCG(seed, 1))
		base := newFlag(drawRule(r), drawRule(r), drawRule(r))
		cluster, file := edit(r, base), edit(r, base)
		merged, hasConflict := merge(t, base, cluster, file, promotion.PreferCluster)
		if !hasConflict {
			clean++
		}
		for i := range 12 {
			u := user{country: []string{"DE", "AT", "US"}[i%3], isStaff: i/3%2 == 0, bucket: float64(25 + i/6*50)}
			if evaluate(base, u) == true && evaluate(cluster, u) == false && evaluate(merged, u) == true {
				text, _ := json.Marshal([]any{base, cluster, file, merged})
				t.Fatalf("seed %d: %+v gets the feature again; the base, the cluster, the file and the merge are %s", seed, u, text)
			}
		}
	}
	if clean < 1000 {
		t.Errorf("only %d merges had no conflict", clean)
	}
}

func TestFlags_mergeSeparateRules(t *testing.T) {
	t.Parallel()
	const de, at = `country == "DE"`, `country == "AT"`
	exclusion := newRule("staff", false, 100)
	for name, c := range map[string][4]experiment.FlagDefinition{
		"a rollback and a rollout in another country": {
			newFlag(newRule(de, true, 100), newRule(at, true, 10)), newFlag(newRule(de, true, 0), newRule(at, true, 10)),
			newFlag(newRule(de, true, 100), newRule(at, true, 50)), newFlag(newRule(de, true, 0), newRule(at, true, 50)),
		},
		"a rollout and a new exclusion": {
			newFlag(newRule("", true, 10)), newFlag(newRule("", true, 50)), newFlag(exclusion, newRule("", true, 10)), newFlag(exclusion, newRule("", true, 50)),
		},
		"an exclusion and a rollout below it": {
			newFlag(newRule("", true, 10)), newFlag(exclusion, newRule("", true, 10)), newFlag(newRule("", true, 50)), newFlag(exclusion, newRule("", true, 50)),
		},
	} {
		merged, hasConflict := merge(t, c[0], c[1], c[2], "")
		if isEqual, _ := promotion.Flags(nil, time.Unix(0, 0)).Equal(merged, c[3]); hasConflict || !isEqual {
			t.Errorf("%s: conflict %t, rules %+v", name, hasConflict, merged.Rules)
		}
	}
}

func TestFlags_placeANewExclusionAboveTheClustersNewRules(t *testing.T) {
	t.Parallel()
	rollout, own, exclusion := newRule(`country == "DE"`, true, 10), newRule(`country == "AT"`, true, 100), newRule("staff", false, 100)
	merged, hasConflict := merge(t, newFlag(rollout), newFlag(own, rollout), newFlag(exclusion, rollout), promotion.PreferFile)
	if !hasConflict || len(merged.Rules) != 3 || evaluate(merged, user{country: "AT", isStaff: true}) != false {
		t.Errorf("conflict %t, rules %+v", hasConflict, merged.Rules)
	}
}

func TestFlags_keepAValueOnWhichBothSidesAgree(t *testing.T) {
	t.Parallel()
	de, at := newRule(`country == "DE"`, true, 100), newRule(`country == "AT"`, true, 100)
	merged, _ := merge(t, newFlag(de, at), newFlag(newRule(de.When, true, 0), at), newFlag(newRule("staff", true, 100)), promotion.PreferCluster)
	if evaluate(merged, user{country: "AT", isStaff: true}) != true {
		t.Errorf("the rules are %+v", merged.Rules)
	}
}
