// Package csvimport loads assignments and events from files into xpd. It reads CSV and similar formats, JSON and
// spreadsheets, optionally compressed.
//
// Files are streamed in batches, so memory use does not depend on the file's size. Invalid lines are written to a
// rejects file, and the import continues. After each acknowledged batch, a checkpoint is saved in a small file next to
// the input, so that an interrupted import can resume. The checkpoint only saves time: every row is idempotent, so
// starting over is safe too.
//
// Some cells are ambiguous on their own. For example, 20 means euros in a column that also has 19.99, and cents in a
// column that also has 1999. The importer therefore scans such columns before it sends anything, through to the end if
// the input is a file. It returns an error if a column remains ambiguous.
//
// An event's ID must be the same every time its line is read. The ID is a version 5 UUID, derived from the source's ID
// column if there is one, and otherwise from the event's content: unit, type, time and amounts. Identical lines then
// count as one event. The ID depends on neither the file's name nor the line's position, so an export that overlaps an
// earlier export adds only the new lines. The drawback is that without an ID column, a line with a corrected value
// becomes a second event. Purchases with an order ID are the exception: the latest import determines an order's total
// and buyer.
package csvimport
