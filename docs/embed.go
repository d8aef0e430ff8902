// Package docs holds the source of the manual, which xpd serves as a website. The package's tests check the manual against the code.
//
// The package's names are for xpd's own use and may change. See docs/reference/compatibility.md.
package docs

import "embed"

// Files has the Markdown pages and their images.
//
//go:embed *.md */*.md internals/*/*.md images
var Files embed.FS
