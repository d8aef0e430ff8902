package simulation_test

import (
	"context"
	"fmt"
	"time"

	"github.com/chromedp/cdproto/cdp"
	"github.com/chromedp/cdproto/input"
	"github.com/chromedp/chromedp"

	"github.com/xpd-platform/xpd/internal/poll"
)

// The helpers in this file operate the console with only the keyboard. The function accessible checks that Tab reaches each control.

// until waits for a script to return true, even if the browser loads another page in the meantime.
func until(ctx context.Context, tab *chromedp.Target, what, script string) error {
	waiting, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	err := poll.Until(waiting, 30*time.Millisecond, func(ctx context.Context) (bool, error) {
		done, err := chromedp.Evaluate[bool](script)(ctx, tab)
		return done && err == nil, nil // An error means that the browser is loading another page.
	})
	if err != nil {
		page, _ := chromedp.Evaluate[string]("location.href + '\\n' + document.body.innerText")(ctx, tab) // The text only adds detail to the error.
		return fmt.Errorf("timed out waiting for %s at %s", what, page)
	}
	return nil
}

// settled is a script that returns true if the page has loaded all of its parts and the browser is not leaving the page.
const settled = `document.readyState === "complete" && !window.leaving && !document.querySelector("[data-load], [aria-busy], [data-again]")`

func loaded(ctx context.Context, tab *chromedp.Target) error {
	return until(ctx, tab, "the whole page", settled)
}

// focus moves the focus to the first control with the given name that Tab can reach. If no name matches exactly, focus chooses a field
// whose name starts with the given name.
func focus(ctx context.Context, tab *chromedp.Target, controls, name string) error {
	return until(ctx, tab, fmt.Sprintf("a control %q", name), settled+fmt.Sprintf(` && ((name) => {
		const words = (text) => (text ?? "").replace(/\s+/g, " ").trim();
		const all = [...document.querySelectorAll(":is(main, nav) :is(%s)")].filter((e) => e.tabIndex >= 0 && !e.disabled && e.checkVisibility())
			.sort((a, b) => !a.closest("main") - !b.closest("main")); // the content before the navigation
		const names = (e) => [e.ariaLabel, ...[...e.labels ?? []].map((l) => l.textContent), e.matches("a, button, summary") ? e.textContent : null].map(words);
		const e = all.find((e) => names(e).includes(name)) ?? all.find((e) => !e.matches("a, button, summary") && names(e).some((n) => n.startsWith(name)));
		e?.focus();
		return e !== undefined && document.activeElement === e;
	})(%q)`, controls, name))
}

// press activates a link, a button or a summary with Enter. The next action waits for the page that the control leads to.
func press(name string) act {
	return chromedp.Func(func(ctx context.Context, tab *chromedp.Target) error {
		if err := focus(ctx, tab, "a, button, summary", name); err != nil {
			return err
		}
		_, err := chromedp.Evaluate[bool](`navigation.addEventListener("navigate", (e) => {
			window.leaving = !e.destination.sameDocument && e.downloadRequest === null && !/[?&]download=/.test(e.destination.url);
		}), document.addEventListener("submit", () => { window.leaving = true; }), true`)(ctx, tab)
		if err != nil {
			return err
		}
		return key("Enter", "\r", 13)(ctx, tab)
	})
}

// fill replaces the text of the field with the given label. In a drop-down list, fill selects the first option that starts with text.
func fill(label, text string) act {
	return chromedp.Func(func(ctx context.Context, tab *chromedp.Target) error {
		if err := focus(ctx, tab, "input, textarea, select", label); err != nil {
			return err
		}
		kind, err := chromedp.Evaluate[string](`document.activeElement.select?.(), document.activeElement.type`)(ctx, tab)
		switch {
		case err != nil:
			return err
		case kind == "select-one":
			return choose(ctx, tab, text)
		case kind == "date" || kind == "datetime-local":
			return typeTime(ctx, tab, text)
		case text == "":
			return key("Backspace", "", 8)(ctx, tab)
		}
		_, err = cdp.Call(ctx, tab, input.InsertText, input.InsertTextParams{Text: text})
		return err
	})
}

func choose(ctx context.Context, tab *chromedp.Target, text string) error {
	place, err := chromedp.Evaluate[int](fmt.Sprintf(`[...document.activeElement.options].findIndex((o) => o.text.startsWith(%q))`, text))(ctx, tab)
	if err != nil || place < 0 {
		return fmt.Errorf("the list has no %q: %w", text, err)
	}
	err = key("Home", "", 36)(ctx, tab)
	for ; place > 0 && err == nil; place-- {
		err = key("ArrowDown", "", 40)(ctx, tab)
	}
	return err
}

// typeTime types a value such as 2026-01-31 or 2026-01-31T09:30 in the field order of an English browser.
func typeTime(ctx context.Context, tab *chromedp.Target, text string) error {
	at, err := time.Parse(time.DateOnly, text)
	keys := at.Format("01022006")
	if err != nil {
		if at, err = time.Parse("2006-01-02T15:04", text); err != nil {
			return err
		}
		keys = at.Format("01022006\t0304PM")
	}
	for _, r := range keys {
		down := key(string(r), string(r), int64(r))
		if r == '\t' {
			down = key("Tab", "", 9)
		}
		if err := down(ctx, tab); err != nil {
			return err
		}
	}
	return until(ctx, tab, "the field to have "+text, fmt.Sprintf("document.activeElement.value === %q", text))
}

// tick toggles a checkbox or selects a radio button with the space bar.
func tick(label string) act {
	return chromedp.Func(func(ctx context.Context, tab *chromedp.Target) error {
		if err := focus(ctx, tab, "input[type=checkbox], input[type=radio]", label); err != nil {
			return err
		}
		if err := key(" ", " ", 32)(ctx, tab); err != nil {
			return err
		}
		_, err := cdp.Call(ctx, tab, input.DispatchKeyEvent, input.DispatchKeyEventParams{
			Type: input.DispatchKeyEventTypeKeyUp, Key: " ", Code: "Space", WindowsVirtualKeyCode: 32,
		})
		return err
	})
}

// fromMenu selects an entry of the menu "More actions".
func fromMenu(name string) act {
	return chromedp.Func(func(ctx context.Context, _ *chromedp.Target) error {
		return chromedp.Do(ctx, press("More actions"), press(name))
	})
}
