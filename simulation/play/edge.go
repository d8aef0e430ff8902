package play

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/poll"
	"github.com/xpd-platform/xpd/simulation/internal/edgeproc"
	"github.com/xpd-platform/xpd/simulation/oracle"
)

// Edges configures the edges (xpd edge). Together with the applications of Shops, they serve two thirds of the visits.
// The edges are behind a round-robin load balancer, so the requests of one visit go to different edges.
type Edges struct {
	Number            int
	Program           string        // the xpd binary
	CAFile, TokenFile string        // "" for a cluster without TLS and tokens
	Lease             time.Duration // the duration of each edge's SDK lease
	Faults            int           // the number of faults, spread evenly over the simulation
}

// Names of the faults of edges. They are JSON keys in Report.Faults, and must not change.
const (
	killEdge     = "kill -9 of an edge"
	cutEdge      = "an edge is cut off for less than its lease"
	hangEdge     = "an edge is paused for less than its lease"
	cutEdgeLong  = "an edge is cut off for longer than its lease"
	hangEdgeLong = "an edge is paused for longer than its lease"
)

// openEdges starts the edges, each with a temporary directory. If there are faults, an edge reaches the nodes through a link.
func (sim *runner) openEdges(ctx context.Context) error {
	o := sim.o.Edges
	for i := range o.Number {
		s, err := sim.addLocalShop(fmt.Sprintf("edge-%d", i+1), o.Lease)
		if err != nil {
			return err
		}
		s.isEdge, sim.edges = true, append(sim.edges, s)
		servers := sim.s.URLs
		if o.Faults > 0 {
			if s.link, err = openLink(ctx, servers); err != nil {
				return err
			}
			servers = s.link.urls
		}
		s.launch = func(ctx context.Context, name string) (application, error) {
			return startEdge(ctx, o.Lease, edgeproc.Options{
				Program: o.Program, Servers: servers, CAFile: o.CAFile, TokenFile: o.TokenFile, Dir: s.dir,
				Flags: []string{"--name=" + name, "--lease=" + o.Lease.String(), "--drain=" + requestTimeout.String()},
			})
		}
		if err := s.start(ctx, 1); err != nil {
			return err
		}
	}
	return nil
}

// balance returns the receiver of a visit's next request. An application serves its whole visit, but edges take turns. The
// balancer is not an HTTP proxy, because the oracle needs the state of the edge that responds.
func (sim *runner) balance(s *localShop) *localShop {
	if !s.isEdge {
		return s
	}
	return sim.edges[sim.edgeTurn.Add(1)%int64(len(sim.edges))]
}

// cutEdge cuts the link of an edge for a while. The edge continues to serve visits.
func (sim *runner) cutEdge(ctx context.Context, s *localShop, beyondLease bool) {
	duration := shopHangDuration
	if beyondLease {
		// Once the lease has expired, an edit would overtake the assignments in the edge's spool, and a unit could get a second
		// treatment. That is a documented limit, but the oracle would report it. Edits therefore wait for the edge.
		sim.editing.Lock()
		defer sim.editing.Unlock()
		duration += s.lease
	}
	s.link.cut.Lock()
	sleepUntil(ctx, time.Now().Add(duration))
	s.link.cut.Unlock()
	if _, err := s.call(ctx, application.flush); err != nil && ctx.Err() == nil {
		sim.addViolation("every request is answered", fmt.Sprintf("%s did not store its assignments after it was cut off: %v", s.name, err))
	}
}

// edgeApplication is an application that uses the ordinary Go client with the address of an edge.
type edgeApplication struct {
	*edgeproc.Process

	client *client.Client
	lease  time.Duration
}

func startEdge(ctx context.Context, lease time.Duration, o edgeproc.Options) (*edgeApplication, error) {
	p, err := edgeproc.Start(ctx, o)
	if err != nil {
		return nil, err
	}
	c, err := client.NewWith([]string{p.URL}, client.Options{HTTP: p.HTTP, HedgeAfter: -1, Exposures: -1})
	if err != nil {
		p.Kill()
		return nil, err
	}
	return &edgeApplication{p, c, lease}, nil
}

