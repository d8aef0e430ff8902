package httpapi

import (
	"net/http"

	"github.com/xpd-platform/xpd/failover/wire"
	"github.com/xpd-platform/xpd/pgcluster"
)

// nodeSettings serves the settings of the local PostgreSQL, queried live.
func (s *server) nodeSettings(r *http.Request) (wire.NodeSettings, error) {
	report := s.Agent.Changed(r.Context(), 0)
	settings, err := s.RunningSettings(r.Context())
	if err != nil {
		return wire.NodeSettings{}, kindUnavailable.problem("PostgreSQL on " + string(s.Self) + " does not respond: " + err.Error())
	}
	settings = append([]pgcluster.RunningSetting{}, settings...)
	for i, s := range settings {
		settings[i].Value, settings[i].Written = redactSetting(s.Name, s.Value), redactSetting(s.Name, s.Written)
	}
	return wire.NodeSettings{
		Node: s.Self, Version: report.Config, Refused: report.Refused, Overrides: report.Overrides, Settings: settings,
	}, nil
}
