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

const renewCertificate = "xpd certs --dir DIR --renew, with the folder that has ca.key, and copy to each host its files, which count without a restart; or Ansible's rotate-certificates.yml"

// checkCertificate reports an expiring or expired node certificate. It uses the node's last report, however old,
// because a node with an expired certificate cannot report.
func (ck *checker) checkCertificate(n Node) {
	end := n.Report.CertificateEnds
	left := end.Sub(ck.Now)
	switch {
	case end.IsZero() || left > certificateWarning:
	case left <= 0:
		ck.add(CodeCertificate, finding.SeverityCritical, n.ID,
			fmt.Sprintf("its certificate ended at %s: it is cut off from the other nodes, and takes no part in a failover", Time(end)), renewCertificate)
	default:
		sev := finding.SeverityWarning
		if left <= certificateCritical {
			sev = finding.SeverityCritical
		}
		ck.add(CodeCertificate, sev, n.ID, fmt.Sprintf("its certificate ends at %s, and it is cut off from the other nodes then", Time(end)), renewCertificate)
	}
}

// expiredCertificates returns the nodes whose expired certificate explains why some of ids are unreachable. That can be
// the certificate of one of ids or of the observing node.
func (ck *checker) expiredCertificates(ids []pgcluster.NodeID) []pgcluster.NodeID {
	var out []pgcluster.NodeID
	for _, n := range ck.Nodes {
		end := n.Report.CertificateEnds
		if !end.IsZero() && !end.After(ck.Now) && (n.Seen() || slices.Contains(ids, n.ID)) {
			out = append(out, n.ID)
		}
	}
	return out
}

// checkHost reports problems with a node's data and with the software on its host.
func (ck *checker) checkHost(r pgcluster.Report) {
	if r.Damaged != "" {
		do := "if the file cannot be given back to PostgreSQL's user as it was: pgctl reclone " + string(r.Node)
		if r.Node == ck.Primary && r.Running() {
			do = "pgctl switchover, before PostgreSQL ends at its next checkpoint; then pgctl reclone " + string(r.Node)
		}
		ck.add(CodeDamaged, finding.SeverityCritical, r.Node, "PostgreSQL cannot start with its data: "+r.Damaged, do)
	}
	if len(r.Lacks) > 0 {
		ck.add(CodeLacks, finding.SeverityWarning, r.Node, "its host lacks what databases need: "+words.ShortList(r.Lacks),
			"install it there: a locale by /etc/locale.gen and locale-gen, then pgctl restart "+string(r.Node)+"; a library by its extension's package")
	}
	if len(r.MD5Roles) > 0 {
		ck.add(CodeMD5Password, finding.SeverityWarning, r.Node, "these roles cannot log in, because their passwords are MD5 hashes and the cluster requires SCRAM: "+words.ShortList(r.MD5Roles),
			`set each password again on the primary, with \password NAME in psql and password_encryption = scram-sha-256; the password itself can stay the same`)
	}
	if r.Outdated() {
		ck.add(CodeOutdated, finding.SeverityWarning, r.Node, fmt.Sprintf("runs PostgreSQL %s, and %s is installed", r.Version, r.Installed),
			"pgctl restart --all, once it is installed on every host")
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
