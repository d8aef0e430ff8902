package httpapi

import (
	"context"
	_ "embed"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"time"

	"github.com/go-chi/chi/v5"

	"github.com/xpd-platform/xpd/failover"
	"github.com/xpd-platform/xpd/internal/access"
	"github.com/xpd-platform/xpd/internal/problem"
)

//go:embed upgrade_openapi.json
var upgradeOpenAPI []byte

// UpgradeOpenAPI describes the routes of UpgradeRoutes.
func UpgradeOpenAPI() json.RawMessage { return upgradeOpenAPI }

// UpgradeSource has what other nodes need of this one during an upgrade of PostgreSQL.
type UpgradeSource interface {
	AnswerPeer(ctx context.Context, what string, in io.Reader, out io.Writer) error
}

type upgradeRoutes struct{ s *server }

// UpgradeRoutes returns a function that adds the routes of upgrades of PostgreSQL to a router.
func UpgradeRoutes(o Options, here UpgradeSource) func(chi.Router) {
	s := newServer(o)
	u := upgradeRoutes{s}
	return func(r chi.Router) {
		r.With(s.Guard.Nodes).Post("/v1/node/upgrade", s.handle(func(w http.ResponseWriter, r *http.Request) error {
			return bothWays(s, w, r, func(in io.Reader, out io.Writer) error {
				return here.AnswerPeer(r.Context(), r.URL.Query().Get("what"), in, out)
			})
		}))
		r = r.With(problem.Limit(maxBody), s.Guard.Require(access.RoleDBA), bounded)
		r.Get("/v1/cluster/upgrade", s.handle(func(w http.ResponseWriter, _ *http.Request) error {
			st, _ := s.State()
			return writeForPeople(w, http.StatusOK, failover.DescribeUpgrade(st, s.View(), s.Policy))
		}))
		r.Post("/v1/cluster/upgrade", s.handle(changes(s, u.begin)))
		r.Delete("/v1/cluster/upgrade", s.handle(changes(s, u.cancel)))
		r.Post("/v1/cluster/upgrade/finish", s.handle(changes(s, u.finish)))
		r.Post("/v1/cluster/upgrade/undo", s.handle(changes(s, u.undo)))
	}
}

// change answers with how the upgrade stands afterwards.
func (u upgradeRoutes) change(ctx context.Context, e failover.AuditEntry, f rule) (int, any, error) {
	if err := checkReason(e.Reason); err != nil {
		return 0, nil, err
	}
	st, err := u.s.decide(ctx, e, f)
	return http.StatusAccepted, failover.DescribeUpgrade(st, u.s.View(), u.s.Policy), err
}

type undoJSON struct {
	MaxPause int32  `json:"max_pause_seconds"`
	Reason   string `json:"reason"`
}

func (j undoJSON) maxPause() time.Duration { return time.Duration(j.MaxPause) * time.Second }

type upgradeJSON struct {
	undoJSON

	To int `json:"to"`
}

func (u upgradeRoutes) begin(a asked[upgradeJSON]) (int, any, error) {
	return u.change(a.Context(), a.entry(fmt.Sprint("upgrade to PostgreSQL ", a.in.To), a.in.Reason), func(st failover.State, v failover.View) (failover.State, error) {
		return failover.BeginUpgrade(st, v, u.s.Policy, a.in.To, a.in.maxPause(), a.why(a.in.Reason))
	})
}

func (u upgradeRoutes) cancel(a asked[reasonJSON]) (int, any, error) {
	return u.change(a.Context(), a.entry("cancel the upgrade or its undoing", a.in.Reason), func(st failover.State, v failover.View) (failover.State, error) {
		return failover.CancelUpgrade(st, v, u.s.Policy, a.why(a.in.Reason))
	})
}

func (u upgradeRoutes) finish(a asked[reasonJSON]) (int, any, error) {
	return u.change(a.Context(), a.entry("finish the upgrade", a.in.Reason), func(st failover.State, v failover.View) (failover.State, error) {
		return failover.FinishUpgrade(st, v, u.s.Policy, a.why(a.in.Reason))
	})
}

func (u upgradeRoutes) undo(a asked[undoJSON]) (int, any, error) {
	return u.change(a.Context(), a.entry("undo the upgrade", a.in.Reason), func(st failover.State, v failover.View) (failover.State, error) {
		return failover.UndoUpgrade(st, v, u.s.Policy, a.in.maxPause(), a.why(a.in.Reason))
	})
}
