package docs

import (
	"maps"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// redirects maps each path that a release prints or installs to the page that has the subject today.
// Released programs cannot be changed, so never remove an entry.
var redirects = map[string]string{
	"docs/api.md":         "reference/http-api.md",
	"docs/experiments.md": "sdks/migrating.md",
	"docs/install.md":     "operations/install.md",
	"docs/local.md":       "internals/local-evaluation-protocol.md",
	"docs/metrics.md":     "reference/prometheus-metrics.md",
	"docs/notify.md":      "operations/notifications.md",
	"docs/operations.md":  "operations/troubleshooting.md",
	"docs/pages.md":       "sdks/browser.md",
	"docs/reference.md":   "reference/doctor-codes.md",
	"docs/security.md":    "operations/security.md",
	"docs/upgrade.md":     "operations/major-upgrade.md",
}

// releasedRunbooks are the anchors of docs/operations.md that the alert rules of release 0.3 link to.
var releasedRunbooks = strings.Fields(`
	xpdclusterdown xpdnodedown xpdcriticalfinding xpdfinding xpdnobodyleads xpdnotoneprimary xpdepochsdiffer xpdfailedover
	xpdfailsoveroften xpdpostgresdown xpdprimaryrefuseswrites xpdarchivewaits xpddiskfillsup xpddiskfullsoon xpdweakcommits
	xpdsettings xpdstandbybehind xpdstandbysslow xpdlockqueue xpdconnectionsrunout xpdidletransaction xpdwraparound
	xpdfiguresmissing xpdcallerswait xpdoverloaded xpdrequestsfail xpdolddefinitions xpdsplitbroken xpdrulefails
	xpdwrongtokens xpdtokenfile xpdtokenexpires xpdcertificateends xpdlatencyburnsfast xpdlatencyburns`)

var (
	link       = regexp.MustCompile(`\]\(([^)\s]+)\)`)
	heading    = regexp.MustCompile(`(?m)^#+ (.+)$`)
	htmlAnchor = regexp.MustCompile(`<a id="([^"]+)">`)
	nonWord    = regexp.MustCompile(`[^\p{L}\p{N} _-]`)
	codeBlock  = regexp.MustCompile("(?ms)^ *```.*?^ *```$")

	// pageReference matches a page's path in the repository or in the Debian package, with an optional anchor.
	pageReference = regexp.MustCompile(`(?:\bdocs|/usr/share/doc/xpd)/([\w/-]+\.md)(?:#([\w-]+))?`)
)

// Every relative link in a Markdown file has a target, and every page outside testdata is the target of a link.
func TestPages_links(t *testing.T) {
	t.Parallel()
	all := pages(t)
	linked := map[string]bool{"../README.md": true}
	for file, text := range all {
		for _, destination := range relativeLinks(text) {
			target, fragment := resolveLink(file, destination)
			linked[target] = linked[target] || target != file
			if _, err := os.Stat(target); err != nil || (fragment != "" && !anchors(all[target])[fragment]) {
				t.Errorf("%s: the link to %s is broken", file, destination)
			}
			if isRedirect(target) {
				t.Errorf("%s: %s is only a redirect; link to the page that has the subject", file, destination)
			}
		}
	}
	for file := range all {
		if !linked[file] && !isRedirect(file) && !strings.Contains(file, "/testdata/") {
			t.Errorf("no page links to %s", file)
		}
	}
}

// The index links to every page of the manual. Decision records have their own index.
func TestPages_index(t *testing.T) {
	t.Parallel()
	const index = "../docs/README.md"
	all := pages(t)
	listed := map[string]bool{index: true}
	for _, destination := range relativeLinks(all[index]) {
		target, _ := resolveLink(index, destination)
		listed[target] = true
	}
	for file := range all {
		if strings.HasPrefix(file, "../docs/") && !listed[file] && !isRedirect(file) && !strings.Contains(file, "/decisions/") {
			t.Errorf("%s does not link to %s", index, file)
		}
	}
}

// Links that releases print still lead to their subject. TestPages_links checks that the targets exist.
func TestPages_releasedLinks(t *testing.T) {
	t.Parallel()
	all := pages(t)
	for released, current := range redirects {
		leadsThere := func(destination string) bool { return strings.HasPrefix(destination, current) }
		if !slices.ContainsFunc(relativeLinks(all["../"+released]), leadsThere) {
			t.Errorf("%s must exist and link to %s", released, current)
		}
	}
	for _, name := range releasedRunbooks {
		entry := regexp.MustCompile(`<a id="` + name + `"></a>\[\w+]\(operations/alerts\.md#` + name + `\)`)
		if !entry.MatchString(all["../docs/operations.md"]) {
			t.Errorf("docs/operations.md needs the anchor %s with a link to the alert's runbook", name)
		}
	}
}

// Every page and anchor that the repository names in a message, comment, API description or alert rule exists.
func TestPages_referencesInSource(t *testing.T) {
	t.Parallel()
	all := pages(t)
	sources := readFiles(t, func(file string) bool { return file != "../docs/links_test.go" && path.Ext(file) != ".png" })
	count := 0
	for _, file := range slices.Sorted(maps.Keys(sources)) {
		if !strings.Contains(sources[file], ".md") {
			continue
		}
		for _, match := range pageReference.FindAllStringSubmatch(withoutForeignURLs(sources[file]), -1) {
			count++
			target, fragment := "../docs/"+match[1], match[2]
			if text, exists := all[target]; !exists || (fragment != "" && !anchors(text)[fragment]) {
				t.Errorf("%s: %s does not exist", file, match[0])
			}
			// A page may explain the redirects. The packaged configuration file keeps its released text, because
			// dpkg asks about a changed conffile on every host where an operator has edited it.
			if isRedirect(target) && path.Ext(file) != ".md" && file != "../packaging/xpd.yaml" {
				t.Errorf("%s: %s is only a redirect; name the page that has the subject", file, match[0])
			}
		}
	}
	if count < len(releasedRunbooks) {
		t.Errorf("found only %d references, fewer than the alert rules alone contain", count)
	}
}

var absoluteURL = regexp.MustCompile(`https?://\S+`)

// withoutForeignURLs removes the URLs of other projects, which have docs directories too.
func withoutForeignURLs(text string) string {
	return absoluteURL.ReplaceAllStringFunc(text, func(url string) string {
		if strings.Contains(url, "/xpd-platform/xpd/") {
			return url
		}
		return ""
	})
}

func isRedirect(file string) bool { return redirects[strings.TrimPrefix(file, "../")] != "" }

// relativeLinks returns the destinations of a page's links within the repository.
func relativeLinks(text string) []string {
	var destinations []string
	for _, match := range link.FindAllStringSubmatch(codeBlock.ReplaceAllString(text, ""), -1) {
		if !strings.Contains(match[1], "://") {
			destinations = append(destinations, match[1])
		}
	}
	return destinations
}

// resolveLink returns the file and the anchor that a link on the page file leads to.
func resolveLink(file, destination string) (target, fragment string) {
	relative, fragment, _ := strings.Cut(destination, "#")
	if relative == "" {
		return file, fragment
	}
	return path.Join(path.Dir(file), relative), fragment
}

// anchors returns the anchors of a page: explicit ones, and those that GitHub derives from headings.
func anchors(text string) map[string]bool {
	text = codeBlock.ReplaceAllString(text, "")
	found := map[string]bool{}
	for _, match := range htmlAnchor.FindAllStringSubmatch(text, -1) {
		found[match[1]] = true
	}
	for _, match := range heading.FindAllStringSubmatch(text, -1) {
		found[strings.ReplaceAll(nonWord.ReplaceAllString(strings.ToLower(match[1]), ""), " ", "-")] = true
	}
	return found
}
