package session

import "encoding/json"

// OpenAPI describes the route at Path.
//
// Deprecated: Use Table.
func OpenAPI() json.RawMessage { return openAPI }
