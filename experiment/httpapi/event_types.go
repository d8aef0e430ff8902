package httpapi

import (
	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/route"
)

func (s *server) listEventTypes(r *route.Request) (experiment.EventTypes, error) {
	if s.EventTypes == nil {
		return experiment.EventTypes{}, kindNoRoute.problem("this server does not support listing event types")
	}
	return s.EventTypes(r.Context())
}

func (s *server) listReceivedNames(r *route.Request) (experiment.ReceivedNames, error) {
	if s.ReceivedNames == nil {
		return experiment.ReceivedNames{}, kindNoRoute.problem("this server does not record the names that it receives")
	}
	return s.ReceivedNames(r.Context())
}
