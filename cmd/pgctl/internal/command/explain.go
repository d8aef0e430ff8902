package command

import (
	"context"
	"errors"
	"fmt"
	"net/http"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/failover"
)

// ExplainOldNode replaces the response of a node that does not have the requested route or field.
func ExplainOldNode(err error) error {
	switch p, responded := errors.AsType[*client.Problem](err); {
	case responded && p.Status == http.StatusNotFound:
		return errors.New("a node runs an xpd that is too old for this command: upgrade all nodes first")
	case responded && p.Type == client.ProblemUnknownField:
		return fmt.Errorf("a node runs an xpd that is too old for the field %s: upgrade all nodes first", p.Field)
	}
	return err
}

// ExplainChangeError extends the error of a failed change request with whether anything changed and what to do next.
func ExplainChangeError(err error) error {
	p, responded := errors.AsType[*client.Problem](err)
	switch {
	case responded && p.Type == "/problems/refused":
		return fmt.Errorf("refused: %s\nNothing was changed. Run pgctl status to see the state of the cluster", p.Detail)
	case errors.Is(err, failover.ErrUncertain):
		return fmt.Errorf("%w\nCheck pgctl status and pgctl history before you try again", err)
	case errors.Is(err, context.DeadlineExceeded) && responded && p.Type == "/problems/no-leader":
		return fmt.Errorf("timed out: no Raft leader is reachable, and every change needs a leader\n" +
			"Nothing was changed. Run pgctl why to see which nodes are missing")
	case errors.Is(err, context.DeadlineExceeded):
		return fmt.Errorf("%w\nNothing was changed. Run pgctl why to see which nodes are missing", err)
	}
	return fmt.Errorf("%w\nNothing was changed", err)
}

// ExplainRefusal returns the error for a change that the cluster would refuse.
func ExplainRefusal(reason string) error {
	return ExplainChangeError(&client.Problem{Type: "/problems/refused", Detail: reason})
}
