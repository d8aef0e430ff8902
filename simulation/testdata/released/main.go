// Command shop checks one operation of a released Go client against a cluster.
// The upgrade test compiles the command in the source tree of that release.
package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"reflect"
	"strings"
	"time"

	"github.com/google/uuid"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/failover"
	"github.com/xpd-platform/xpd/pgcluster"
)

const running = "search_columns" // the key of a running experiment that enrolls every user

func main() {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	c, err := client.New(strings.Split(os.Args[1], ","), nil)
	if err == nil {
		err = map[string]func(context.Context, *client.Client) error{
			"status": status, "plan": plan, "switchover": switchover,
			"treatments": treatments, "exposures": exposures, "events": events, "report": report,
		}[os.Args[2]](ctx, c)
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

func status(ctx context.Context, c *client.Client) error {
	s, err := c.Cluster(ctx)
	if err == nil && (s.Level != failover.LevelOK || s.Primary == "" || len(s.Members) != 3 || len(s.Nodes) != 3) {
		err = fmt.Errorf("the cluster is %+v", s)
	}
	return err
}

// findStandby returns a member that is not the primary.
func findStandby(ctx context.Context, c *client.Client) (pgcluster.NodeID, error) {
	s, err := c.Cluster(ctx)
	for _, m := range s.Members {
		if err == nil && m.ID != s.Primary {
			return m.ID, nil
		}
	}
	return "", errors.Join(errors.New("there is no standby"), err)
}

func plan(ctx context.Context, c *client.Client) error {
	to, err := findStandby(ctx, c)
	if err != nil {
		return err
	}
	p, err := c.ClusterPlan(ctx, failover.KindSwitchover, to)
	if err == nil && (p.To != to || len(p.Nodes) != 3) {
		err = fmt.Errorf("the plan is %+v", p)
	}
	return err
}

func switchover(ctx context.Context, c *client.Client) error {
	to, err := findStandby(ctx, c)
	if err != nil {
		return err
	}
	if _, err := c.Switchover(ctx, to, "as of old"); err != nil {
		return err
	}
	for {
		s, err := c.Cluster(ctx)
		if err != nil || (s.Primary == to && s.Op == nil && s.Level == failover.LevelOK) {
			return err
		}
		select {
		case <-ctx.Done():
			return fmt.Errorf("%s is not primary: %+v", to, s)
		case <-time.After(100 * time.Millisecond):
		}
	}
}

// newVisitor returns a unit with an ID that no earlier call has returned.
func newVisitor() client.Unit {
	return client.Unit{Type: "user", ID: fmt.Sprintf("old-client-%d", time.Now().UnixNano())}
}

func treatments(ctx context.Context, c *client.Client) error {
	u := newVisitor()
	first, err := c.Treatments(ctx, u, running)
	if err != nil {
		return err
	}
	again, err := c.Treatments(ctx, u, running)
	if err == nil && (len(first) != 1 || first[0].Treatment == "" || len(first[0].Values) != 1 || !reflect.DeepEqual(first, again)) {
		err = fmt.Errorf("it had %+v and has %+v", first, again)
	}
	return err
}

func exposures(ctx context.Context, c *client.Client) error {
	u := newVisitor()
	if _, err := c.Treatments(ctx, u, running); err != nil {
		return err
	}
	got, err := c.Expose(ctx, u, time.Now(), running, "no_such")
	if err == nil && (len(got) != 2 || got[0].Result != experiment.ExposureConfirmed || got[1].Result != experiment.ExposureUnknownExperiment) {
		err = fmt.Errorf("it answered %+v", got)
	}
	return err
}

func events(ctx context.Context, c *client.Client) error {
	total, discounts := int64(1999), int64(100)
	u := newVisitor()
	batch := []client.Event{
		{ID: uuid.NewString(), Unit: u, Type: "purchase", OccurredAt: time.Now(), ItemsTotal: &total, Discounts: &discounts, Currency: "EUR"},
		{ID: uuid.NewString(), Unit: u, Type: "page_view", OccurredAt: time.Now()},
	}
	got, err := c.Record(ctx, batch)
	if err == nil && (len(got) != 2 || got[0].Result != experiment.EventAccepted || got[1].Result != experiment.EventAccepted) {
		err = fmt.Errorf("it answered %+v", got)
	}
	if err != nil {
		return err
	}
	h, err := c.UnitHistory(ctx, u)
	if err == nil && len(h.Events) != 2 {
		err = fmt.Errorf("it knows %+v", h)
	}
	return err
}

func report(ctx context.Context, c *client.Client) error {
	r, err := c.Report(ctx, running)
	if err == nil && (r.Run != 1 || len(r.Treatments) != 3 || r.Treatments[0].Exposed == 0 || len(r.Metrics) != 2 || len(r.Metrics[0].Results) != 3) {
		err = fmt.Errorf("the report is %+v", r)
	}
	return err
}
