package httpapi

import (
	"net/http"

	"github.com/xpd-platform/xpd/failover"
)

// nodeView answers from memory what this node sees, and what it finds wrong.
func (s *server) nodeView(w http.ResponseWriter, _ *http.Request) error {
	st, _ := s.State()
	st.Members = s.members(st)
	v := s.View()
	return writeForPeople(w, http.StatusOK, failover.Look(s.Self, st, v, s.Policy, s.group(v), s.Lost()))
}
