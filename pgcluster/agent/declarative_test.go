package agent_test

import (
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/pgcluster/spec"
)

// An adopted rule keeps its hidden secret, and a rule that the node cannot load rejects its clients.
func TestAgent_managesAdoptedRules(t *testing.T) {
	t.Parallel()
	nodes := newNodes(t, 1)
	n1 := nodes[0]
	s := startExistingCluster(t, []int{n1.member.PGPort})
	appendTo(t, filepath.Join(s.data[0], "pg_hba.conf"), `host crm staff all ldap ldapserver=127.0.0.1 ldapbasedn="dc=a" ldapbindpasswd="SECRET word"`+"\n")
	restartToAdopt(nodes, s)
	n1.awaitReport("the primary", func(r pgcluster.Report) bool { return r.Process == pgcluster.ProcessForeign && r.SystemID != "" })
	n1.runOrder(pgcluster.Order{Kind: pgcluster.OrderLead, Stamp: stamp(1, 1), Barrier: true, Open: true})

	adopted := n1.ApplicationRules()
	if strings.Contains(strings.Join(adopted, "\n"), "SECRET") {
		t.Errorf("the rules reveal a secret: %q", adopted)
	}
	hba := &pgcluster.HBA{Revision: 1, Rules: slices.Insert(adopted, 0, "host crm intern all md5 color=red")}
	n1.Configure(pgcluster.Config{Version: 5, Members: n1.opts.Members, HBA: hba})
	r := n1.awaitReport("the rules", func(r pgcluster.Report) bool { return r.Config == 5 })
	if len(r.Refused) != 1 || !strings.Contains(r.Refused[0], "unrecognized authentication option") {
		t.Errorf("the node refuses %q", r.Refused)
	}
	got := query[string](t, n1.connectAdmin(), `SELECT string_agg(concat(user_name, auth_method, options), ' ') FROM pg_hba_file_rules WHERE database = '{crm}'`)
	if !strings.HasPrefix(got, "{intern}reject {staff}ldap") || !strings.Contains(got, "ldapbindpasswd=SECRET word") {
		t.Errorf("pg_hba.conf has the rules %s", got)
	}
	exec(t, s.connect(t, s.dsn), "INSERT INTO orders VALUES (1001)")

	problems, err := n1.CheckProposal(t.Context(), spec.Proposal{Locales: []spec.Locale{{Provider: "libc", Name: "xx_XX.UTF-8"}, {Provider: "icu", Name: "sv", Version: "1.0"}}})
	if len(problems) != 2 || !strings.Contains(problems[0].Message, "cannot load the locale") || !strings.Contains(problems[1].Message, "the primary has 1.0") {
		t.Errorf("a missing locale and another ICU version cause %q, %v", problems, err)
	}
}
