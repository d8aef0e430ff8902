package yamlfile_test

import (
	"bytes"
	"encoding/json"
	"testing"

	"github.com/xpd-platform/xpd/internal/testkit"
	"github.com/xpd-platform/xpd/internal/yamlfile"
)

func TestToJSON_acceptsTheAmbiguousValuesOfAnExport(t *testing.T) {
	t.Parallel()
	const texts = `["01234","089","0x1F","1_000","1e3","2.10","1:30","+49","#fff",2.10,`
	exported, err := yamlfile.ToNode(json.RawMessage(texts + `1e3]`))
	testkit.NoError(t, err)
	var file bytes.Buffer
	testkit.NoError(t, yamlfile.Write(&file, exported))
	parsed, err := yamlfile.Parse(file.Bytes())
	testkit.NoError(t, err)
	got, err := yamlfile.ToJSON(parsed)
	if want := texts + `1e+3]`; err != nil || string(got) != want {
		t.Errorf("got %s and the error %v, want %s", got, err, want)
	}
}
