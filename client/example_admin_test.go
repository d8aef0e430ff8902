package client_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/failover"
	"github.com/xpd-platform/xpd/report/content"
)

// Assignments that another system made, for an experiment that was started here. Package
// csvimport does the same for whole files. It takes the role ingest.
func ExampleClient_ImportAssignments() {
	result, err := connect().ImportAssignments(context.Background(), client.AssignmentImport{
		Experiment: "button", UnitType: "user", Exposed: true,
		Rows: []client.ImportedAssignment{
			{Unit: "ann", Treatment: "green", AssignedAt: time.Date(2026, 3, 1, 9, 30, 0, 0, time.UTC)},
			{Unit: "bob", Treatment: "blue"}, // when the run started
		},
	})
	if err != nil {
		fmt.Println(err) // sending the batch again is safe
		return
	}
	fmt.Println(result.Inserted, "new,", result.Present, "there already")
	for _, r := range result.Rejected {
		fmt.Println("row", r.Row, r.Reason)
	}
}

// What all experiments of a quarter brought together, against the units that the domain held
// out of them. It takes the role experimenter.
func ExampleReports_Holdout() {
	report, err := connect().Reports().Holdout(context.Background(), content.HoldoutQuery{
		Domain: "checkout", From: "2026-01-01", To: "2026-04-01", TimeZone: "Europe/Berlin",
	})
	if err != nil {
		fmt.Println(err)
		return
	}
	fmt.Println(report.Answer)
}

// What pgctl status shows. It takes the role dba.
func ExampleClient_Cluster() {
	cluster, err := connect().Cluster(context.Background())
	if err != nil {
		fmt.Println(err)
		return
	}
	for _, node := range cluster.Nodes {
		fmt.Println(node.ID, node.Role, node.State)
	}
	for _, finding := range cluster.Findings {
		fmt.Println(finding.Code, finding.Problem, finding.Do)
	}
}

// Unlike other calls, a change of the cluster is not safe to repeat.
func ExampleClient_Switchover() {
	operation, err := connect().Switchover(context.Background(), "n2", "kernel update on n1")
	switch {
	case errors.Is(err, failover.ErrUncertain):
		fmt.Println("it may have begun: look at the cluster before trying again")
	case err != nil:
		fmt.Println("nothing was done:", err)
	default:
		fmt.Println("begun as operation", operation.ID)
	}
}

// connect returns a client of a real cluster, so the examples that use it are only compiled.
func connect() *client.Client {
	c, err := client.NewWith([]string{os.Getenv("XPD_SERVER")}, client.Options{Token: os.Getenv("XPD_TOKEN")})
	if err != nil {
		panic(err)
	}
	return c
}
