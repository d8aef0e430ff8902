package localcluster

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/failover/wire"
	"github.com/xpd-platform/xpd/pgcluster"
)

// The names of the two sites of a cluster with Options.SecondSiteNodes. FirstSite is active at first.
const (
	FirstSite  = "east"
	SecondSite = "west"
)

// secondSiteFile records Options.SecondSiteNodes in the cluster's directory.
const secondSiteFile = "second-site-nodes"

// chooseSecondSite returns the size of the second site. It records the size for a new cluster, and reads it for an existing one.
func chooseSecondSite(dir string, wanted int) (int, error) {
	path := filepath.Join(dir, secondSiteFile)
	if _, err := os.Stat(filepath.Join(dir, membersFile)); errors.Is(err, fs.ErrNotExist) {
		return wanted, writePrivateFile(path, []byte(strconv.Itoa(wanted)))
	}
	text, _ := os.ReadFile(path) // Earlier releases wrote no such file, and had one site.
	recorded, _ := strconv.Atoi(string(text))
	if recorded == 0 && wanted > 0 {
		return 0, fmt.Errorf("the cluster in %s was created with one site: choose another directory with --dir", dir)
	}
	return recorded, nil
}

// SiteOf returns the name of a node's site.
func (c *Cluster) SiteOf(id pgcluster.NodeID) string {
	second := c.initialMembers[len(c.initialMembers)-c.o.SecondSiteNodes:]
	if slices.ContainsFunc(second, func(m pgcluster.Member) bool { return m.ID == id }) {
		return SecondSite
	}
	return FirstSite
}

// SiteMembers returns the nodes of a site.
func (c *Cluster) SiteMembers(site string) []pgcluster.Member {
	return c.filterSite(c.currentMembers(), site)
}

func (c *Cluster) filterSite(members []pgcluster.Member, site string) []pgcluster.Member {
	return slices.DeleteFunc(slices.Clone(members), func(m pgcluster.Member) bool { return c.SiteOf(m.ID) != site })
}

// SiteURLs is like URLs for the nodes of one site.
func (c *Cluster) SiteURLs(site string) []string {
	var urls []string
	for _, m := range c.SiteMembers(site) {
		urls = append(urls, c.url(m))
	}
	return urls
}

// SiteClient returns a client with all roles for the nodes of one site.
func (c *Cluster) SiteClient(site string) (*client.Client, error) {
	return client.NewWith(c.SiteURLs(site), client.Options{TLS: c.Trust(), Token: c.Token()})
}

// pairSites adds the second site to the first, if the second site is still waiting for that.
func (c *Cluster) pairSites(ctx context.Context) error {
	second := c.SiteMembers(SecondSite)
	if len(second) == 0 {
		return nil
	}
	if s, err := c.Status(ctx, second[0].ID); err != nil || s.Site == nil || s.Site.Term > 0 {
		return err
	}
	if s, err := c.Status(ctx, c.currentMembers()[0].ID); err != nil || s.Site != nil || s.Primary == "" {
		return err
	}
	first, err := c.SiteClient(FirstSite)
	if err == nil {
		_, err = first.AddSite(ctx, wire.AddSiteRequest{Member: second[0].String(), Name: FirstSite})
	}
	return err
}
