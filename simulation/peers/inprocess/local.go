package main

import (
	"context"
	"fmt"
	"time"

	"github.com/open-feature/go-sdk/openfeature"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/client/local"
	"github.com/xpd-platform/xpd/client/local/provider"
	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/simulation/localcluster"
)

// startCluster starts the cluster and creates its experiments, each in its own layer.
func startCluster(ctx context.Context, cluster *localcluster.Cluster) (*client.Client, error) {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Minute)
	defer cancel()
	if err := cluster.Start(); err != nil {
		return nil, err
	}
	if err := cluster.WaitReady(ctx); err != nil {
		return nil, err
	}
	c, err := cluster.Client()
	if err != nil {
		return nil, err
	}
	for i := range experiments {
		key := fmt.Sprint("e", i)
		if _, err := c.CreateLayer(ctx, key, "user"); err != nil {
			return nil, err
		}
		e, err := c.CreateExperiment(ctx, client.Definition{
			Key: key, Layer: key, Slots: []client.Slots{{From: 0, To: experiment.SlotCount}}, Eligible: `country in ["DE", "AT"] && age >= 18`,
			Treatments: []client.Arm{{Key: "blue", Control: true, Weight: 1}, {Key: "green", Weight: 1}},
		})
		if err != nil {
			return nil, err
		}
		if _, err := c.MoveExperiment(ctx, key, client.Start, e.Version); err != nil {
			return nil, err
		}
	}
	return c, nil
}

// openLocal returns the benchmark cases for xpd's local evaluation, once the SDK can evaluate every layer without a node. Until
// then, Status.Asking lists the layers for which the SDK still needs a node.
func openLocal(ctx context.Context, c *client.Client) (library, error) {
	p := provider.New(c, local.Options{})
	if err := p.InitWithContext(ctx, openfeature.EvaluationContext{}); err != nil {
		return library{}, err
	}
	l := p.Client()
	for changed := l.Changed(); len(l.Status().Asking) > 0; changed = l.Changed() {
		select {
		case <-changed:
		case <-ctx.Done():
			return library{}, ctx.Err()
		}
	}
	newEvaluator := func(count int, keys ...string) func(context.Context, string) error {
		return func(ctx context.Context, unit string) error {
			a, err := l.Ask(ctx, client.Question{Unit: client.Unit{Type: "user", ID: unit}, Attributes: attributes(), Experiments: keys})
			if err == nil && (len(a.Treatments) != count || a.Treatments[0].Treatment == "") {
				err = fmt.Errorf("the unit was not assigned: %v", a)
			}
			return err
		}
	}
	awaitIdle := func(ctx context.Context) error {
		if s := l.Status(); s.Asked > s.Answered/1000 {
			return fmt.Errorf("the SDK sent %d requests to nodes and evaluated %d locally: too many remote requests to measure local evaluation", s.Asked, s.Answered)
		}
		return l.Flush(ctx)
	}
	return library{name: "xpd", awaitIdle: awaitIdle, close: p.ShutdownWithContext, cases: []benchCase{
		{name: "20 experiments, a new unit", newUnits: true, evaluate: newEvaluator(experiments)},
		{name: "20 experiments, a returning unit", evaluate: newEvaluator(experiments)},
		{name: "one experiment, a new unit", newUnits: true, evaluate: newEvaluator(1, "e0")},
		{name: "one experiment, a returning unit", evaluate: newEvaluator(1, "e0")},
		{name: "the same as an OpenFeature flag", evaluate: func(ctx context.Context, unit string) error {
			evalContext := attributes()
			evalContext["targetingKey"] = unit
			if got := p.StringEvaluation(ctx, "e0", "", evalContext); got.Reason != openfeature.SplitReason {
				return fmt.Errorf("the unit was not assigned: %v", got)
			}
			return nil
		}},
	}}, nil
}
