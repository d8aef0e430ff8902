package tunecmd

import (
	"fmt"
	"strings"

	"github.com/xpd-platform/xpd/cmd/pgctl/internal/display"
	"github.com/xpd-platform/xpd/tuning"
)

// text formats the recommendations with their reasons and the commands that apply them.
func (a advice) text() string {
	var b strings.Builder
	for _, n := range a.unanswered {
		display.WriteWrapped(&b, "  ", "%s did not respond and is excluded: %s", n.Node, n.Error)
	}
	if len(a.Cluster) == 0 && len(a.Hosts) == 0 {
		return b.String() + "no changes are recommended\n"
	}
	if len(a.Cluster) > 0 {
		b.WriteString("PostgreSQL, on all nodes:\n")
		writeRecommendations(&b, a.Cluster)
		b.WriteString("pgctl settings set " + strings.Join(formatAssignments(a.Cluster), " \\\n  ") + "\n")
		if needsRestart(a.Cluster) {
			b.WriteString("pgctl restart --all\n")
		}
	}
	for _, h := range a.Hosts {
		fmt.Fprintf(&b, "\nhost of %s (requires root):\n", h.Node)
		writeRecommendations(&b, h.Host)
	}
	return b.String()
}

func writeRecommendations(b *strings.Builder, recommendations []tuning.Recommendation) {
	for _, r := range recommendations {
		restartNote := ""
		if r.Takes == tuning.Restart {
			restartNote = ", requires a restart"
		}
		fmt.Fprintf(b, "  %s: %s -> %s%s\n", r.Name, r.Current, r.Proposed, restartNote)
		display.WriteWrapped(b, "    ", "    %s", r.Reason)
	}
}

// needsRestart reports whether a recommendation needs a restart of PostgreSQL. Takes is the action that applies a change.
func needsRestart(recommendations []tuning.Recommendation) bool {
	for _, r := range recommendations {
		if r.Takes == tuning.Restart {
			return true
		}
	}
	return false
}

// formatAssignments returns the recommendations as NAME=VALUE arguments for pgctl settings set.
func formatAssignments(recommendations []tuning.Recommendation) []string {
	out := make([]string, len(recommendations))
	for i, r := range recommendations {
		out[i] = r.Name + "=" + r.Proposed
	}
	return out
}

// formatConf formats the recommendations for postgresql.conf.
func (a advice) formatConf() string {
	var b strings.Builder
	for _, r := range a.Cluster {
		display.WriteWrapped(&b, "# ", "# was %s: %s", r.Current, r.Reason)
		fmt.Fprintf(&b, "%s = '%s'\n", r.Name, r.Proposed)
	}
	return b.String()
}

// kernelSettings returns the sysctl recommendations of all hosts without duplicates. It keeps the first
// recommendation for each setting, because a sysctl recommendation suits every host.
func (a advice) kernelSettings() []tuning.Recommendation {
	var out []tuning.Recommendation
	seen := map[string]bool{}
	for _, h := range a.Hosts {
		for _, r := range h.Host {
			if r.Takes == tuning.Sysctl && strings.Contains(r.Name, ".") && !seen[r.Name] {
				seen[r.Name] = true
				out = append(out, r)
			}
		}
	}
	return out
}

// formatSysctl formats the kernel recommendations for a file in /etc/sysctl.d.
func (a advice) formatSysctl() string {
	var b strings.Builder
	for _, r := range a.kernelSettings() {
		display.WriteWrapped(&b, "# ", "# %s", r.Reason)
		fmt.Fprintf(&b, "%s = %s\n", r.Name, r.Proposed)
	}
	return b.String()
}

// formatAnsible formats the recommendations as Ansible inventory variables.
func (a advice) formatAnsible() string {
	var b strings.Builder
	b.WriteString("xpd_settings:\n")
	for _, r := range a.Cluster {
		fmt.Fprintf(&b, "  %s: %q\n", r.Name, r.Proposed)
	}
	if kernel := a.kernelSettings(); len(kernel) > 0 {
		b.WriteString("kernel_settings:\n")
		for _, r := range kernel {
			fmt.Fprintf(&b, "  %s: %s\n", r.Name, r.Proposed)
		}
	}
	return b.String()
}
