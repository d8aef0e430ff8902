package main

import (
	"strings"
	"testing"

	"github.com/xpd-platform/xpd/cmd/xpd/internal/command"
)

func TestCompletion(t *testing.T) {
	t.Parallel()
	for commandLine, want := range map[string]string{
		"completion bash":                      "complete -F _xpd xpd",
		"completion zsh":                       "#compdef xpd",
		"completion fish":                      "complete -c xpd",
		"__complete -- exp":                    "words\nexperiment\t",
		"__complete -- token cr":               "words\ncreate\t",
		"__complete -- token new --ro":         "words\n--roles\t",
		"__complete -- series --tz UTC --by w": "words\nweek\n",
		"__complete -- apply -f che":           "files\n",
		"__complete -- validate che":           "files\n",
	} {
		var out strings.Builder
		if err := run(t.Context(), strings.Fields(commandLine), command.Streams{In: nil, Out: &out, Err: &out}); err != nil || !strings.Contains(out.String(), want) {
			t.Errorf("xpd %s = %q, %v, want %q", commandLine, &out, err, want)
		}
	}
}
