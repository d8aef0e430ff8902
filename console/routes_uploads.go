package console

// uploadRoutes returns the routes for uploads of data and definitions. The store files keeps the data files.
func uploadRoutes(files *uploadStore) map[string]handler {
	return map[string]handler{
		"GET upload":              withStore(files, serveUpload),
		"POST upload":             withUpload(withStore(files, serveUpload)),
		"GET upload/rejects":      withStore(files, serveRejects),
		"GET upload/definitions":  uploadDefinitions,
		"POST upload/definitions": withUpload(uploadDefinitions),
	}
}
