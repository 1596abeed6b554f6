//go:build browser

package console

import (
	"fmt"
	"strings"

	"github.com/go-rod/rod"
	"github.com/go-rod/rod/lib/input"
	"github.com/go-rod/rod/lib/proto"
)

// findControl returns the last visible, enabled control with a given name, as a user would read it.
// It looks in the open dialog if there is one, and prefers the view to the menu.
const findControl = `(selector, name) => {
	const scope = [...document.querySelectorAll('dialog[open]')].at(-1) ?? document;
	const nameOf = (e) => e.ariaLabel ?? (e.labels?.[0] ?? e).textContent.trim();
	const usable = (e) => e.checkVisibility() && !e.disabled;
	return [...scope.querySelectorAll(selector)].findLast((e) => usable(e) && nameOf(e) === name) ?? null;
}`

// control waits for a control that matches a CSS selector and has the given name.
func (b *tab) control(selector, name string) *rod.Element {
	b.t.Helper()
	element, err := b.page.Timeout(*waitLimit).ElementByJS(rod.Eval(findControl, selector, name))
	if err != nil {
		b.t.Fatalf("no %s named %q: %v", selector, name, err)
	}
	return element
}

// click clicks a button, link, summary or checkbox with the mouse.
func (b *tab) click(name string) {
	b.t.Helper()
	element := b.control("button, a, summary, input[type=checkbox], input[type=radio]", name)
	must(b.t, element.Click(proto.InputMouseButtonLeft, 1))
}

// submit clicks a button of the open dialog, and waits until the dialog has closed.
func (b *tab) submit(name string) {
	b.t.Helper()
	b.click(name)
	b.until(`() => !document.querySelector('dialog')`)
}

// fill replaces the text of an input.
func (b *tab) fill(label, text string) {
	b.t.Helper()
	element := b.control("input, textarea", label)
	must(b.t, element.SelectAllText())
	if text == "" {
		b.press(input.Backspace)
		return
	}
	must(b.t, element.Input(text))
}

// choose selects the option with the given text, once it exists.
func (b *tab) choose(label, option string) {
	b.t.Helper()
	must(b.t, b.control("select", label).Wait(rod.Eval(`function (text) {
		const index = [...this.options].findIndex((option) => option.text === text);
		if (index < 0) return false;
		this.selectedIndex = index;
		for (const type of ['input', 'change']) this.dispatchEvent(new Event(type, {bubbles: true}));
		return true;
	}`, option)))
}

func (b *tab) press(keys ...input.Key) {
	b.t.Helper()
	must(b.t, b.page.Keyboard.Type(keys...))
}

func (b *tab) logIn(user, password string) {
	b.t.Helper()
	b.fill("User name", user)
	b.fill("Password", password)
	b.click("Log in")
	b.until(`() => !!document.querySelector('.sidebar')`)
}

// visit opens a view by its fragment, such as #/queues, and waits until it has loaded.
func (b *tab) visit(fragment string) {
	b.t.Helper()
	b.eval(`(fragment) => new Promise((resolve) => {
		addEventListener('hashchange', () => resolve(), {once: true});
		const before = location.href;
		location.hash = fragment;
		if (location.href === before) dispatchEvent(new Event('hashchange'));
	})`, fragment)
	b.awaitLoaded()
}

func (b *tab) awaitLoaded() {
	b.t.Helper()
	b.until(`() => !!document.querySelector('main') && !document.querySelector('main .loading, main [aria-busy]')`)
}

// text returns the visible text of the page, with each run of white space as one space.
func (b *tab) text() string {
	b.t.Helper()
	if b.eval(`() => !!document.querySelector('.injected')`) == "true" {
		b.t.Fatal("a user's text became an element")
	}
	return strings.Join(strings.Fields(b.eval(`() => document.body.innerText`)), " ")
}

// see waits until the page shows all the texts.
func (b *tab) see(texts ...string) {
	b.t.Helper()
	for _, text := range texts {
		await(b.t, fmt.Sprintf("the page to show %q", text), func() bool { return strings.Contains(b.text(), text) })
	}
}

// seeNo waits until the view has loaded and shows none of the texts.
func (b *tab) seeNo(texts ...string) {
	b.t.Helper()
	b.awaitLoaded()
	for _, text := range texts {
		await(b.t, fmt.Sprintf("the page not to show %q", text), func() bool { return !strings.Contains(b.text(), text) })
	}
}

// eval calls a JavaScript function in the page, and returns its result as text.
func (b *tab) eval(function string, args ...string) string {
	b.t.Helper()
	options := rod.Eval(function).ByPromise()
	for _, arg := range args {
		options.JSArgs = append(options.JSArgs, arg)
	}
	result, err := b.page.Timeout(*waitLimit).Evaluate(options)
	must(b.t, err)
	return result.Value.Str()
}

// until waits until a JavaScript function returns true.
func (b *tab) until(function string, args ...string) {
	b.t.Helper()
	await(b.t, function, func() bool { return b.eval(function, args...) == "true" })
}
