package httpapi

import (
	"net/http"

	"github.com/xpd-platform/xpd/failover"
)

// nodeView serves this node's view of its peers and its findings, from memory.
func (s *server) nodeView(*http.Request) (failover.NodeView, error) {
	st, _ := s.State()
	st.Members = s.members(st)
	v := s.View()
	return failover.Look(s.Self, st, v, s.Policy, s.group(v), s.Lost()), nil
}
