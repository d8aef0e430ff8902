package survey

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

// tryExtension looks for one whose Detail is its version.
func (s *surveyor) tryExtension(n pgcluster.Snag) {
	control, err := s.Owner.ReadFile(filepath.Join(s.extensions, "extension", n.Name+".control"))
	if err != nil {
		s.Snags = append(s.Snags, n)
	} else if newest := defaultVersion.FindSubmatch(control); newest != nil && string(newest[1]) != n.Detail {
		n.Kind, n.Detail = pgcluster.SnagOldExtension, n.Detail+", new is "+string(newest[1])
		s.Snags = append(s.Snags, n)
	}
}

// tryLibrary looks where PostgreSQL does by default.
func (s *surveyor) tryLibrary(database, name string) {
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

// trySettings asks the new version about settings whose Detail is their value. That does not
// stay in a snag: it may be a secret.
func (s *surveyor) trySettings(ctx context.Context, all []pgcluster.Snag) error {
	all = slices.DeleteFunc(all, func(n pgcluster.Snag) bool { // xpd writes these as each version wants them
		owner := pgcluster.SettingNamed(n.Name).Owner
		return n.Kind == pgcluster.SnagSetting && owner == pgcluster.OwnedByAgent
	})
	for _, n := range all {
		if strings.HasSuffix(n.Name, "_preload_libraries") {
			for name := range strings.FieldsFuncSeq(n.Detail, func(r rune) bool { return strings.ContainsRune(`, "`, r) }) {
				s.tryLibrary("", name)
			}
		}
	}
	s.findRefused(ctx, all)
	return ctx.Err()
}

// findRefused halves the settings until one is left.
func (s *surveyor) findRefused(ctx context.Context, all []pgcluster.Snag) {
	why := s.refusal(ctx, s.New, all...)
	switch {
	case why == "" || len(all) == 0 || ctx.Err() != nil:
	case len(all) > 1:
		s.findRefused(ctx, all[:len(all)/2])
		s.findRefused(ctx, all[len(all)/2:])
	case s.refusal(ctx, s.Old, all...) == "": // some can only be set in a session, of whichever version
		n := all[0]
		if n.Detail = "takes another value"; strings.Contains(why, "unrecognized configuration parameter") {
			n.Detail = "is gone"
		}
		s.Snags = append(s.Snags, n)
	}
}

// refusal returns why a PostgreSQL does not understand the settings, or "".
func (s *surveyor) refusal(ctx context.Context, pg installed.PostgreSQL, all ...pgcluster.Snag) string {
	args := []string{"-C", "port", "-D", filepath.Dir(s.Sockets), "--config-file=/dev/null"}
	for _, n := range all {
		args = append(args, "-c", n.Name+"="+n.Detail)
	}
	if out, err := s.run(ctx, pg, "postgres", args...); err != nil {
		return out + err.Error()
	}
	return ""
}
