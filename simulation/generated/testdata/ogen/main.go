// Command ogen calls xpd through the client that ogen generates. Its arguments are a node's URL and a user ID.
package main

import (
	"context"
	"fmt"
	"log"
	"os"

	"github.com/google/uuid"

	"shop/ogen/xpd"
)

type token string

func (t token) Token(context.Context, xpd.OperationName) (xpd.Token, error) {
	return xpd.Token{Token: string(t)}, nil
}

func (token) Node(context.Context, xpd.OperationName) (xpd.Node, error) { return xpd.Node{}, nil }

// as returns a response as the expected type.
func as[T any](answer any, err error) T {
	got, ok := answer.(T)
	if err != nil || !ok {
		log.Fatalf("%+v, %v: want a %T", answer, err, got)
	}
	return got
}

func main() {
	ctx, unit := context.Background(), xpd.Unit{Type: "user", ID: os.Args[2]}
	c := as[*xpd.Client](xpd.NewClient(os.Args[1], token(os.Getenv("XPD_TOKEN"))))
	question := &xpd.TreatmentsRequest{Unit: unit, Experiments: []string{"checkout_button"}}

	asked := as[*xpd.TreatmentsResponse](c.GetTreatments(ctx, question, xpd.GetTreatmentsParams{}))
	exposed := as[*xpd.ExposuresResponse](c.ConfirmExposures(ctx, &xpd.ExposuresRequest{Unit: unit, Experiments: question.Experiments}, xpd.ConfirmExposuresParams{}))
	recorded := as[*xpd.EventsResponse](c.RecordEvents(ctx, &xpd.EventsRequest{Events: []xpd.Event{{
		ID: uuid.New(), Unit: unit, Type: "purchase", ItemsTotal: xpd.NewOptInt64(5_000_000_000), Currency: xpd.NewOptString("IDR"),
		Properties: xpd.NewOptEventProperties(xpd.EventProperties{"device": xpd.NewStringValue("mobile")}),
	}}}, xpd.RecordEventsParams{}))

	// This client rejects every response that differs from the OpenAPI document.
	as[*xpd.History](c.GetUnit(ctx, xpd.GetUnitParams{Type: unit.Type, ID: unit.ID}))
	as[*xpd.Experiments](c.ListExperiments(ctx, xpd.ListExperimentsParams{}))
	as[*xpd.Report](c.GetReport(ctx, xpd.GetReportParams{Key: "checkout_button"}))
	as[*xpd.FlagEvaluation](c.EvaluateFlag(ctx, &xpd.FlagRequest{Context: xpd.FlagRequestContext{TargetingKey: unit.ID}}, xpd.EvaluateFlagParams{Key: "button"}))

	stranger := as[*xpd.Client](xpd.NewClient(os.Args[1], token("wrong")))
	refused := as[*xpd.RefusalStatusCodeWithHeaders](stranger.GetTreatments(ctx, question, xpd.GetTreatmentsParams{}))
	fmt.Println(asked.Values.Value["button"].String, exposed.Exposures[0].Result, recorded.Results[0].Result, refused.Response.Type)
}
