package httpapi

import (
	"net/http"

	"github.com/xpd-platform/xpd/failover"
)

// nodeView serves, from memory, this node's findings and which peers it can reach. failover.Look builds that response.
func (s *server) nodeView(*http.Request) (failover.NodeView, error) {
	st, _ := s.State()
	st.Members = s.members(st)
	v := s.View()
	return failover.Look(s.Self, st, v, s.Policy, s.group(v), s.Lost()), nil
}
