//go:build browser

package console

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/go-rod/rod"
	"github.com/go-rod/rod/lib/proto"

	"github.com/warrenmq/warren/cmd/internal/test/chromium"
)

// browser is the Chromium process that all tests share. Each tab has its own cookies and storage.
var browser *rod.Browser

func TestMain(m *testing.M) {
	started, stop, err := chromium.Start()
	if err != nil {
		fmt.Fprintln(os.Stderr, "cannot start Chromium:", err)
		os.Exit(1)
	}
	defer stop()
	browser = started
	m.Run()
}

// tab is a browser tab. Its test fails if the browser logs an error that was not expected, if the
// page opens a native dialog, or if markup became an element.
type tab struct {
	t    testing.TB
	page *rod.Page
	base string // the URL of the page, without a fragment

	mu       sync.Mutex
	expected []string // parts of the errors that are ignored
	errors   []string
}

// newTab opens a blank tab for the site at base.
func newTab(t testing.TB, base string) *tab {
	t.Helper()
	profile, err := browser.Incognito()
	must(t, err)
	page, err := profile.Page(proto.TargetCreateTarget{})
	must(t, err)
	b := &tab{t: t, page: page, base: base}
	b.resize(1280, 900)

	ctx, cancel := context.WithCancel(context.Background())
	var listening sync.WaitGroup
	listening.Go(b.listen(ctx))
	t.Cleanup(func() {
		if t.Failed() {
			b.logScreen()
		}
		cancel()
		listening.Wait()
		for _, text := range b.errors {
			t.Errorf("the browser logged: %s", text)
		}
		must(t, profile.Close())
	})
	return b
}

// open logs in to a node's console as guest.
func (c *cluster) open(node int) *tab {
	c.t.Helper()
	b := c.openLoginForm(node)
	b.logIn("guest", "guest")
	return b
}

func (c *cluster) openLoginForm(node int) *tab {
	c.t.Helper()
	b := newTab(c.t, "http://"+c.HTTP()[node]+"/")
	must(c.t, b.page.Navigate(b.base))
	return b
}

// listen subscribes to the page's errors, and returns a function that records them until ctx ends.
func (b *tab) listen(ctx context.Context) func() {
	return b.page.Context(ctx).EachEvent(
		func(e *proto.RuntimeExceptionThrown) {
			text := e.ExceptionDetails.Text
			if thrown := e.ExceptionDetails.Exception; thrown != nil {
				text += " " + thrown.Description
			}
			b.record(text)
		},
		func(e *proto.RuntimeConsoleAPICalled) { b.record(fmt.Sprint("console.", e.Type)) },
		func(e *proto.LogEntryAdded) { // failed requests and violations of the content security policy
			if e.Entry.Level == proto.LogLogEntryLevelError {
				b.record(e.Entry.Text + " " + e.Entry.URL)
			}
		},
		func(e *proto.PageJavascriptDialogOpening) { b.record("a native dialog: " + e.Message) },
	)
}

func (b *tab) record(text string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if !slices.ContainsFunc(b.expected, func(part string) bool { return strings.Contains(text, part) }) {
		b.errors = append(b.errors, text)
	}
}

// expectStatus lets requests fail with these statuses from now on, which Chromium logs as errors.
func (b *tab) expectStatus(statuses ...int) {
	for _, status := range statuses {
		b.expectError(fmt.Sprintf("responded with a status of %d", status))
	}
}

// expectError ignores the errors that contain part from now on.
func (b *tab) expectError(part string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.expected = append(b.expected, part)
}

func (b *tab) resize(width, height int) {
	b.t.Helper()
	must(b.t, b.page.SetViewport(&proto.EmulationSetDeviceMetricsOverride{Width: width, Height: height, DeviceScaleFactor: 1}))
}

// saveImage writes the window or the whole page to a PNG file.
func (b *tab) saveImage(name string, wholePage bool) {
	b.t.Helper()
	image, err := b.page.Screenshot(wholePage, nil)
	must(b.t, err)
	must(b.t, os.MkdirAll(filepath.Dir(name), 0o755))
	must(b.t, os.WriteFile(name, image, 0o644))
}

// capture saves what a laptop's screen shows now, if -screenshots is given.
func (b *tab) capture(name string) {
	b.t.Helper()
	if *screenshots == "" {
		return
	}
	b.resize(1280, 800)
	b.saveImage(filepath.Join(*screenshots, name+".png"), false)
}

func (b *tab) logScreen() {
	if text, err := b.page.Timeout(*waitLimit).Eval(`() => location.hash + "\n" + document.body.innerText`); err == nil {
		b.t.Logf("the page shows:\n%.4000s", text.Value.Str())
	}
}
