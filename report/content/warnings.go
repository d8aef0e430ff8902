package content

import (
	"fmt"
	"strings"

	"github.com/xpd-platform/xpd/internal/words"
)

// OutlierAdvice says what to do about events whose numbers are out of range.
const OutlierAdvice = "xpd outliers lists them, and takes them back with --void"

// Warn says what a reader must know of the events before believing the answer.
func Warn(r Report) []string {
	var unsigned, outOfRange, out []string
	for _, m := range r.Metrics {
		shown, _ := m.ShownCurrencies()
		for _, in := range append([]InCurrency{{Currency: m.Currency, Unsigned: m.Unsigned}}, shown...) {
			if in.Unsigned == nil {
				continue
			}
			text := words.Percent(in.Unsigned.Share) + " of " + m.Metric
			if in.Currency != "" {
				text += " (" + words.Money(in.Unsigned.Amount, in.Currency) + ")"
			}
			unsigned = append(unsigned, text)
		}
		if n := m.LeftOut.OutOfRange; n > 0 {
			outOfRange = append(outOfRange, m.Metric+" leaves out "+words.Counted(n, "event")+" with absurd numbers")
		}
	}
	if unsigned != nil {
		out = append(out, fmt.Sprintf("Unsigned pages, where any visitor can report anything about anybody, sent %s. "+
			"Have the shop sign its unit ids, or set skip_unsigned in the metric.", strings.Join(unsigned, ", ")))
	}
	if outOfRange != nil {
		out = append(out, strings.Join(outOfRange, ", ")+": "+OutlierAdvice+".")
	}
	return out
}
