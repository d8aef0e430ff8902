package analysis

import (
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/runplan"
	"github.com/xpd-platform/xpd/report/content"
)

// The covariates remove about as much variance as those of a reference fit, which has 14 and 90 days of the metric, and the logarithms of 30 and
// 90 days of orders and sales. The reference figures are means over the start dates, with every second user of a date held out.
func TestRetail_removesVariance(t *testing.T) {
	t.Parallel()
	byStart := listRetailUsers(readRetailCustomers(t))
	pooled := slices.Concat(byStart...)
	for i, reference := range []float64{37, 11, 19} {
		var fitted, heldOut float64
		for _, users := range byStart {
			for n := range users {
				users[n].half = n % 2
			}
			m := listRetailMetrics(users)[i]
			fitted += computeRemovedVariance(m, users, fitRetail(m, users)) / float64(len(byStart))
			heldOut += computeRemovedVariance(m, users, fitOtherHalf(m, users)) / float64(len(byStart))
		}
		m := listRetailMetrics(pooled)[i]
		t.Logf("%-6s each date: fitted %.1f %%, held out %.1f %%, reference %g %%; all dates (%d users): fitted %.1f %%, held out %.1f %%",
			m.Key, fitted, heldOut, reference, len(pooled),
			computeRemovedVariance(m, pooled, fitRetail(m, pooled)), computeRemovedVariance(m, pooled, fitOtherHalf(m, pooled)))
		if heldOut < reference-2 { // Another choice of the halves moves the figures by that much.
			t.Errorf("%s: the covariates remove %.1f %% of the variance, and the reference removes %g %%", m.Key, heldOut, reference)
		}
	}
}

// retailShop is a shop whose users are drawn from the retail users with replacement.
type retailShop struct {
	metric      experiment.Metric
	users       []retailUser
	traffic     int64   // the number of users in runplan.DefaultDays
	newVisitors float64 // the share of the users that buy like the other users, but have no history
}

// retailArm adds up the users of one treatment.
type retailArm struct {
	units, orders, buyers int64
	sum, squares          float64
	history               historyTotals
}

// addUser adds a random user, each of whose orders is omitted with the probability loss.
func (s *retailShop) addUser(random *rand.Rand, arm *retailArm, loss float64) {
	u := &s.users[random.IntN(len(s.users))]
	orders, pence, value := 0, 0.0, 0.0
	for _, total := range u.orders {
		if random.Float64() >= loss {
			orders, pence = orders+1, pence+total
		}
	}
	if arm.units++; orders > 0 {
		value = computeRetailValue(s.metric, orders, pence)
		arm.orders, arm.buyers, arm.sum, arm.squares = arm.orders+int64(orders), arm.buyers+1, arm.sum+value, arm.squares+value*value
	}
	if s.newVisitors == 0 || random.Float64() >= s.newVisitors {
		arm.history.add(u.history, value, 0)
	}
}

// chooseLoss returns the share of the orders that the control must lack, so that the method of release 0.5 needs about the shop's traffic.
func (s *retailShop) chooseLoss() float64 {
	const draws = 2_000_000
	describe := func(loss float64) (mean, variance float64) {
		random, arm := rand.New(rand.NewPCG(1, 2)), retailArm{}
		for range draws {
			s.addUser(random, &arm, loss) // Each loss gets the same users.
		}
		return arm.sum / draws, arm.squares/draws - arm.sum*arm.sum/draws/draws
	}
	drift, _ := findDrift(experiment.RunMethod{}, s.traffic, 50_000)
	mean, variance := describe(0)
	loss := 0.1
	for range 4 { // The z is almost proportional to the loss.
		lowerMean, lowerVariance := describe(loss)
		loss *= drift * math.Sqrt((variance+lowerVariance)*2/float64(s.traffic)) / (mean - lowerMean)
	}
	return loss
}

// findVerdict returns the finding of a report on the arms.
func (s *retailShop) findVerdict(t *testing.T, method experiment.RunMethod, arms *[2]retailArm) content.Finding {
	t.Helper()
	e, recording, goal := newTwoArmExperiment(s.metric), Recording{}, Goal{Caps: FixedCaps(s.metric)}
	e.Run.Method = method
	for no := range int16(2) {
		a := &arms[no]
		row := SumsRow{Treatment: no, Counted: a.orders, Converted: a.buyers, Volume: a.sum, Sum: formatSum(a.sum), Squares: formatSum(a.squares)}
		if UsesHistory(method, s.metric) {
			row.History = a.history.format()
		}
		recording.Counts, goal.Rows = append(recording.Counts, Count{Treatment: no, Assigned: a.units, Exposed: a.units}), append(goal.Rows, row)
	}
	recording.Sums = map[string]Goal{s.metric.Key: goal}
	_, r := evaluateSource(t, e, recording.Source(), Interim{}, false)
	return r.Find(r.Metrics[0], *r.Metrics[0].Results[1].Comparison)
}