// whileAlive calls do with a context that ends when the edge exits, because the client would retry forever.
func (e *edgeApplication) whileAlive(ctx context.Context, do func(context.Context) error) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	go func() {
		select {
		case <-e.Exited():
			cancel()
		case <-ctx.Done():
		}
	}()
	err := do(ctx)
	if p, responded := errors.AsType[*client.Problem](err); err == nil || responded && p.Status < 500 || errors.Is(err, errRejected) {
		return err
	}
	return errors.Join(errNoResponse, err)
}

const unavailableRetry = 50 * time.Millisecond

var errRejected = errors.New("the edge did not accept the data")

func (e *edgeApplication) ask(ctx context.Context, q client.Question) (out ShopAnswer, _ error) {
	err := e.whileAlive(ctx, func(ctx context.Context) error {
		began := time.Now()
		before, err := e.Status(ctx)
		if err != nil {
			return err
		}
		// Like a node, the edge must eventually know every treatment, unless its lease has expired.
		if err := poll.Until(ctx, unavailableRetry, func(ctx context.Context) (_ bool, err error) {
			out.Answer, err = e.client.Ask(ctx, q)
			isUnavailable := func(t client.Treatment) bool { return t.Reason == experiment.ReasonUnavailable }
			hasExpired := func(t client.Treatment) bool { return t.Reason == experiment.ReasonLeaseEnded }
			treatments := out.Treatments
			return slices.ContainsFunc(treatments, hasExpired) || len(out.Unavailable) == 0 && !slices.ContainsFunc(treatments, isUnavailable), err
		}); err != nil {
			return err
		}
		after, err := e.Status(ctx)
		age := time.Duration(before.DefinitionsAge * float64(time.Second))
		out.Shop = oracle.Shop{
			Heard: began.Add(-age), Stored: after.StoredUntil, Lapsed: !before.Leased || age+time.Since(began) >= e.lease,
			Asked: after.EvaluatedByNode > before.EvaluatedByNode,
		}
		return err
	})
	return out, err
}

func (e *edgeApplication) expose(ctx context.Context, u client.Unit, seen []client.Treatment) error {
	var keys []string
	for _, t := range seen {
		if t.Reason == experiment.ReasonAssigned {
			keys = append(keys, t.Experiment)
		}
	}
	if len(keys) == 0 {
		return nil
	}
	return e.whileAlive(ctx, func(ctx context.Context) error {
		exposures, err := e.client.Expose(ctx, u, time.Now(), keys...)
		for _, x := range exposures {
			if x.ExposedAt == nil {
				return fmt.Errorf("%w: %+v", errRejected, x)
			}
		}
		return err
	})
}

func (e *edgeApplication) record(ctx context.Context, event client.Event) error {
	return e.whileAlive(ctx, func(ctx context.Context) error {
		results, err := e.client.Record(ctx, []client.Event{event})
		if err == nil && results[0].Result != experiment.EventAccepted {
			return fmt.Errorf("%w: %+v", errRejected, results[0])
		}
		return err
	})
}

func (e *edgeApplication) flush(ctx context.Context) error {
	began := time.Now()
	return e.await(ctx, func(s edgeproc.Status) bool { return s.StoredUntil.After(began) })
}

func (e *edgeApplication) catchUp(ctx context.Context) error {
	began := time.Now()
	// The age is measured before the response arrives, so it is compared with the time at which the previous response arrived.
	var waited time.Duration
	return e.await(ctx, func(s edgeproc.Status) bool {
		caughtUp := s.DefinitionsAge < waited.Seconds() && s.AllLayersLocal
		waited = time.Since(began)
		return caughtUp
	})
}

func (e *edgeApplication) await(ctx context.Context, ok func(edgeproc.Status) bool) error {
	return e.whileAlive(ctx, func(ctx context.Context) error {
		_, err := e.Await(ctx, ok)
		return err
	})
}
