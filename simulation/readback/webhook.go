package readback

import (
	"encoding/json"
	"io"
	"net/http"
	"slices"
	"strings"
	"sync"

	standard "github.com/standard-webhooks/standard-webhooks/libraries/go"

	"github.com/xpd-platform/xpd/pipeline"
)

// Webhook is an HTTP handler that stores the records that it receives. The zero value is ready to use, and one Webhook
// can be reused for successive servers.
type Webhook struct {
	Secret string // if set, requests without a valid signature are rejected

	mu       sync.Mutex
	records  []pipeline.Record
	progress checkpoint // the highest export offset (Place) received, and whether the backfill is complete (Whole)
}

// Content returns the data that h has received so far.
func (h *Webhook) Content() Content {
	h.mu.Lock()
	defer h.mu.Unlock()
	return Content{slices.Clip(h.records), h.progress.Place, h.progress.Whole}
}

func (h *Webhook) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	body, err := io.ReadAll(r.Body)
	if err == nil && h.verify(body, r.Header) != nil {
		http.Error(w, "the signature is invalid", http.StatusUnauthorized)
		return
	}
	if err == nil {
		err = h.addBatch(body)
	}
	if err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
	}
}

func (h *Webhook) verify(body []byte, header http.Header) error {
	if h.Secret == "" {
		return nil
	}
	verifier, err := standard.NewWebhookRaw([]byte(h.Secret))
	if strings.HasPrefix(h.Secret, "whsec_") {
		verifier, err = standard.NewWebhook(h.Secret)
	}
	if err != nil {
		return err
	}
	return verifier.Verify(body, header)
}

func (h *Webhook) addBatch(body []byte) error {
	var sent struct {
		Records []json.RawMessage `json:"records"`
		Place   checkpoint        `json:"place"`
	}
	if err := json.Unmarshal(body, &sent); err != nil {
		return err
	}
	var records []pipeline.Record
	tables := pipeline.Tables()
	for _, text := range sent.Records {
		r, err := decode(tables, text)
		if err != nil {
			return err
		}
		records = append(records, r)
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	h.records = append(h.records, records...)
	if sent.Place.compare(h.progress) > 0 {
		h.progress = sent.Place
	}
	return nil
}
