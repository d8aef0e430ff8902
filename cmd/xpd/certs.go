package main

import (
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"strings"
	"time"

	"github.com/xpd-platform/xpd/cmd/internal/output"
	"github.com/xpd-platform/xpd/internal/certs"
	"github.com/xpd-platform/xpd/pgcluster"
)

// certsCmd manages the private CA and the node certificates of a cluster.
type certsCmd struct {
	Dir       string   `required:"" type:"path" placeholder:"DIR" help:"Directory for the certificate authority (CA) and its certificates. Keep this directory off the cluster's hosts."`
	Cluster   string   `placeholder:"MEMBERS" help:"Nodes in the format of xpd run: NAME=HOST[:…],…. You can omit nodes that already have a certificate in --dir."`
	San       []string `name:"san" placeholder:"HOST" help:"Additional host name or address (subject alternative name) for all nodes, or NAME=HOST for one node. Repeatable."`
	Name      string   `default:"xpd" placeholder:"NAME" help:"Name of a new CA."`
	Days      int      `default:"365" placeholder:"N" help:"Validity of a node certificate, in days."`
	CADays    int      `name:"ca-days" default:"3650" placeholder:"N" help:"Validity of a new CA, in days."`
	Renew     bool     `xor:"what" help:"Renew all node certificates, even those that do not expire soon."`
	RotateCA  bool     `name:"rotate-ca" xor:"what" help:"Start a CA rotation: create a new CA and trust both CAs."`
	DropOldCA bool     `name:"drop-old-ca" xor:"what" help:"Finish a CA rotation: trust only the new CA."`
	JSON      bool     `help:"Print the result as JSON."`
}

// localHosts are the loopback names that every node certificate includes.
var localHosts = []string{"localhost", "127.0.0.1", "::1"} //nolint:gochecknoglobals // a constant list

// Run creates missing certificates, renews those that expire soon, and prints the next steps.
func (c *certsCmd) Run(s streams) error {
	if c.Days < 1 || c.CADays < 1 {
		return errors.New("--days and --ca-days: want at least 1")
	}
	nodes, err := c.buildRequests()
	if err != nil {
		return err
	}
	const day = 24 * time.Hour
	r, err := certs.Make(certs.Order{
		Dir: c.Dir, Cluster: c.Name, Nodes: nodes,
		CALife: time.Duration(c.CADays) * day, NodeLife: time.Duration(c.Days) * day,
		Renew: c.Renew, RotateCA: c.RotateCA, DropOldCA: c.DropOldCA,
	})
	if err != nil {
		return fmt.Errorf("certificates: %w", err)
	}
	if c.JSON {
		return output.JSON(s.out, r)
	}
	return c.print(s.out, r)
}

// buildRequests returns a certificate request for each node in --cluster.
func (c *certsCmd) buildRequests() ([]certs.Request, error) {
	if c.Cluster == "" {
		if len(c.San) > 0 {
			return nil, errors.New("--san needs --cluster: name the nodes that it is for")
		}
		return nil, nil
	}
	members, err := pgcluster.ParseMembers(c.Cluster)
	if err != nil {
		return nil, fmt.Errorf("--cluster: %w", err)
	}
	nodes := make([]certs.Request, len(members))
	for i, m := range members {
		nodes[i] = certs.Request{Node: m.ID, Hosts: append([]string{m.Host}, localHosts...)}
	}
	for _, san := range c.San {
		name, host, one := strings.Cut(san, "=")
		if !one {
			name, host = "", san
		}
		used := false
		for i := range nodes {
			if host != "" && (!one || string(nodes[i].Node) == name) {
				nodes[i].Hosts = append(nodes[i].Hosts, host)
				used = true
			}
		}
		if !used {
			return nil, fmt.Errorf("--san %s: want HOST, or NAME=HOST of a node in --cluster", san)
		}
	}
	return nodes, nil
}

func (c *certsCmd) print(w io.Writer, r certs.Result) error {
	fmt.Fprintf(w, "CA %s, until %s: %s\n", r.CA, formatDate(r.NotAfter), filepath.Join(c.Dir, certs.CAFile))
	var t output.Table
	for _, n := range r.Nodes {
		did := n.Did
		if n.Why != "" {
			did += ": " + n.Why
		}
		t.AddRow(n.Node, "until "+formatDate(n.NotAfter), strings.Join(n.Hosts, " "), did)
	}
	_, err := io.WriteString(w, t.String()+"\n"+c.nextStepsText(r))
	return err
}

func formatDate(t time.Time) string { return t.UTC().Format(time.DateOnly) }

// nextStepsText tells the user what to do after this run.
func (c *certsCmd) nextStepsText(r certs.Result) string {
	var b strings.Builder
	if changed := changedDirs(r); len(changed) > 0 {
		b.WriteString("Copy the files of each folder to its node, into the folder that --tls-dir of xpd run names:\n")
		for _, dir := range changed {
			fmt.Fprintf(&b, "  %s\n", dir)
		}
		b.WriteString("An xpd that runs takes them within seconds.\n")
	} else if r.BrowserCA == "" {
		b.WriteString("Nothing changed.\n")
	}
	if r.BrowserCA != "" {
		fmt.Fprintf(&b, "For the console, import %s into browsers: unlike ca.crt it is valid for these hosts only.\n", r.BrowserCA)
	}
	switch {
	case r.CAs > 1 && len(r.OldCA) > 0:
		fmt.Fprintf(&b, "The CA is being replaced. Once every host trusts both: xpd certs --dir %s --renew, copy the files, then --drop-old-ca.\n", c.Dir)
	case r.CAs > 1:
		fmt.Fprintf(&b, "The CA is being replaced. Once every host has its new certificate: xpd certs --dir %s --drop-old-ca, and copy the files.\n", c.Dir)
	case time.Until(r.NotAfter) < time.Duration(c.Days)*24*time.Hour:
		fmt.Fprintf(&b, "The CA ends within the life of a new certificate: replace it with xpd certs --dir %s --rotate-ca.\n", c.Dir)
	}
	if r.CA == certs.DidMake || r.CA == certs.DidRotate {
		fmt.Fprintf(&b, "Keep %s off the hosts, and a copy of it safe: anyone who has it can make nodes of this cluster.\n", filepath.Join(c.Dir, certs.CAKeyFile))
	}
	return b.String()
}

// changedDirs returns the directories whose files must be copied to their nodes.
func changedDirs(r certs.Result) []string {
	var all []string
	for _, n := range r.Nodes {
		if n.Did != certs.DidKeep {
			all = append(all, n.Dir)
		}
	}
	return all
}
