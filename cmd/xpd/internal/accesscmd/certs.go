package accesscmd

import (
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"strings"
	"time"

	"github.com/xpd-platform/xpd/cmd/internal/output"
	"github.com/xpd-platform/xpd/cmd/xpd/internal/command"
	"github.com/xpd-platform/xpd/internal/certs"
	"github.com/xpd-platform/xpd/pgcluster"
)

// Certs manages the private CA and the node certificates of a cluster.
type Certs struct {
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

// LocalHosts are the loopback names that every node certificate includes.
var LocalHosts = []string{"localhost", "127.0.0.1", "::1"} //nolint:gochecknoglobals // a constant list

// Run creates missing certificates, renews those that expire soon, and prints the next steps.
func (c *Certs) Run(s command.Streams) error {
	if c.Days < 1 || c.CADays < 1 {
		return fmt.Errorf("--days and --ca-days must be at least 1, got --days %d and --ca-days %d", c.Days, c.CADays)
	}
	nodes, err := c.buildRequests()
	if err != nil {
		return err
	}
	const day = 24 * time.Hour
	r, err := certs.Make(certs.Spec{
		Dir: c.Dir, Cluster: c.Name, Nodes: nodes,
		CALife: time.Duration(c.CADays) * day, NodeLife: time.Duration(c.Days) * day,
		Renew: c.Renew, RotateCA: c.RotateCA, DropOldCA: c.DropOldCA,
	})
	if err != nil {
		return fmt.Errorf("certificates: %w", err)
	}
	if c.JSON {
		return output.JSON(s.Out, r)
	}
	return c.print(s.Out, r)
}

// buildRequests returns a certificate request for each node in --cluster.
func (c *Certs) buildRequests() ([]certs.Request, error) {
	if c.Cluster == "" {
		if len(c.San) > 0 {
			return nil, errors.New("--san requires --cluster: list the nodes whose certificates get the additional names")
		}
		return nil, nil
	}
	members, err := pgcluster.ParseMembers(c.Cluster)
	if err != nil {
		return nil, fmt.Errorf("--cluster: %w", err)
	}
	nodes := make([]certs.Request, len(members))
	for i, m := range members {
		nodes[i] = certs.Request{Node: m.ID, Hosts: append([]string{m.Host}, LocalHosts...)}
	}
	for _, san := range c.San {
		name, host, forOneNode := strings.Cut(san, "=")
		if !forOneNode {
			name, host = "", san
		}
		used := false
		for i := range nodes {
			if host != "" && (!forOneNode || string(nodes[i].Node) == name) {
				nodes[i].Hosts = append(nodes[i].Hosts, host)
				used = true
			}
		}
		if !used {
			return nil, fmt.Errorf("invalid --san %q: expected HOST, or NAME=HOST where NAME is a node in --cluster", san)
		}
	}
	return nodes, nil
}

func (c *Certs) print(w io.Writer, r certs.Result) error {
	fmt.Fprintf(w, "CA %s, valid until %s: %s\n", r.CA, formatDate(r.NotAfter), filepath.Join(c.Dir, certs.CAFile))
	var t output.Table
	for _, n := range r.Nodes {
		action := n.Action
		if n.Reason != "" {
			action += ": " + n.Reason
		}
		t.AddRow(n.Node, "valid until "+formatDate(n.NotAfter), strings.Join(n.Hosts, " "), action)
	}
	_, err := io.WriteString(w, t.String()+"\n"+c.nextStepsText(r))
	return err
}

func formatDate(t time.Time) string { return t.UTC().Format(time.DateOnly) }

// nextStepsText returns instructions for the user, such as which files to copy and how to continue a CA rotation.
func (c *Certs) nextStepsText(r certs.Result) string {
	var b strings.Builder
	if changed := changedDirs(r); len(changed) > 0 {
		b.WriteString("Copy the files in each directory to the corresponding node, into the --tls-dir of xpd run:\n")
		for _, dir := range changed {
			fmt.Fprintf(&b, "  %s\n", dir)
		}
		b.WriteString("A running xpd reloads the files within seconds.\n")
	} else if r.BrowserCA == "" {
		b.WriteString("Nothing changed.\n")
	}
	if r.BrowserCA != "" {
		fmt.Fprintf(&b, "To use the console, import %s into your browsers. Unlike ca.crt, this certificate is valid only for these hosts.\n", r.BrowserCA)
	}
	switch {
	case r.CAs > 1 && len(r.OldCA) > 0: // Both CAs are trusted, and some nodes still have a certificate from the old CA.
		fmt.Fprintf(&b, "A CA rotation is in progress. When every host trusts both CAs, run xpd certs --dir %s --renew and copy the files. "+
			"Then finish with --drop-old-ca.\n", c.Dir)
	case r.CAs > 1:
		fmt.Fprintf(&b, "A CA rotation is in progress. When every host has its new certificate, run xpd certs --dir %s --drop-old-ca and copy the files.\n", c.Dir)
	case time.Until(r.NotAfter) < time.Duration(c.Days)*24*time.Hour:
		fmt.Fprintf(&b, "The CA expires before a new node certificate would. Replace the CA with xpd certs --dir %s --rotate-ca.\n", c.Dir)
	}
	if r.CA == certs.ActionCreated || r.CA == certs.ActionRotated {
		fmt.Fprintf(&b, "Keep %s off the cluster's hosts, and store a backup securely. Anyone with this key can issue node certificates for this cluster.\n",
			filepath.Join(c.Dir, certs.CAKeyFile))
	}
	return b.String()
}

// changedDirs returns the directories whose files must be copied to their nodes.
func changedDirs(r certs.Result) []string {
	var dirs []string
	for _, n := range r.Nodes {
		if n.Action != certs.ActionUnchanged {
			dirs = append(dirs, n.Dir)
		}
	}
	return dirs
}
