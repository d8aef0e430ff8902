package client

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"

	"github.com/xpd-platform/xpd/failover"
	"github.com/xpd-platform/xpd/failover/wire"
	"github.com/xpd-platform/xpd/pgcluster"
)

const sitePath = "/v1/cluster/site"

// AddSite adds a standby site, whose nodes must be running with --standby-site.
func (c *Client) AddSite(ctx context.Context, in wire.AddSiteRequest) (wire.SiteAnswer, error) {
	return c.changeSite(ctx, "add a site", http.MethodPost, sitePath, in)
}

// RemoveSite makes the active site stop replicating to its standby site.
func (c *Client) RemoveSite(ctx context.Context, reason string) (wire.SiteAnswer, error) {
	return c.changeSite(ctx, "remove the site", http.MethodDelete, sitePath, wire.ReasonRequest{Reason: reason})
}

// PlanSiteSwitchover is the dry run of SwitchSite.
func (c *Client) PlanSiteSwitchover(ctx context.Context) (failover.SitePlan, error) {
	return fetch[failover.SitePlan](ctx, c, call{method: http.MethodGet, path: sitePath + "/switchover"})
}

// SwitchSite starts to swap the roles of the two sites. The client must address the active site.
func (c *Client) SwitchSite(ctx context.Context, reason string) (wire.SiteAnswer, error) {
	return c.StartSiteSwitchover(ctx, wire.SwitchSiteRequest{Reason: reason})
}

// StartSiteSwitchover is like SwitchSite, but accepts all options of the request.
func (c *Client) StartSiteSwitchover(ctx context.Context, in wire.SwitchSiteRequest) (wire.SiteAnswer, error) {
	return c.changeSite(ctx, "site switchover", http.MethodPost, sitePath+"/switchover", in)
}

// PlanForcedSiteSwitchover is the dry run of StartSiteSwitchover with the option Force.
func (c *Client) PlanForcedSiteSwitchover(ctx context.Context) (failover.SitePlan, error) {
	return fetch[failover.SitePlan](ctx, c, call{method: http.MethodGet, path: sitePath + "/switchover?force=true"})
}

// PlanSitePromotion is the dry run of PromoteSite.
func (c *Client) PlanSitePromotion(ctx context.Context) (failover.SitePlan, error) {
	return fetch[failover.SitePlan](ctx, c, call{method: http.MethodGet, path: sitePath + "/promote"})
}

// PromoteSite starts the forced promotion of the named standby site, which the client must address. Acknowledged writes may be lost.
func (c *Client) PromoteSite(ctx context.Context, site, reason string) (wire.SiteAnswer, error) {
	return c.StartSitePromotion(ctx, wire.PromoteSiteRequest{Site: site, Reason: reason})
}

// StartSitePromotion is like PromoteSite, but accepts all options of the request.
func (c *Client) StartSitePromotion(ctx context.Context, in wire.PromoteSiteRequest) (wire.SiteAnswer, error) {
	return c.changeSite(ctx, "promote the site", http.MethodPost, sitePath+"/promote", in)
}

func (c *Client) changeSite(ctx context.Context, action, method, path string, in any) (wire.SiteAnswer, error) {
	var out wire.SiteAnswer
	err := c.sendChange(ctx, action, method, path, in, &out)
	return out, err
}

// PollSite long-polls m, a node of the other site, for that site's report.
func (c *NodeClient) PollSite(ctx context.Context, m pgcluster.Member, in wire.SitePoll) (failover.SiteReport, error) {
	var out failover.SiteReport
	body, err := json.Marshal(in)
	if err == nil {
		body, err = c.sendTo(ctx, m.ID, c.token, http.MethodPost, c.scheme+m.HTTPAddr()+"/v1/node/site", body)
	}
	if err == nil {
		err = json.Unmarshal(body, &out)
	}
	if err != nil {
		return out, fmt.Errorf("node %s: %w", m.ID, err)
	}
	return out, nil
}
