package csvimport

import (
	"slices"
	"sync"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/internal/words"
)

// maxServiceRemarks limits the service's warnings that one import keeps. Every part (one request of a bulk import) can add some.
const maxServiceRemarks = 8

// serviceNotes collects what the service reports about the parts of an import, which are sent concurrently.
type serviceNotes struct {
	mu               sync.Mutex
	corrected, moved int // the number of orders whose total was corrected, and whose buyer was corrected
	remarks          []string
}

func (n *serviceNotes) addResult(r client.ImportResult) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.corrected, n.moved = n.corrected+r.Corrected, n.moved+r.Moved
	for _, text := range r.Remarks {
		if len(n.remarks) < maxServiceRemarks && !slices.Contains(n.remarks, text) {
			n.remarks = append(n.remarks, text)
		}
	}
}

// listRemarks returns the notes for the user: the numbers of corrected orders, and then the service's own warnings.
func (n *serviceNotes) listRemarks() []string {
	n.mu.Lock()
	defer n.mu.Unlock()
	var notes []string
	if n.corrected > 0 {
		notes = append(notes, "corrected the total of "+words.CountNoun(n.corrected, "order"))
	}
	if n.moved > 0 {
		notes = append(notes, "corrected the buyer of "+words.CountNoun(n.moved, "order"))
	}
	return append(notes, n.remarks...)
}

// report passes the notes to Options.Remark.
func (n *serviceNotes) report(o Options) {
	if o.Remark == nil {
		return
	}
	for _, text := range n.listRemarks() {
		o.Remark(text)
	}
}
