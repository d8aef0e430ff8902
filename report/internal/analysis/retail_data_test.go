package analysis

import (
	"compress/gzip"
	"encoding/csv"
	"math"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"gonum.org/v1/gonum/floats"
	"gonum.org/v1/gonum/stat"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/testkit"
	"github.com/xpd-platform/xpd/report/internal/regression"
)

type retailOrder struct {
	at    time.Time
	pence float64
}

// readRetailCustomers returns the orders of each customer of the data set Online Retail, without returns. The customers are in the order of the file.
func readRetailCustomers(t *testing.T) (customers [][]retailOrder) {
	t.Helper()
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	file, err := os.Open(testkit.PublicData(t, "online_retail.csv.gz"))
	check(err)
	defer func() { check(file.Close()) }()
	text, err := gzip.NewReader(file)
	check(err)
	lines, err := csv.NewReader(text).ReadAll()
	check(err)
	customerIndexes, orderIndexes := map[string]int{}, map[[2]string]int{}
	for _, line := range lines[1:] {
		field := func(name string) string { return line[slices.Index(lines[0], name)] }
		id, invoice := field("CustomerID"), field("InvoiceNo")
		if id == "" || strings.HasPrefix(invoice, "C") {
			continue
		}
		if _, ok := customerIndexes[id]; !ok {
			customerIndexes[id], customers = len(customers), append(customers, nil)
		}
		orders, key := &customers[customerIndexes[id]], [2]string{id, invoice}
		if _, ok := orderIndexes[key]; !ok {
			orderIndexes[key], *orders = len(*orders), append(*orders, retailOrder{})
		}
		quantity, err := strconv.ParseFloat(field("Quantity"), 64)
		check(err)
		price, err := strconv.ParseFloat(field("UnitPrice"), 64)
		check(err)
		order := &(*orders)[orderIndexes[key]]
		order.at, err = time.Parse(time.DateTime, field("InvoiceDate"))
		check(err)
		order.pence += math.Round(100 * quantity * price)
	}
	return customers
}

// retailUser is a customer at the start of an experiment.
type retailUser struct {
	half    int // 0 or 1; a held-out prediction is fitted on the other half
	history covariates
	orders  []float64 // the totals of the orders in the next 28 days
}

// listRetailUsers returns the earlier customers at each of six start dates. The halves alternate among all customers, so a customer is in the same
// half at all dates.
func listRetailUsers(customers [][]retailOrder) (byStart [][]retailUser) {
	for month := time.May; month <= time.October; month++ {
		start := time.Date(2011, month, 1, 0, 0, 0, 0, time.UTC)
		var users []retailUser
		for i, orders := range customers {
			if slices.ContainsFunc(orders, func(o retailOrder) bool { return o.at.Before(start) }) {
				users = append(users, newRetailUser(i%2, orders, start))
			}
		}
		byStart = append(byStart, users)
	}
	return byStart
}

func newRetailUser(half int, orders []retailOrder, start time.Time) retailUser {
	u := retailUser{half: half}
	var recent, events, amount float64
	for _, o := range orders {
		switch offset := o.at.Sub(start); {
		case offset >= 0 && offset < 28*24*time.Hour:
			u.orders = append(u.orders, o.pence)
		case offset >= -HistoryPeriod && offset < -HistoryGap:
			if events, amount = events+1, amount+o.pence; offset >= -RecentPeriod {
				recent++
			}
		}
	}
	u.history = newCovariates(recent, events, amount, 0)
	return u
}

// listRetailMetrics returns orders, buyers and sales per user. The cap of the sales is the 99th percentile of the users.
func listRetailMetrics(users []retailUser) []experiment.Metric {
	sales := make([]int64, len(users))
	for i, u := range users {
		sales[i] = int64(floats.Sum(u.orders))
	}
	slices.Sort(sales)
	return []experiment.Metric{
		{Key: "orders", Kind: experiment.MetricCount, Event: experiment.EventPurchase},
		{Key: "buyers", Kind: experiment.MetricConversion, Event: experiment.EventPurchase},
		{Key: "sales", Kind: experiment.MetricSales, Event: experiment.EventPurchase, Cap: new(math.Round(interpolateQuantile(sales, 0.99)))},
	}
}

// computeRetailValue returns a user's value for a metric of listRetailMetrics.
func computeRetailValue(m experiment.Metric, orders int, pence float64) float64 {
	switch {
	case m.Cap != nil:
		return min(pence, *m.Cap)
	case m.Kind == experiment.MetricConversion:
		return float64(min(orders, 1))
	}
	return float64(orders)
}

func listRetailValues(m experiment.Metric, users []retailUser) (values []float64) {
	for _, u := range users {
		values = append(values, computeRetailValue(m, len(u.orders), floats.Sum(u.orders)))
	}
	return values
}

// fitRetail returns a function that predicts a user's value, with the slopes that xpd fits on the given users.
func fitRetail(m experiment.Metric, users []retailUser) func(retailUser) float64 {
	k, n, values := CountCovariates(m), float64(len(users)), listRetailValues(m, users)
	totals := historyTotals{count: k}
	for i, u := range users {
		totals.add(u.history, values[i], 1)
	}
	g := regression.Group{
		Sums:  regression.Sums{Moments: totals.listMoments(), WithNumerator: totals.withValue[:k], WithDenominator: totals.withOther[:k]},
		Units: n, Numerator: floats.Sum(values), Denominator: n, SquaredError: stat.Variance(values, nil) / n,
	}
	slopes := regression.Fit(k, []regression.Group{g})
	intercept := g.Numerator/n - slopes.Adjust(g).Predicted
	return func(u retailUser) float64 { return intercept + floats.Dot(slopes, u.history[:len(slopes)]) }
}

// fitOtherHalf is like fitRetail, but predicts each user from the other half of the users.
func fitOtherHalf(m experiment.Metric, users []retailUser) func(retailUser) float64 {
	var predict [2]func(retailUser) float64
	for half := range predict {
		predict[half] = fitRetail(m, slices.DeleteFunc(slices.Clone(users), func(u retailUser) bool { return u.half == half }))
	}
	return func(u retailUser) float64 { return predict[u.half](u) }
}

// computeRemovedVariance returns the percentage of the users' variance that a prediction removes.
func computeRemovedVariance(m experiment.Metric, users []retailUser, predict func(retailUser) float64) float64 {
	values := listRetailValues(m, users)
	residuals := slices.Clone(values)
	for i, u := range users {
		residuals[i] -= predict(u)
	}
	return 100 * (1 - stat.Variance(residuals, nil)/stat.Variance(values, nil))
}
