package localcluster

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/failover"
	"github.com/xpd-platform/xpd/pgcluster"
)

// statusTimeout limits one status request to a node.
const statusTimeout = 2 * time.Second

// WaitReady waits until every node accepts requests and reports a healthy cluster in the same epoch. If ctx ends first,
// the error describes the unmet condition.
func (c *Cluster) WaitReady(ctx context.Context) error {
	err := poll(ctx, pollInterval, func() error { return c.checkReady(ctx) })
	if err != nil {
		return fmt.Errorf("wait until the cluster is ready: %w", err)
	}
	return nil
}

func (c *Cluster) checkReady(ctx context.Context) error {
	if err := c.pairSites(ctx); err != nil {
		return err
	}
	epochs := map[string]uint64{} // by site
	for _, m := range c.currentMembers() {
		if err := c.getJSON(ctx, m, "/readyz", nil); err != nil {
			return err
		}
		var s client.Cluster
		if err := c.getJSON(ctx, m, "/v1/cluster", &s); err != nil {
			return err
		}
		if missing := c.describeMembershipGap(s); missing != "" {
			return fmt.Errorf("%s reports that %s", m.ID, missing)
		}
		if s.Level != failover.LevelOK && !c.isHealthyPair(s.Status) && !isOnlyLowOnDisk(s) {
			return fmt.Errorf("%s reports the status %s: %s", m.ID, s.Level, describeStatus(s.Status))
		}
		if site := s.Site; site != nil && (!site.Streaming || len(site.Blockers) > 0) {
			return fmt.Errorf("%s reports that the standby site is not ready: %+v", m.ID, *site)
		}
		if epoch := epochs[c.SiteOf(m.ID)]; epoch != 0 && s.Epoch != epoch {
			return fmt.Errorf("%s is in epoch %d, but another node is in epoch %d", m.ID, s.Epoch, epoch)
		}
		epochs[c.SiteOf(m.ID)] = s.Epoch
	}
	return nil
}

// isOnlyLowOnDisk reports whether the cluster is degraded only because this machine's disk is nearly full, which
// waiting cannot fix.
func isOnlyLowOnDisk(s client.Cluster) bool {
	other := func(f failover.Finding) bool {
		return f.Code != failover.CodeDisk && f.Severity != failover.SeverityNotice
	}
	return s.Level == failover.LevelDegraded && len(s.Findings) > 0 && !slices.ContainsFunc(s.Findings, other)
}

// isHealthyPair reports whether the cluster has exactly two data nodes and all nodes are healthy. Such a cluster is
// always degraded, because losing either node stops writes.
func (c *Cluster) isHealthyPair(s failover.Status) bool {
	data := 0
	for _, m := range c.currentMembers() {
		if m.Data() {
			data++
		}
	}
	return data == 2 && s.Level == failover.LevelDegraded && !slices.ContainsFunc(s.Nodes, func(n failover.NodeStatus) bool {
		return !n.Well()
	})
}

// describeMembershipGap describes how the reported members differ from the expected voters, or returns "".
func (c *Cluster) describeMembershipGap(s client.Cluster) string {
	members := c.SiteMembers(c.SiteOf(s.SeenBy))
	if len(s.Members) != len(members) {
		return fmt.Sprintf("the cluster has %d nodes instead of %d", len(s.Members), len(members))
	}
	for _, m := range s.Members {
		if !m.Voter && (s.SingleNode == "" || m.ID == s.Primary) {
			return fmt.Sprintf("%s is not a Raft voter yet", m.ID)
		}
	}
	return ""
}

// describeStatus summarizes the state of writes and of each node in one line.
func describeStatus(s failover.Status) string {
	parts := []string{"writes " + s.Writes}
	for _, n := range s.Nodes {
		parts = append(parts, fmt.Sprintf("%s %s", n.ID, n.State))
	}
	return strings.Join(parts, ", ")
}

// Status returns the cluster status as one node sees it.
func (c *Cluster) Status(ctx context.Context, id pgcluster.NodeID) (failover.Status, error) {
	n, err := c.node(id)
	if err != nil {
		return failover.Status{}, err
	}
	var s failover.Status
	if err := c.getJSON(ctx, n.member, "/v1/cluster", &s); err != nil {
		return failover.Status{}, err
	}
	return s, nil
}

// WaitStatus polls until a node that knows the latest epoch reports a status that satisfies ok, and returns that
// status. description completes the error message "wait until ...".
func (c *Cluster) WaitStatus(ctx context.Context, description string, ok func(failover.Status) bool) (failover.Status, error) {
	var found failover.Status
	err := poll(ctx, pollInterval, func() error {
		statuses, err := c.latestStatuses(ctx)
		if err != nil {
			return err
		}
		for _, s := range statuses {
			if ok(s) {
				found = s
				return nil
			}
		}
		return errors.New(describeStatus(statuses[0]))
	})
	if err != nil {
		return failover.Status{}, fmt.Errorf("wait until %s: %w", description, err)
	}
	return found, nil
}

// latestStatuses returns the statuses of the active site's nodes that know the latest epoch. It fails if no node responds.
func (c *Cluster) latestStatuses(ctx context.Context) ([]failover.Status, error) {
	var statuses []failover.Status
	var errs []error
	for _, m := range c.currentMembers() {
		s, err := c.Status(ctx, m.ID)
		if s.Site.IsStandby() {
			err = fmt.Errorf("%s is in the standby site", m.ID)
		}
		if err != nil {
			errs = append(errs, err)
			continue
		}
		if len(statuses) > 0 && s.Epoch > statuses[0].Epoch {
			statuses = nil
		}
		if len(statuses) == 0 || s.Epoch == statuses[0].Epoch {
			statuses = append(statuses, s)
		}
	}
	if len(statuses) == 0 {
		return nil, fmt.Errorf("no node responds: %w", errors.Join(errs...))
	}
	return statuses, nil
}

// Primary waits until a primary accepts writes, and returns it.
func (c *Cluster) Primary(ctx context.Context) (pgcluster.NodeID, error) {
	s, err := c.WaitStatus(ctx, "a primary accepts writes", func(s failover.Status) bool {
		return s.Primary != "" && s.Level != failover.LevelNoWrites
	})
	return s.Primary, err
}

// getJSON sends one GET request to m and decodes the response into out, unless out is nil. Unlike a client, it never
// retries on another node, because the caller wants this node's view.
func (c *Cluster) getJSON(ctx context.Context, m pgcluster.Member, path string, out any) error {
	ctx, cancel := context.WithTimeout(ctx, statusTimeout)
	defer cancel()
	resp, err := c.get(ctx, m, path)
	if err != nil {
		return fmt.Errorf("%s: %w", m.ID, err)
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	if err != nil {
		return fmt.Errorf("%s: %w", m.ID, err)
	}
	if resp.StatusCode != http.StatusOK {
		return fmt.Errorf("%s: %s responded with %s: %.200s", m.ID, path, resp.Status, body)
	}
	if out == nil {
		return nil
	}
	if err := json.Unmarshal(body, out); err != nil {
		return fmt.Errorf("%s: decode the response to %s: %w", m.ID, path, err)
	}
	return nil
}