// simulate runs experiments with one report per day, and analyzes the same users with each method. For each method and day, it returns the share of
// the experiments that have had a verdict. With an effect, only a verdict in its direction counts.
func (s *retailShop) simulate(t *testing.T, methods []experiment.RunMethod, loss float64, days, experiments int) (verdicts [][]float64) {
	t.Helper()
	for range methods {
		verdicts = append(verdicts, make([]float64, days+1))
	}
	random, empty := rand.New(rand.NewPCG(3, math.Float64bits(loss))), retailArm{history: historyTotals{count: CountCovariates(s.metric)}}
	for range experiments {
		arms, isDecided := [2]retailArm{empty, empty}, make([]bool, len(methods))
		for day := 1; day <= days; day++ {
			for slices.Contains(isDecided, false) && arms[0].units+arms[1].units < s.traffic*int64(day)/runplan.DefaultDays {
				no := random.IntN(2)
				s.addUser(random, &arms[no], loss*float64(1-no))
			}
			for i, method := range methods {
				if !isDecided[i] {
					finding := s.findVerdict(t, method, &arms)
					isDecided[i] = finding == content.Better || loss == 0 && finding == content.Worse
				}
				if isDecided[i] {
					verdicts[i][day] += 1 / float64(experiments)
				}
			}
		}
	}
	return verdicts
}

// countNeededUsers returns the number of users at which the power reaches 80 %, interpolated between two days.
func (s *retailShop) countNeededUsers(t *testing.T, powerByDay []float64) float64 {
	t.Helper()
	day := slices.IndexFunc(powerByDay, func(power float64) bool { return power >= 0.8 })
	if day < 0 {
		t.Fatalf("the power is only %.1f %% on the last day", 100*powerByDay[len(powerByDay)-1])
	}
	days := float64(day) - (powerByDay[day]-0.8)/(powerByDay[day]-powerByDay[day-1])
	return days * float64(s.traffic) / runplan.DefaultDays
}

// compareMethods returns the users that a default experiment needs, as a share of those that release 0.5 needs. It also checks the false positives.
func (s *retailShop) compareMethods(t *testing.T, experiments, withoutEffect int) float64 {
	t.Helper()
	const days = runplan.DefaultDays
	methods := []experiment.RunMethod{{IsAdjusted: true, TunedUnits: runplan.TuneUnits(float64(s.traffic), 0)}, {}}
	loss := s.chooseLoss()
	power := s.simulate(t, methods, loss, days*5/4, experiments)
	needed, before := s.countNeededUsers(t, power[0]), s.countNeededUsers(t, power[1])
	text := fmt.Sprintf("lift of orders %.1f %%, tuned to %d: %.0f users instead of %.0f (%.1f %%)", 100*loss/(1-loss), methods[0].TunedUnits, needed, before, 100*needed/before)
	if withoutEffect > 0 {
		wrong := s.simulate(t, methods, 0, days, withoutEffect)
		text += fmt.Sprintf(", false positives %.1f %% instead of %.1f %%", 100*wrong[0][days], 100*wrong[1][days])
		if wrong[0][days] > experiment.DefaultAlpha {
			t.Error("there are too many false positives")
		}
	}
	t.Log(t.Name(), text)
	return needed / before
}

// On a real shop's orders, a default experiment needs at most 55 % of the users that release 0.5 needs, and has at most 5 % false positives.
func TestRetail_needsFewerUsers(t *testing.T) {
	t.Parallel()
	if !isLongCalibration() {
		t.Skip("make bench-stats runs this test")
	}
	users := slices.Concat(listRetailUsers(readRetailCustomers(t))...)
	for _, m := range listRetailMetrics(users) {
		// A resampled shop repeats its customers, so the slopes fit them too well. With a held-out prediction as the only covariate, they cannot.
		heldOut, predict := slices.Clone(users), fitOtherHalf(m, users)
		for i, u := range users {
			heldOut[i].history = covariates{predict(u)}
		}
		experiments := 1000
		if m.Key == "orders" {
			experiments = 4000
		}
		for _, c := range []struct {
			name                       string
			shop                       retailShop
			experiments, withoutEffect int
			hasGoal                    bool
		}{
			{"100000 users", retailShop{m, users, 100_000, 0}, experiments, 1000, m.Key == "orders"},
			{"held out", retailShop{m, heldOut, 100_000, 0}, experiments, 0, false},
			{"5000 users", retailShop{m, users, 5000, 0}, 1000, 1000, false},
			{"new visitors", retailShop{m, users, 100_000, 0.7}, 1000, 1000, false},
		} {
			t.Run(m.Key+"/"+c.name, func(t *testing.T) {
				t.Parallel()
				if share := c.shop.compareMethods(t, c.experiments, c.withoutEffect); share >= 1 || c.hasGoal && share > 0.55 {
					t.Errorf("a default experiment needs %.1f %% of the users that release 0.5 needs", 100*share)
				}
			})
		}
	}
}
