package httpapi

import (
	"bytes"
	"cmp"
	"fmt"
	"io"
	"net/http"
	"net/http/httptrace"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/xpd-platform/xpd/failover"
	"github.com/xpd-platform/xpd/internal/access"
	"github.com/xpd-platform/xpd/internal/certs"
	"github.com/xpd-platform/xpd/internal/problem"
	"github.com/xpd-platform/xpd/internal/route"
	"github.com/xpd-platform/xpd/pgcluster"
)

const maxReason = 200 // The maximum length of a request's reason, in bytes.

// Headers of a change request. Their values are not verified. Package access decides how far a forwarded request is
// trusted.
const (
	// forwardedHeader lists the nodes that have forwarded a request.
	forwardedHeader = "X-Xpd-Forwarded-By"
	// operatorHeader names the operator, for the history.
	operatorHeader = "X-Xpd-Operator"
)

var operatorName = regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9@._-]{0,63}$`)

// changeRequest is a decoded request to change the cluster, together with its requester.
type changeRequest[T any] struct {
	*http.Request

	in        T              // The decoded request body.
	requester failover.Asker // The token name, operator name and address of the client.
}

// historyReason returns reason, or a default, followed by the requester's name.
func (a changeRequest[T]) historyReason(reason string) string {
	if reason == "" {
		reason = "requested"
	}
	if a.requester.String() == "" {
		return reason
	}
	return fmt.Sprintf("%s (by %v)", reason, a.requester)
}

// replaceReason returns a function for withEventReason that replaces an event's reason with the requester's reason.
func (a changeRequest[T]) replaceReason(reason string) func(string) string {
	return func(string) string { return a.historyReason(reason) }
}

// changeRoute completes row, an entry of the route table, as a route that changes the cluster state. The leader calls do, and
// other nodes forward the request.
func changeRoute[In, Out any](s *server, do func(changeRequest[In]) (Out, error), row route.Route) route.Route {
	row.Handler = route.Raw[In, Out](changeHandler(s, cmp.Or(row.Status, http.StatusOK), do))
	row.Description = strings.TrimSpace("Any node forwards this request to the leader. " + row.Description)
	row.Params = append(row.Params, route.Header[string](operatorHeader, "The operator's name, for the audit log.").Constrain("maxLength=64"))
	return row
}

// changeHandler returns a handler that forwards a change to the leader. If this node leads or cannot forward, the
// handler calls do and responds with status and the result. An empty request body stands for the zero value of In.
func changeHandler[In, Out any](s *server, status int, do func(changeRequest[In]) (Out, error)) handler {
	return func(w http.ResponseWriter, r *http.Request) error {
		requester, err := requesterOf(r)
		if err != nil {
			return err
		}
		a := changeRequest[In]{Request: r, requester: requester}
		var raw bytes.Buffer
		if r.ContentLength != 0 {
			r.Body = struct {
				io.Reader
				io.Closer
			}{io.TeeReader(r.Body, &raw), r.Body}
			if err := problem.Decode(w, r, maxBody, &a.in); err != nil {
				return err
			}
		}
		leader := s.Leader()
		if leader != s.Self && leader != "" && s.mayForward(r) {
			return s.forward(w, r, leader, raw.Bytes())
		}
		body, err := do(a)
		if err != nil {
			return err
		}
		return writeRedacted(w, status, body)
	}
}

// requesterOf identifies the requester from the token and the operator header.
func requesterOf(r *http.Request) (failover.Asker, error) {
	a := failover.Asker{Operator: r.Header.Get(operatorHeader)}
	if a.Operator != "" && !operatorName.MatchString(a.Operator) {
		return a, invalid(operatorHeader, "must be 1 to 64 letters, digits, dots, dashes, underscores or @, and start with a letter or a digit")
	}
	if p, ok := access.PrincipalOf(r.Context()); ok {
		a.Name = p.Name
		if p.From.IsValid() {
			a.From = p.From.String()
		}
	}
	return a, nil
}

// mayForward reports whether the request has not been forwarded yet. The header check prevents loops even if the nodes
// do not authenticate each other as nodes.
func (s *server) mayForward(r *http.Request) bool {
	return !s.Guard.Forwarded(r) && !slices.Contains(r.Header.Values(forwardedHeader), string(s.Self))
}

// forward sends a change to the leader, which authorizes the client again, and relays the leader's response.
func (s *server) forward(w http.ResponseWriter, r *http.Request, leader pgcluster.NodeID, body []byte) error {
	st, _ := s.State()
	m, known := failover.State{Members: s.members(st)}.Member(leader)
	if !known {
		return fmt.Errorf("cannot forward the request, because this node has no address for the Raft leader %s: %w", leader, failover.ErrNotLeader)
	}
	url := s.scheme + m.HTTPAddr() + r.URL.EscapedPath()
	// Verify the leader's identity, so that no other node at its address receives the tokens.
	ctx := certs.Expect(r.Context(), leader)
	req, err := http.NewRequestWithContext(ctx, r.Method, url, bytes.NewReader(body)) //nolint:gosec // The target is a member, and the path matched a local route.
	if err != nil {
		return fmt.Errorf("cannot forward the request to the Raft leader %s: %w", leader, err)
	}
	for _, name := range []string{"Content-Type", "Content-Encoding", operatorHeader} {
		if v := r.Header.Get(name); v != "" {
			req.Header.Set(name, v)
		}
	}
	s.Guard.Forward(req, r)
	for _, node := range r.Header.Values(forwardedHeader) {
		req.Header.Add(forwardedHeader, node)
	}
	req.Header.Add(forwardedHeader, string(s.Self))
	var connected atomic.Bool // With TLS, a connection also proves that the peer is the leader.
	req = req.WithContext(httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{
		GotConn: func(httptrace.GotConnInfo) { connected.Store(true) },
	}))
	resp, err := s.leaderHTTP.Do(req) //nolint:gosec // The target is a member, as above.
	if err != nil {
		s.Logger.WarnContext(r.Context(), "cannot forward the request to the Raft leader", "leader", leader, "error", err)
		if !connected.Load() {
			return kindNoLeader.problem(fmt.Sprintf("the Raft leader %s is unreachable; nothing was changed", leader))
		}
		return fmt.Errorf("cannot forward the request to the Raft leader %s: %w", leader, failover.ErrUncertain)
	}
	defer resp.Body.Close()
	respBody, err := io.ReadAll(io.LimitReader(resp.Body, maxBody))
	if err != nil {
		return fmt.Errorf("cannot forward the request to the Raft leader %s: read the response: %w: %w", leader, failover.ErrUncertain, err)
	}
	for _, name := range []string{"Content-Type", "Retry-After", "WWW-Authenticate"} {
		if v := resp.Header.Get(name); v != "" {
			w.Header().Set(name, v)
		}
	}
	w.WriteHeader(resp.StatusCode)
	_, _ = w.Write(respBody) // A write error means that the client has disconnected.
	return nil
}

// rule is a state transition, such as the request functions of package failover.
type rule = func(failover.State, failover.View) (failover.State, error)

// withEventReason wraps f so that rewrite replaces the reason of the history event that f records. It adds the
// requester's reason to rules that have no reason parameter.
func withEventReason(rewrite func(string) string, f rule) rule {
	return func(s failover.State, v failover.View) (failover.State, error) {
		next, err := f(s, v)
		before, after := len(s.History), len(next.History)
		// A full history keeps its length, so a new event is also recognized by its time.
		if err == nil && after > 0 && (after != before || !next.History[after-1].At.Equal(s.History[before-1].At)) {
			next.History[after-1].Reason = rewrite(next.History[after-1].Reason) // The new state is not shared yet, so it can be modified.
		}
		return next, err
	}
}

func checkReason(reason string) error {
	if len(reason) > maxReason {
		return invalid("reason", fmt.Sprintf("must be at most %d bytes long, but has %d bytes", maxReason, len(reason)))
	}
	return nil
}
