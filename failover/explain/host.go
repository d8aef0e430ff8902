package explain

import (
	"fmt"
	"slices"
	"time"

	"github.com/xpd-platform/xpd/internal/finding"
	"github.com/xpd-platform/xpd/internal/words"
	"github.com/xpd-platform/xpd/pgcluster"
)

// The remaining lifetimes at which a certificate causes a warning and a critical finding.
const (
	certificateWarning  = 30 * 24 * time.Hour
	certificateCritical = 3 * 24 * time.Hour
)

const certificateRemedy = "run xpd certs --dir DIR --renew with the directory that contains ca.key, and copy each host's files to that host " +
	"(no restart is needed); or run the Ansible playbook rotate-certificates.yml"

// checkCertificate reports an expiring or expired node certificate. It uses the node's last report, however old,
// because a node with an expired certificate cannot report.
func (ck *checker) checkCertificate(n Node) {
	expiry := n.Report.CertificateEnds
	remaining := expiry.Sub(ck.Now)
	switch {
	case expiry.IsZero() || remaining > certificateWarning:
	case remaining <= 0:
		ck.add(CodeCertificate, finding.SeverityCritical, n.ID,
			fmt.Sprintf("the node's certificate expired at %s: the node cannot communicate with the other nodes or take part in a failover", Time(expiry)),
			certificateRemedy)
	default:
		sev := finding.SeverityWarning
		if remaining <= certificateCritical {
			sev = finding.SeverityCritical
		}
		ck.add(CodeCertificate, sev, n.ID,
			fmt.Sprintf("the node's certificate expires at %s; after that, the node cannot communicate with the other nodes", Time(expiry)), certificateRemedy)
	}
}

// expiredCertificates returns the nodes whose expired certificate explains why some of the nodes in ids are unreachable. The
// expired certificate can belong to an unreachable node, or to the node that tries to reach it.
func (ck *checker) expiredCertificates(ids []pgcluster.NodeID) []pgcluster.NodeID {
	var out []pgcluster.NodeID
	for _, n := range ck.Nodes {
		expiry := n.Report.CertificateEnds
		if !expiry.IsZero() && !expiry.After(ck.Now) && (n.Seen() || slices.Contains(ids, n.ID)) {
			out = append(out, n.ID)
		}
	}
	return out
}

// LegacyZonesMissing describes a host without the names of time zones that some distributions package separately.
const LegacyZonesMissing = "time zones such as US/Eastern and Asia/Calcutta are missing"

// checkHost reports problems with a node's data and with the software on its host.
func (ck *checker) checkHost(r pgcluster.Report) {
	if r.Damaged != "" {
		remedy := "if you cannot make the original file readable for PostgreSQL's OS user again, run pgctl reclone " + string(r.Node)
		if r.Node == ck.Primary && r.Running() {
			remedy = "run pgctl switchover before PostgreSQL exits at its next checkpoint, then run pgctl reclone " + string(r.Node)
		}
		ck.add(CodeDamaged, finding.SeverityCritical, r.Node, "PostgreSQL cannot start because its data directory is damaged: "+r.Damaged, remedy)
	}
	if len(r.Lacks) > 0 {
		ck.add(CodeLacks, finding.SeverityWarning, r.Node, "the host is missing locales, libraries or time zones that databases need: "+words.ShortList(r.Lacks),
			"for a locale, edit /etc/locale.gen and run locale-gen on the host, then run pgctl restart "+string(r.Node)+
				"; for a library, install the extension's package; for a time zone, install tzdata-legacy")
	}
	if r.LacksLegacyZones && slices.ContainsFunc(ck.Nodes, func(n Node) bool { return n.ID == ck.Primary && n.Seen() && !n.Report.LacksLegacyZones }) {
		ck.add(CodeLacks, finding.SeverityWarning, r.Node, LegacyZonesMissing+", although the primary's host has them", "install tzdata-legacy on the host")
	}
	if len(r.MD5Roles) > 0 {
		ck.add(CodeMD5Password, finding.SeverityWarning, r.Node,
			"these roles cannot log in, because their passwords are MD5 hashes and the cluster requires SCRAM: "+words.ShortList(r.MD5Roles),
			`set each password again on the primary, with \password NAME in psql and password_encryption = scram-sha-256; the password itself can stay the same`)
	}
	if r.Outdated() {
		ck.add(CodeOutdated, finding.SeverityWarning, r.Node, fmt.Sprintf("the node runs PostgreSQL %s, but %s is installed", r.Version, r.Installed),
			"once the new version is installed on every host, run pgctl restart --all")
	}
}

// fullDiskNodes returns the reachable nodes that are out of disk space.
func (ck *checker) fullDiskNodes() []pgcluster.NodeID {
	var out []pgcluster.NodeID
	for _, n := range ck.Nodes {
		if n.Seen() && n.Report.OutOfRoom() {
			out = append(out, n.ID)
		}
	}
	return out
}
