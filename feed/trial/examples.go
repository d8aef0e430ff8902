package trial

import (
	"embed"
	"strings"
)

//go:embed examples
var examples embed.FS

// Example returns an example definition for a feed with the given name, and its sample CSV. The destination, to, is events,
// assignments, attributes or table.
func Example(name, to string) (text, sample string, err error) {
	var parts [4]string
	for i, file := range []string{"from.yaml", to + ".yaml", "when.yaml", to + ".csv"} {
		part, err := examples.ReadFile("examples/" + file)
		if err != nil {
			return "", "", err
		}
		parts[i] = string(part)
	}
	destination, test, _ := strings.Cut(parts[1], "test:\n")
	return strings.ReplaceAll(parts[0]+destination+parts[2]+test, "FEED", name), parts[3], nil
}
