package agent

import (
	"context"
	"fmt"
	"path/filepath"

	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/pgcluster/internal/pgconf"
	"github.com/xpd-platform/xpd/pgcluster/internal/preflight"
)

// Survey runs the preflight check for an upgrade to the major version q.To on this node, and changes nothing. If q.Rehearse is
// true, it also runs pg_upgrade on a copy of the schema. It calls step with a description of each step. The Snags of the result
// are the blockers of the upgrade and the warnings about it. Only one check may run at a time.
func (a *Agent) Survey(ctx context.Context, q pgcluster.SurveyRequest, step func(string)) (pgcluster.Survey, error) {
	r := a.Report()
	running, err := pgcluster.ParseVersion(r.Version)
	if err != nil || !r.Running() {
		return pgcluster.Survey{}, fmt.Errorf("the preflight check needs a running PostgreSQL server, but the server's state is %s", r.Process)
	}
	if q.To <= running.Major {
		return pgcluster.Survey{Node: a.self, From: running.Major, Snags: []pgcluster.Snag{}}, nil
	}
	site := preflight.Site{
		Owner: a.owner, Env: a.userSettings.Adopted().Variables(), WithConn: a.dialer.withDatabase, AdminDB: a.dialer.maintenanceDB(),
		Source: pgconf.Conninfo(map[string]string{
			"host": a.paths.run, "port": fmt.Sprint(a.dialer.port), "user": AdminRole, "application_name": "xpd-survey",
			"options": pgcluster.StartOptions(pgcluster.AdminSessionSettings("xpd-survey")),
		}),
		Sockets: filepath.Join(a.paths.pg, "dry"), Scratch: a.joiner.data.SiblingPath("dry"), Step: step,
	}
	if site.Old, err = findMajor(a.joiner.binarySearch, running.Major); err != nil {
		return pgcluster.Survey{}, err
	}
	search := a.joiner.binarySearch
	search.Whose = "the upgraded cluster" // the subject of the error if the version is not installed
	var findErr error
	site.New, findErr = findMajor(search, q.To)
	found, err := preflight.Run(ctx, site, q.Rehearse)
	if found.Node = a.self; findErr != nil {
		found.Snags = append(found.Snags, pgcluster.Snag{Kind: pgcluster.SnagPrograms, Detail: findErr.Error()})
	}
	return found, err
}
