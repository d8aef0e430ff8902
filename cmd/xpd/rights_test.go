package main

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/xpd-platform/xpd/api"
	"github.com/xpd-platform/xpd/api/apitest"
	"github.com/xpd-platform/xpd/cmd/xpd/internal/command"
	"github.com/xpd-platform/xpd/internal/access"
)

// startTeamNode starts a node with the users olga, eva and max. write stores a file and returns its path. says runs a command as a
// user, checks that the output matches want, and returns the last submatch.
func startTeamNode(t *testing.T) (write func(name, text string) string, says func(who, command, want string) string) {
	t.Helper()
	dir := t.TempDir()
	write = func(name, text string) string {
		t.Helper()
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		return filepath.Join(dir, name)
	}
	for name, roles := range map[string]string{"olga": "owner:Team A", "eva": "experimenter", "max": "experimenter"} {
		token, _, err := runToken(t, "new", name, "--roles", roles, "--file", filepath.Join(dir, "tokens"))
		if err != nil {
			t.Fatal(err)
		}
		write(name, token)
	}
	node := apitest.Serve(t, apitest.NewDB(t), func(o *api.Options) {
		tokens, err := access.Open(filepath.Join(dir, "tokens"), o.Logger)
		if err != nil {
			t.Fatal(err)
		}
		o.Guard = access.New(access.Options{Tokens: tokens, Logger: o.Logger, Registry: o.Registry})
	})
	says = func(who, commandLine, want string) string {
		t.Helper()
		var out strings.Builder
		args := append(strings.Fields(commandLine), "--server", node.URL, "--token-file", filepath.Join(dir, who))
		if err := run(t.Context(), args, command.Streams{In: strings.NewReader("It won.\r\n\r\nShip it.\n"), Out: &out, Err: &out}); err != nil {
			out.WriteString("failed: " + err.Error())
		}
		found := regexp.MustCompile(want).FindStringSubmatch(out.String())
		if found == nil {
			t.Fatalf("%s: xpd %s says\n%s\nwant %s", who, commandLine, &out, want)
		}
		return found[len(found)-1]
	}
	return write, says
}

func TestChangeRequest_fileEditsTheSegmentOfAGuardedFlag(t *testing.T) {
	t.Parallel()
	write, says := startTeamNode(t)
	const file = "segments:\n- {key: vip, rule: plan == 'gold'}\nflags:\n- {key: chat, default: false, rules: [{when: segment('vip'), value: true}]}\n"
	says("eva", "apply --yes -f "+write("flags.yaml", file), "done: create flag chat")
	says("eva", "apply --yes -f "+write("domain.yaml", "domains:\n- {key: everyone, second_person: true}\n"), "everyone")
	says("eva", "flag rollout chat 40 --dry-run", `impact: chat changes from true \(rule 1\) to false \(the default\) for up to 60 % of units that match`)
	edited := write("flags.yaml", strings.Replace(file, "gold", "free", 1))
	says("eva", "apply --dry-run -f "+edited, `(?s)impact: chat changes.*warning: approval`)
	says("max", "change-request list", "no change request")
	id := says("eva", "apply --yes -f "+edited, `(?s)xpd change-request approve (\d+)\nwaiting for approval: change segment vip\n$`)
	says("max", "change-request reject "+id+" --reason early", "rejected change request "+id)
	id = says("eva", "apply --yes -f "+edited, `xpd change-request approve (\d+)`)
	says("max", "change-request list --all", `(?s)change request `+id+` for the segment vip.*free.*impact: chat changes.*rejected by max: early`)
	says("max", "change-request approve "+id, "approved change request "+id)
	says("eva", "apply --dry-run -f "+edited, "no changes")

	// The steps after a change request are taken, unless they depend on the waiting change.
	more := write("more.yaml", file+`layers: [{key: page, unit_type: user}]
experiments: [{key: page, layer: page, eligible: segment('vip'), treatments: [{key: old, control: true, weight: 1}, {key: new, weight: 1}]}]
`)
	id = says("eva", "apply --yes -f "+more, `(?s)approve (\d+)\nwaiting for approval: change segment vip\ndone: create layer page\ndeferred: create experiment page\nfailed`)
	says("max", "change-request approve "+id, "approved")
	says("eva", "apply --yes -f "+more, "done: create experiment page\n$")
}

// An owner applies a file that needs a colleague's approval, and shares the result through a link.
func TestApproveAndLink(t *testing.T) {
	t.Parallel()
	write, says := startTeamNode(t)
	domain := write("domain.yaml", "domains:\n- {key: everyone, second_person: true}\n")
	const file = `layers:
- {key: price, unit_type: user}
experiments:
- key: price
  layer: price
  owner: Team A
  tags: [Pricing, Q1 2027]
  state: running
  slots: [{from: 0, to: 10000}]
  treatments: [{key: old, control: true, weight: 1}, {key: new, weight: 1}]
`
	mine, others := write("mine.yaml", file), write("others.yaml", strings.Replace(file, "Team A", "Team B", 1))
	says("olga", "apply --yes -f "+domain, `(?s)failed.*experimenter`)
	says("eva", "apply --yes -f "+domain, "everyone")
	says("olga", "apply --yes -f "+others, `(?s)failed.*only experiments and flags with the owner "Team A"`)
	says("olga", "apply --yes -f "+mine, `(?s)failed.*xpd experiment approve price 1`)
	says("eva", "experiment agree price", "nobody has approved version 1")
	says("eva", "experiment reject price 1", "failed.*--comment")
	says("eva", "experiment reject price 1 --comment=cheap\x1b", "failed.*plain text")
	says("eva", "experiment reject price 1 --comment=cheap", "eva has rejected version 1 of price:\n  cheap\n")
	says("olga", "experiment approve price", "eva has rejected version 1")
	says("olga", "apply --yes -f "+mine, `(?s)failed.*eva rejected version 1.*cheap`)
	says("eva", "experiment agree price 1 --reason read", "eva has approved version 1")
	says("olga", "apply --yes -f "+mine, "done: start")
	says("eva", "experiment list", `price +running`)
	says("eva", "experiment list --tag pricing", `price +running.*Pricing, Q1 2027`)
	says("eva", "experiment list --tag pricing --tag other --json", `^\[\]`)
	says("eva", "experiment show price", `(?s)tags:.*Q1 2027`)

	says("olga", "link new price --expires never", "failed.*must expire within 90 days")
	id := says("olga", "link new price --for board", `(?s)/console/shared\?link=\w+\n.*xpd link delete price (\w+)`)
	says("eva", "link delete price "+id+" --dry-run", "would delete the link")
	says("eva", "link delete price nonsense --dry-run", "failed.*no active link")
	says("eva", "link list price", id+` +1 .* olga +board`)
	says("eva", "link end price "+id, "deleted link "+id)
	says("eva", "link list price --json", `^\[\]`)

	says("olga", "experiment conclude price Early", "failed.*has not ended")
	says("olga", "experiment stop price", "stopped")
	says("olga", "experiment conclude price", "failed.*run 1 of price has no conclusion")
	says("olga", "experiment conclude price -", "saved the conclusion of run 1")
	says("eva", "experiment conclude price --run 1", "by olga:\n  It won.\n\n  Ship it.\n$")
	says("eva", "experiment conclude price Replaced --json", `"author": "eva"`)
	says("eva", "experiment conclude price Replaced --delete", "failed.*cannot be combined")
	says("eva", "experiment conclude price --delete", "deleted the conclusion of run 1")
	says("eva", "experiment conclude price", "failed.*has no conclusion")
}
