// Command oapi calls xpd through the client that oapi-codegen generates. Its arguments are a node's URL and a user ID.
package main

import (
	"context"
	"fmt"
	"log"
	"net/http"
	"os"

	"github.com/google/uuid"

	"shop/oapi/xpd"
)

func must[T any](v T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return v
}

func client(token string) *xpd.ClientWithResponses {
	return must(xpd.NewClientWithResponses(os.Args[1], xpd.WithRequestEditorFn(func(_ context.Context, r *http.Request) error {
		r.Header.Set("Authorization", "Bearer "+token)
		return nil
	})))
}

func main() {
	ctx, c, unit := context.Background(), client(os.Getenv("XPD_TOKEN")), xpd.Unit{Type: "user", Id: os.Args[2]}
	question := xpd.TreatmentsRequest{Unit: unit, Experiments: &[]string{"checkout_button"}}
	var device xpd.Value
	must(device, device.FromValue0("mobile"))

	asked := must(c.GetTreatmentsWithResponse(ctx, nil, question)).JSON200
	exposed := must(c.ConfirmExposuresWithResponse(ctx, nil, xpd.ExposuresRequest{Unit: unit, Experiments: *question.Experiments})).JSON200
	recorded := must(c.RecordEventsWithResponse(ctx, nil, xpd.EventsRequest{Events: []xpd.Event{{
		Id: uuid.New(), Unit: unit, Type: "purchase", ItemsTotal: new(int64(5_000_000_000)), Currency: new("IDR"),
		Properties: &map[string]xpd.Value{"device": device},
	}}})).JSON200
	refused := must(client("wrong").GetTreatmentsWithResponse(ctx, nil, question)).ApplicationproblemJSONDefault
	fmt.Println(must((*asked.Values)["button"].AsValue0()), exposed.Exposures[0].Result, recorded.Results[0].Result, refused.Type)
}
