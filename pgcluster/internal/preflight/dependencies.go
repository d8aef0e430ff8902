package preflight

import (
	"context"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/pgcluster/internal/installed"
)

var defaultVersion = regexp.MustCompile(`(?m)^\s*default_version\s*=?\s*'([^']*)'`)

// checkExtension adds a preflight finding (a Snag) if the extension n is missing from the new version or has another
// default version there. n.Detail is the installed version.
func (s *checker) checkExtension(n pgcluster.Snag) {
	control, err := s.Owner.ReadFile(filepath.Join(s.extensions, "extension", n.Name+".control"))
	if err != nil {
		s.Snags = append(s.Snags, n)
	} else if newest := defaultVersion.FindSubmatch(control); newest != nil && string(newest[1]) != n.Detail {
		n.Kind, n.Detail = pgcluster.SnagOldExtension, n.Detail+", the new default version is "+string(newest[1])
		s.Snags = append(s.Snags, n)
	}
}

// checkLibrary adds a finding if a shared library is missing from the new version's default library directory.
func (s *checker) checkLibrary(database, name string) {
	path := strings.TrimPrefix(name, "$libdir/")
	if !filepath.IsAbs(path) {
		path = filepath.Join(s.libraries, path)
	}
	for _, file := range []string{path + ".so", path} {
		if _, err := os.Stat(file); err == nil {
			return
		}
	}
	s.Snags = append(s.Snags, pgcluster.Snag{Kind: pgcluster.SnagLibrary, Database: database, Name: name})
}

// checkSettings adds a finding for each setting that the new version rejects. In the input, Detail is the setting's
// value. Findings omit the value, because it may be a secret.
func (s *checker) checkSettings(ctx context.Context, settings []pgcluster.Snag) error {
	settings = slices.DeleteFunc(settings, func(n pgcluster.Snag) bool { // xpd writes these settings to suit each version.
		owner := pgcluster.SettingNamed(n.Name).Owner
		return n.Kind == pgcluster.SnagSetting && owner == pgcluster.OwnedByAgent
	})
	for _, n := range settings {
		if strings.HasSuffix(n.Name, "_preload_libraries") {
			for name := range strings.FieldsFuncSeq(n.Detail, func(r rune) bool { return strings.ContainsRune(`, "`, r) }) {
				s.checkLibrary("", name)
			}
		}
	}
	s.findRejectedSettings(ctx, settings)
	return ctx.Err()
}

// findRejectedSettings bisects the settings and adds a finding for each setting that only the new version rejects.
func (s *checker) findRejectedSettings(ctx context.Context, settings []pgcluster.Snag) {
	reason := s.rejectionReason(ctx, s.New, settings...)
	switch {
	case reason == "" || len(settings) == 0 || ctx.Err() != nil:
	case len(settings) > 1:
		s.findRejectedSettings(ctx, settings[:len(settings)/2])
		s.findRejectedSettings(ctx, settings[len(settings)/2:])
	case s.rejectionReason(ctx, s.Old, settings...) == "": // Some settings are valid only in a session, so both versions reject them here.
		n := settings[0]
		if n.Detail = "does not accept the current value"; strings.Contains(reason, "unrecognized configuration parameter") {
			n.Detail = "no longer exists"
		}
		s.Snags = append(s.Snags, n)
	}
}

// rejectionReason returns why pg rejects the settings, or "" if it accepts them.
func (s *checker) rejectionReason(ctx context.Context, pg installed.PostgreSQL, settings ...pgcluster.Snag) string {
	args := []string{"-C", "port", "-D", filepath.Dir(s.Sockets), "--config-file=/dev/null"}
	for _, n := range settings {
		args = append(args, "-c", n.Name+"="+n.Detail)
	}
	if out, err := s.runProgram(ctx, pg, "postgres", args...); err != nil {
		return out + err.Error()
	}
	return ""
}
