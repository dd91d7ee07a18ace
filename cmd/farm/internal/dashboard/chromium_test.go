package dashboard

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/chromedp/chromedp"
)

// chromium is the context of the browser that all tests share. It is signed in.
var chromium context.Context

// windowHeight is small, because the browser lays out the whole page but draws only the window.
const windowHeight = 200

func startChromium(t *testing.T) context.Context {
	path, err := exec.LookPath("chromium")
	if err != nil && os.Getenv("FARM_TEST_TOOLS") != "required" {
		t.Skip("needs chromium")
	}
	check(t, err)
	// Chromium leaves a folder for crash reports, and a socket, whose path must be short.
	leftovers, err := os.MkdirTemp("", "chromium")
	check(t, err)
	atExit = append(atExit, func() { os.RemoveAll(leftovers) })
	ctx, stop := chromedp.NewExecAllocator(context.Background(), append(chromedp.DefaultExecAllocatorOptions[:],
		chromedp.Env("XDG_CONFIG_HOME="+leftovers, "TMPDIR="+leftovers),
		chromedp.ExecPath(path), chromedp.DisableGPU, chromedp.WindowSize(960, 540), chromedp.WSURLReadTimeout(patience),
		chromedp.Flag("disable-component-update", true), chromedp.Flag("no-proxy-server", true), chromedp.Flag("disable-lcd-text", true),
		chromedp.Flag("disable-features", "Translate,BackForwardCache,RenderDocument,SpareRendererForSitePerProcess"), // for cheaper navigations
		chromedp.Flag("disable-smooth-scrolling", true), chromedp.Flag("force-prefers-reduced-motion", true),
		chromedp.Flag("host-resolver-rules", "MAP * ~NOTFOUND, EXCLUDE 127.0.0.1"))...)
	ctx, closeBrowser := chromedp.NewContext(ctx)
	atExit = append(atExit, stop, closeBrowser)
	check(t, chromedp.Do(ctx))
	return ctx
}

// tab is a window of the browser. Its methods fail the test after an error.
type tab struct {
	t    *testing.T
	ctx  context.Context
	home string
}

// newTab returns the shared tab. Exceptions and violations of the content security policy fail the
// test.
func newTab(t *testing.T) (*tab, *sampleFarm) {
	f, first := sharedFarm(t), chromium == nil
	if first {
		chromium = startChromium(t)
	}
	ctx, cancel := context.WithCancel(chromium)
	messages, ended := chromedp.Console(ctx), make(chan struct{})
	go func() {
		defer close(ended)
		for m := range messages {
			if m.IsException() || m.Type == "error" && m.Source != "network" {
				t.Errorf("console: %v", m)
			}
		}
	}()
	t.Cleanup(func() {
		cancel()
		<-ended
	})
	b := &tab{t, ctx, f.home}
	t.Cleanup(func() { b.do(chromedp.Navigate("about:blank")) })
	b.do(chromedp.EmulateViewport(960, windowHeight))
	if first {
		b.signIn(must(f.pages.Link(ctx, f.Client))(t))
	}
	return b, f
}

func (b *tab) do(steps ...chromedp.Action[chromedp.Void]) {
	b.t.Helper()
	ctx, cancel := context.WithTimeout(b.ctx, patience)
	defer cancel()
	check(b.t, chromedp.Do(ctx, steps...))
}

func (b *tab) signIn(link string) {
	b.t.Helper()
	b.home, _, _ = strings.Cut(link, "login#")
	b.eval(fmt.Sprintf("location.href = %q", link))
	b.see("h1", "Overview")
}

func (b *tab) open(path string) {
	b.t.Helper()
	b.do(chromedp.Navigate(b.home + path))
}

// eval returns the value of a JavaScript expression as text.
func (b *tab) eval(expression string) string {
	b.t.Helper()
	return must(b.try(expression))(b.t)
}

func (b *tab) try(expression string) (string, error) {
	ctx, cancel := context.WithTimeout(b.ctx, patience)
	defer cancel()
	return chromedp.Run(ctx, chromedp.Evaluate[string](
		"(($, $$) => String("+expression+"))((s) => document.querySelector(s), (s) => [...document.querySelectorAll(s)])"))
}

// until waits for a JavaScript condition, also across navigations.
func (b *tab) until(condition string) {
	b.t.Helper()
	if !eventually(func() bool {
		value, _ := b.try("document.readyState == 'complete' && !!(" + condition + ")")
		return value == "true"
	}) {
		b.t.Fatalf("never true: %s\n%.3000s", condition, b.eval("location + '\\n' + document.body.innerText"))
	}
}

func (b *tab) see(selector, text string) {
	b.t.Helper()
	b.until(fmt.Sprintf("$$(%q).some((e) => e.checkVisibility() && e.innerText.includes(%q))", selector, text))
}

// press operates the visible link or button with a text. It uses the keyboard, so each test also
// shows that its controls need no mouse.
func (b *tab) press(within, text string) {
	b.t.Helper()
	b.until(fmt.Sprintf("$$(%q).some((e) => e.innerText.includes(%q) && e.tabIndex == 0 && (e.focus(), e == document.activeElement))",
		within+" :is(a, button, summary)", text))
	b.do(chromedp.KeyEvent("\r"))
}

func (b *tab) fill(selector, text string) {
	b.t.Helper()
	b.until(fmt.Sprintf("$(%[1]q).focus(), $(%[1]q).value = %q, $(%[1]q) == document.activeElement", selector, text))
}
