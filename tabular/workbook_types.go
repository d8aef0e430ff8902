package tabular

import (
	"math"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/xuri/excelize/v2"
)

// dateMark is what markDates has a date shown as.
const dateMark = "date"

// markDates has each number with the format of a date or a time shown as dateMark, and takes all
// other formats away. Excelize tells the format of a cell only once the whole sheet is in memory.
func markDates(book *excelize.File) error {
	mark, err := book.NewStyle(&excelize.Style{CustomNumFmt: new(`"` + dateMark + `"`)})
	if err != nil {
		return err
	}
	styles := book.Styles.CellXfs.Xf
	marked, codes := styles[mark].NumFmtID, map[int]string{}
	for _, f := range book.Styles.NumFmts.NumFmt {
		codes[f.NumFmtID] = f.FormatCode
	}
	literal := regexp.MustCompile(`"[^"]*"|[\\_*].|\[[^]]*]`)
	for i, style := range styles {
		styles[i].NumFmtID = nil
		if id := style.NumFmtID; id != nil && isDateFormat(*id, strings.ToLower(codes[*id]), literal) {
			styles[i].NumFmtID = marked
		}
	}
	return nil
}

// isDateFormat goes by the code of a format, or by the number of one that is built in (ECMA-376,
// part 1, 18.8.30). Hours in brackets are a span of time.
func isDateFormat(id int, code string, literal *regexp.Regexp) bool {
	if code == "" {
		return id >= 14 && id <= 22 || id >= 27 && id <= 36 || id == 45 || id == 47 || id >= 50 && id <= 58
	}
	span := strings.Contains(code, "[h") || strings.Contains(code, "[m]") || strings.Contains(code, "[mm]") || strings.Contains(code, "[s")
	return !span && code != "standard" && strings.ContainsAny(literal.ReplaceAllString(code, ""), "ymdhs")
}

// typed returns the text of a cell that is stored as a number and is none, or "".
func typed(stored, shown string, from1904 bool) string {
	const pastLastDay = 2_958_466
	if shown == "TRUE" || shown == "FALSE" {
		return shown
	}
	days, err := strconv.ParseFloat(stored, 64)
	if shown != dateMark || err != nil || !(days >= 0 && days < pastLastDay) {
		return ""
	}
	epoch := time.Date(1899, 12, 30, 0, 0, 0, 0, time.UTC)
	if from1904 {
		epoch = time.Date(1904, 1, 1, 0, 0, 0, 0, time.UTC)
	}
	whole, part := math.Modf(days)
	seconds := part * 24 * 60 * 60
	if near := math.Round(seconds); math.Abs(near-seconds) < 0.1 { // digits were cut off
		seconds = near
	}
	at := epoch.AddDate(0, 0, int(whole)).Add(time.Duration(math.Round(seconds*1000)) * time.Millisecond)
	switch {
	case whole == 0:
		return at.Format("15:04:05.999")
	case seconds == 0:
		return at.Format(time.DateOnly)
	}
	return at.Format("2006-01-02 15:04:05.999")
}
