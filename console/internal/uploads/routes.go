// Package uploads serves the pages that import a file of events or assignments, and that apply a file of definitions.
package uploads

import (
	"github.com/xpd-platform/xpd/console/internal/uploadstore"
	"github.com/xpd-platform/xpd/console/internal/web"
)

// Routes returns the routes for uploads of data and definitions. Uploaded data is kept in files.
func Routes(files *uploadstore.Store) map[string]web.Handler {
	return map[string]web.Handler{
		"GET upload":              uploadstore.WithStore(files, serveUpload),
		"POST upload":             uploadstore.WithUpload(uploadstore.WithStore(files, serveUpload)),
		"GET upload/rejects":      uploadstore.WithStore(files, serveRejects),
		"GET definitions.yaml":    downloadDefinitions,
		"GET upload/definitions":  uploadDefinitions,
		"POST upload/definitions": uploadstore.WithUpload(uploadDefinitions),
	}
}
