package console

// uploadRoutes returns the routes for uploads of data and definitions. The store files keeps the data files.
func uploadRoutes(files *Store) map[string]Handler {
	return map[string]Handler{
		"GET upload":              WithStore(files, serveUpload),
		"POST upload":             WithUpload(WithStore(files, serveUpload)),
		"GET upload/rejects":      WithStore(files, serveRejects),
		"GET upload/definitions":  uploadDefinitions,
		"POST upload/definitions": WithUpload(uploadDefinitions),
	}
}
