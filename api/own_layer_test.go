package api_test

import (
	"fmt"
	"strings"
	"testing"
)

const (
	createRoute = "POST /v1/experiments"
	allSlots    = `"slots":[{"from":0,"to":10000}]`
)

// defineShort returns an experiment with only a key, two treatments and the fields in more.
func defineShort(key, more string) string {
	return fmt.Sprintf(`{%s "key":%q,"treatments":[{"key":"a"},{"key":"b"}]}`, more, key)
}

func TestOwnLayer_create(t *testing.T) {
	t.Parallel()
	o := newTeamNode(t)
	o.want(200, "ann", createRoute+"?dry_run=1", defineShort("e", ""), `"layer":"e"`, allSlots)
	o.want(403, "olga", createRoute, defineShort("e", `"owner":"Team B",`))
	o.want(422, "ann", createRoute, defineShort("e", `"requires":[{"experiment":"missing"}],`))
	o.want(422, "ann", createRoute, defineShort("e", `"domain":"missing",`), `"field":"domain"`)
	o.want(422, "ann", createRoute, defineShort("e", `"layer":"e","unit_type":"user",`), "cannot be combined with layer")
	o.want(404, "ann", "GET /v1/layers/e", "")

	o.want(201, "ann", createRoute, defineShort("e", ""), `"layer":"e"`, allSlots, `{"key":"a","control":true,"weight":1},{"key":"b","weight":1}`)
	o.want(200, "ann", "GET /v1/layers/e", "", `"unit_type":"user"`)
	o.want(200, "ann", createRoute, defineShort("e", ""), `"version":1`)
	o.want(409, "ann", createRoute, defineShort("e", `"unit_type":"device",`))
	o.want(404, "ann", "GET /v1/layers/e_2", "")

	o.want(201, "ann", createRoute, defineShort("named", `"layer":"e",`), `"slots":[]`)
	o.want(201, "ann", createRoute, defineShort("closed", `"slots":[],`), `"slots":[]`)
	o.want(201, "ann", createRoute, `{"key":"last","treatments":[{"key":"new"},{"key":"control"}]}`, `{"key":"control","control":true`)
}

func TestOwnLayer_keyOfTheLayer(t *testing.T) {
	t.Parallel()
	o := newTeamNode(t)
	long := strings.Repeat("k", 64)
	for _, key := range []string{"unused", "used", "device", long} {
		o.want(201, "ann", "POST /v1/layers", fmt.Sprintf(`{"key":%q,"unit_type":"user"}`, key))
	}
	o.want(201, "ann", createRoute, defineShort("other", `"layer":"used",`))
	o.want(201, "ann", createRoute, defineShort("unused", ""), `"layer":"unused"`)
	o.want(201, "ann", createRoute, defineShort("used", ""), `"layer":"used_2"`)
	o.want(201, "ann", createRoute, defineShort("device", `"unit_type":"device",`), `"layer":"device_2"`)
	for _, status := range []int{201, 200} {
		o.want(status, "ann", createRoute, defineShort(long, `"unit_type":"device",`), `"layer":"`+long[:60]+`_2"`)
	}
	o.want(204, "ann", "DELETE /v1/experiments/used", "")
	o.want(201, "ann", createRoute, defineShort("used", ""), `"layer":"used_2"`)
}

