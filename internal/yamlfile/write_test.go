package yamlfile_test

import (
	"bytes"
	"encoding/json"
	"testing"

	"github.com/xpd-platform/xpd/internal/yamlfile"
)

func TestWrite_keepsEveryString(t *testing.T) {
	t.Parallel()
	parts := []string{"", "a", " ", "\t", "\n", "\r", "!", "#", "<<", "1", "\x7f", "\u0085", "\u009f", "\u00a0", "\u2028", "\ufeff", "\uffff", "😀"}
	for _, a := range parts {
		for _, b := range parts {
			for _, c := range parts {
				s := a + b + c
				value := []map[string]any{{s: s, "z": []string{s}}}
				want, _ := json.Marshal(value)
				if got, err := writeAndRead(value); err != nil || !bytes.Equal(got, want) {
					t.Errorf("%q: read %s, %v", s, got, err)
				}
			}
		}
	}
}

func writeAndRead(value any) ([]byte, error) {
	node, err := yamlfile.ToNode(value)
	if err != nil {
		return nil, err
	}
	var text bytes.Buffer
	if err := yamlfile.Write(&text, node); err != nil {
		return nil, err
	}
	docs, err := yamlfile.ParseAll(text.Bytes())
	if err == nil {
		err = yamlfile.RejectTags(text.Bytes(), docs)
	}
	if err != nil {
		return nil, err
	}
	return yamlfile.ToJSON(docs[0].Content[0])
}
