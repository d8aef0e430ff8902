package console_test

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/chromedp/chromedp"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/testkit"
)

// newFormTab opens the console in Chromium. It returns a function that runs a script once on the current page, and then waits until
// a condition holds on the same or on a later page. The first page does not count until it has reloaded itself to learn the time zone.
func newFormTab(t *testing.T, h http.Handler) (run func(script, condition string)) {
	t.Helper()
	ctx := openChromium(t)
	server := httptest.NewServer(h)
	t.Cleanup(server.Close)
	testkit.NoError(t, chromedp.Do(ctx, chromedp.EmulateViewport(1400, 900), chromedp.Navigate(server.URL+"/console/static/icon.svg")))
	return func(script, condition string) {
		t.Helper()
		const helpers = `const $ = (s) => document.querySelector(s), shows = (text) => document.body.innerText.includes(text),
			type = (name, value) => Object.assign(document.getElementsByName(name)[0], {value}).dispatchEvent(new Event("input", {bubbles: true})),
			press = (value) => $("button[value='" + value + "']:not(.hidden)").click();`
		testkit.NoError(t, chromedp.Do(ctx,
			awaitScript(t, fmt.Sprintf(`{ %s setTimeout(() => { %s }); true }`, helpers, script)),
			awaitScript(t, fmt.Sprintf(`{ %s document.readyState == "complete" && document.documentElement.dataset.zone !== "" && Boolean(%s) }`, helpers, condition)),
		))
	}
}

func TestForms_keepInput_inChromium(t *testing.T) {
	t.Parallel()
	b := newBrowser(t, newService(t, withTokens(t)))
	var isExpired atomic.Bool
	var saves atomic.Int32
	run := newFormTab(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.PostFormValue("token") != "" {
			isExpired.Store(false)
		}
		if isExpired.Load() {
			r.Header.Set("Cookie", strings.ReplaceAll(r.Header.Get("Cookie"), "xpd_session=", "expired="))
		}
		if r.PostFormValue("do") == "save" {
			saves.Add(1)
		}
		b.h.ServeHTTP(w, r)
	}))
	const (
		signIn   = `type("token", "` + goodToken + `"); $("main form button").click()`
		restored = `shows("input was restored") && $("#description").value == "\nfirst <b>" && $("[name='rules[0].percent']").value == "25" && $("#default").value == "true"`
	)
	run(`location.href = "/console/new-flag"`, `$("#token")`)
	run(signIn, `$("#key")`)
	run(`type("key", "chat"); type("default", "true"); press("add-rule")`, `shows("Rule 1")`)
	run(`type("rules[0].percent", "25"); press("preview")`, `$("#preview")`)
	run(`type("description", "\nfirst <b>"); window.left = true; history.back()`, `!window.left && `+restored)
	run(`window.left = true; history.back()`, `!window.left && `+restored)

	isExpired.Store(true)
	run(`press("preview")`, `shows("Your session has ended")`)
	run(signIn, restored)
	run(`press("preview")`, `$("#preview") && !JSON.stringify(sessionStorage).includes("`+goodToken+`") && !JSON.stringify(sessionStorage).includes($("[name=form]").value)`)

	// The browser sends the first request before the second click.
	run(`press("save"); setTimeout(() => press("save"), 5)`, `location.pathname == "/console/flags/chat" || shows("already exists")`)
	if n := saves.Load(); n != 1 {
		t.Errorf("a double click sent the form %d times", n)
	}
	run(`window.left = true; history.back()`, `!window.left && $("#key").value == "" && !shows("restored")`)
	run(`type("key", "private"); $("header form button").click()`, `$("#token") && !JSON.stringify(sessionStorage).includes("private")`)
}

func TestFlagPage_isCompact_inChromium(t *testing.T) {
	t.Parallel()
	s := newShop(t)
	s.putChat(t, newBoolRule(`country == "US"`, false), experiment.FlagRule{Experiment: "trial"}, newBoolRule(`plan in ["pro", "team"] && age > 17`, true))
	s.draftChatTest(t)
	run := newFormTab(t, s.h)
	const openEditors = `document.querySelectorAll("[name=editor][open]").length`
	run(`location.href = "`+chatPage+`"`, `shows("Rule 3") && `+openEditors+` == 0 && $(".editor").getBoundingClientRect().bottom < innerHeight`)
	run(`$(".rule-list li summary").click()`, `$("[name='rules[0].when']").checkVisibility()`)
	run(`$(".rule-list li:nth-child(3) summary").click()`, `$("[name='rules[2].when']").checkVisibility() && `+openEditors+` == 1`)
}