func TestOwnLayer_flagsDomainsAndApprovals(t *testing.T) {
	t.Parallel()
	o := newTeamNode(t)
	const onFlag = `{"key":%q,"treatments":[{"key":"a","values":{%[2]q:false}},{"key":"b","values":{%[2]q:true}}]}`
	o.want(200, "ann", "PUT /v1/flags/f", `{"default":false,"unit_type":"company"}`)
	o.want(422, "ann", createRoute, fmt.Sprintf(onFlag, "f", "f"), "is the key of a flag")
	o.want(404, "ann", "GET /v1/layers/f", "")
	o.want(201, "ann", createRoute, fmt.Sprintf(onFlag, "e", "f"))
	o.want(200, "ann", "GET /v1/layers/e", "", `"unit_type":"company"`)

	o.want(201, "ann", createRoute, fmt.Sprintf(onFlag, "first", "banner"))
	o.want(200, "ann", "POST /v1/experiments/first/start", "")
	o.want(200, "ann", createRoute+"?dry_run=1", fmt.Sprintf(onFlag, "second", "banner"), `"warnings"`, "first")

	o.want(200, "ann", "PUT /v1/domains/everyone", `{"holdout":5000}`)
	o.want(200, "ann", "PUT /v1/domains/guarded", `{"slots":[{"from":0,"to":5000}],"second_person":true}`)
	o.want(201, "ann", createRoute, defineShort("inner", `"domain":"guarded",`))
	o.want(409, "ann", "POST /v1/experiments/inner/start", "", "second-person")
	o.want(422, "ann", applyRoute, `{"experiments":[`+defineShort("inner", "")+`]}`, "domain: cannot be changed")
	o.want(200, "ann", applyRoute, `{"experiments":[`+defineShort("filed", `"domain":"guarded","state":"running",`)+`]}`, `"deferred"`)
	var requests []string
	for i := range 40 {
		requests = append(requests, fmt.Sprintf(`{"unit":{"type":"user","id":"u%d"},"experiments":["first"]}`, i))
	}
	o.want(200, "web", "POST /v1/treatments/batch", `{"requests":[`+strings.Join(requests, ",")+`]}`, `"holdout"`, `"assigned"`)
}

func TestOwnLayer_apply(t *testing.T) {
	t.Parallel()
	o := newTeamNode(t)
	set := func(options, more string) string {
		return `{` + options + `"experiments":[` + defineShort("e", `"state":"running",`+more) + `]}`
	}
	o.want(200, "ann", previewRoute, set("", ""), "create layer e", "create experiment e", "start experiment e")
	o.want(422, "ann", applyRoute, set("", `"requires":[{"experiment":"missing"}],`), "nothing was changed")
	o.want(404, "ann", "GET /v1/layers/e", "")
	o.want(200, "ann", applyRoute, set("", ""), "create layer e")
	o.want(200, "ann", applyRoute, set("", ""), `"steps":[]`)

	// Omitted slots merge like any other value of the file.
	o.want(200, "bob", "PATCH /v1/experiments/e", `{"slots":[{"from":0,"to":1000}]}`)
	o.want(200, "ann", applyRoute, set(`"merge":true,`, ""), `"steps":[]`, `"kept"`)
	o.want(200, "ann", applyRoute, set(`"merge":true,`, `"name":"E",`), "change experiment e")
	o.want(200, "ann", "GET /v1/experiments/e", "", `"to":1000}`, `"name":"E"`)
	o.want(200, "ann", previewRoute, set("", `"name":"E",`), "replaces: slots")

	// The layer avoids the layers that the set uses, and takes the unit type of a flag in the set.
	const shared = `{"layers":[{"key":"x","unit_type":"user"}],"flags":[{"key":"f","default":false,"unit_type":"company"}],"experiments":[%s,%s,%s,
		{"key":"z","treatments":[{"key":"a"},{"key":"b","values":{"f":true}}]}]}`
	request := fmt.Sprintf(shared, defineShort("x", ""), defineShort("x_2", ""), defineShort("y", `"layer":"x",`))
	o.want(200, "ann", applyRoute, request, `"create layer x_2"`, `"create layer x_2_2"`)
	o.want(200, "ann", applyRoute, request, `"steps":[]`)
	o.want(200, "ann", "GET /v1/layers/z", "", `"unit_type":"company"`)
	o.want(422, "ann", applyRoute, `{"experiments":[`+defineShort("y", "")+`]}`, "was created in the layer x")

	o.want(204, "bob", "DELETE /v1/experiments/y", "")
	o.want(200, "ann", applyRoute, `{"prefer":"cluster","experiments":[`+defineShort("y", "")+`]}`, `"steps":[]`)
}
