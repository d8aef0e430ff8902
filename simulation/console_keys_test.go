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

// These do what people do with the keyboard alone. That Tab leads to each control, accessible checks.

// until waits for a script to return true, also across pages.
func until(ctx context.Context, tab *chromedp.Target, what, script string) error {
	waiting, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	err := poll.Until(waiting, 30*time.Millisecond, func(ctx context.Context) (bool, error) {
		done, err := chromedp.Evaluate[bool](script)(ctx, tab)
		return done && err == nil, nil // else another page is on its way
	})
	if err != nil {
		page, _ := chromedp.Evaluate[string]("location.href + '\\n' + document.body.innerText")(ctx, tab) // it only explains
		return fmt.Errorf("waited in vain for %s at %s", what, page)
	}
	return nil
}

// settled is true for a page that has all its parts, and is not being left.
const settled = `document.readyState === "complete" && !window.leaving && !document.querySelector("[data-load], [aria-busy], [data-again]")`

func loaded(ctx context.Context, tab *chromedp.Target) error {
	return until(ctx, tab, "the whole page", settled)
}

// focus gives it to the first control that Tab can reach and that has a name: of a field, one
// that begins so will do if none is just that.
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

// press uses a link, a button or a summary by Enter. What follows waits for the page that it leads to.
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

// fill types over what the field with a label has; in a list, it goes down to what begins so.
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

// typeTime takes 2026-01-31 or 2026-01-31T09:30, and types its parts in the order of an English browser.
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

// tick changes a box, or chooses a radio button, by the space bar.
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

// fromMenu chooses an entry of the menu of actions.
func fromMenu(name string) act {
	return chromedp.Func(func(ctx context.Context, _ *chromedp.Target) error {
		return chromedp.Do(ctx, press("More actions"), press(name))
	})
}
