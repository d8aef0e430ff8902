package main

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/xpd-platform/xpd/cmd/xpd/internal/command"
)

func TestFlagRollout_warnsBeforeLoweringAConditionalRule(t *testing.T) {
	t.Parallel()
	s := newRealShop(t)
	s.xpd("flag create tools")
	s.xpd("flag rollout tools 100 --when staff")
	s.xpd("flag rollout tools 10 --dry-run", "applies only when staff", "xpd flag rollout tools 10 --when ''")
	if out := s.xpd("flag rollout tools 10 --when=", "rule 2", "true for 10 %"); strings.Contains(out, "warning") {
		t.Errorf("adding a rule gives a warning: %s", out)
	}
}

// The test follows the manual, and applies its definition files as they are printed.
func TestFlagCommands(t *testing.T) {
	t.Parallel()
	s, file := newRealShop(t), filepath.Join(t.TempDir(), "flags.yaml")
	apply := func(text string) string {
		t.Helper()
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		return s.xpd("apply --yes -f " + file)
	}
	var files [][]string
	for _, name := range []string{"flags.md", "flag-experiments.md"} {
		page, err := os.ReadFile("../../docs/experiments/" + name)
		if err != nil {
			t.Fatal(err)
		}
		files = append(files, regexp.MustCompile("(?s)```yaml\n(.*?)```").FindAllStringSubmatch(string(page), -1)...)
	}

	s.xpd("flag create new_search", "version 1, active")
	s.xpd("flag rollout new_search 10%", "true for 10 %")
	wantError := func(commandLine, want string) {
		t.Helper()
		err := run(t.Context(), strings.Fields(commandLine+" --server "+s.URL), command.Streams{In: nil, Out: t.Output(), Err: t.Output()})
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("xpd %s returns %v, want %q", commandLine, err, want)
		}
	}
	wantError("flag rollout new_search 20 --rule 0", "has no rule 0")
	for _, command := range []string{"flag create limit --type number --default 6.000", "flag explain new_search ann -a spent=6.000", "power --units-per-day 6.000"} {
		wantError(command, "6.000 is ambiguous: enter 6000 or 6")
	}
	apply(files[0][1])
	s.xpd("flag rollout new_search 100 --rule 2", "version 4")
	s.xpd("flag rollout new_search 0 --rule 2 --dry-run", "true for 0 %")
	s.xpd("flag explain new_search ann -a country=DE", "new_search is true", "rule 1:", "cannot be evaluated")
	for _, commandLine := range []string{"0 --when typo", "5 --when countryin['DE','AT']", "0"} {
		err := run(t.Context(), strings.Fields("flag rollout new_search "+commandLine+" --server "+s.URL), command.Streams{In: nil, Out: t.Output(), Err: t.Output()})
		if err == nil || !regexp.MustCompile("no such rule|almost the same|choose a rule").MatchString(err.Error()) {
			t.Errorf("flag rollout %s must not guess the rule, got %v", commandLine, err)
		}
	}
	apply(files[1][1])
	s.xpd("flag rollout new_search 0 --rule 2 --dry-run", "search_test overrides the rules")
	s.xpd("flag switch-off new_search --dry-run", "search_test is switched off too")
	s.xpd("experiment ship search_test new 10 --step 1d=50 --step 3d=100", "rollout: 10 % (50 % from")
	s.xpd("experiment stop search_test --ship new", "the flag new_search keeps its rollout of 10 %", "xpd experiment ship search_test new 100")
	s.xpd("flag switch-off new_search --reason errors", "version 6, switched off")
	s.xpd("flag versions new_search", "errors", "shipped from search_test")

	var shown strings.Builder
	if err := run(t.Context(), []string{"flag", "show", "new_search", "--server", s.URL}, command.Streams{In: nil, Out: &shown, Err: &shown}); err != nil {
		t.Fatal(err)
	}
	if out := apply(shown.String()); strings.Contains(out, "new_search") {
		t.Errorf("applying the output of flag show changes the flag: %s", out)
	}
	s.xpd("flag list", "new_search switched off false true for 10 %", "search_test never")
	s.xpd("flag stale", "no flag or shipped experiment")
	s.xpd("experiment ship search_test new 100", "the flag new_search is switched off")
	if out := s.xpd("experiment stop search_test --ship new"); strings.Contains(out, "already shipped") {
		t.Errorf("stop warns about a complete rollout: %s", out)
	}
	s.sql(`UPDATE feature_flag SET updated_at = now() - interval '31 days'; UPDATE experiment SET updated_at = now() - interval '31 days'`)
	s.xpd("flag stale", "flag new_search no application has requested", "experiment search_test has shipped new")
	s.sql(`INSERT INTO feature_flag_usage VALUES ('new_search', now() - interval '8 days')`)
	s.xpd("flag stale", "every unit has had the value false")
	s.xpd("experiment switch-off search_test")
	s.xpd("flag list", "rule 1 skipped")
	s.xpd("experiment archive search_test")
	wantError("experiment switch-on search_test", "the experiment is archived")
	s.wantContains("an outdated file", apply(shown.String()), []string{"+ rules[0].experiment", "the rule from search_test is skipped"})
	s.wantContains("a position without an experiment", apply(files[2][1]), []string{"rule 2 has no effect until an experiment search_test"})
	wantError("flag rollout new_search 50 --rule 2", "rule 2 is the experiment search_test")
	s.xpd("flag list", "experiment search_test")
	s.xpd("flag delete new_search", "deleted the flag new_search")
	s.xpd("flag restore new_search 2 --reason undo", "true for 10 %", "active")
	s.xpd("flag versions new_search", "restored version 2: undo")
	s.xpd("flag closed-proposals new_search", "no closed proposals")
	s.xpd("flag create banner --owner web --tag sale")
	if out := s.xpd("flag list --owner Web --tag SALE", "banner", "web sale"); strings.Contains(out, "new_search") {
		t.Errorf("the filters keep another flag: %s", out)
	}
	apply("segments: [{key: staff}]")
	s.xpd("segment delete staff", "deleted the segment staff")
	s.xpd("segment versions staff", "version 1")
	s.xpd("segment restore staff 1", "segment staff: version 2")
	wantError("segment restore staff 7", "has no version 7")
}
