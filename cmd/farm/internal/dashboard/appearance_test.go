package dashboard

import (
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/chromedp/cdproto/accessibility"
	"github.com/chromedp/chromedp"

	"farm/internal/testutil/tier"
)

var (
	screenshots = flag.String("screenshots", "", "write pictures of all pages, themes and widths to this folder")
	pictures    = flag.Bool("pictures", false, "write the pictures of docs/dashboard.md")
)

// docPictures has the theme and height of each picture in the docs.
var docPictures = map[string]struct {
	theme  string
	height int64
}{"overview": {"light", 780}, "stream": {"light", 468}, "namespace": {"dark", 810}}

func TestAppearance(t *testing.T) {
	tier.Nightly(t)
	b, _ := newTab(t)
	for _, page := range samplePages {
		b.open(page.path)
		b.see("main", page.text)
		b.see(".command", "farm ")
		b.until("!$('#live') || $('#live').dataset.state == 'live'")
		b.audit(page.name)
		if p, ok := docPictures[page.name]; ok && *pictures {
			b.do(chromedp.EmulateViewport(1200, p.height))
			b.eval(fmt.Sprintf("document.documentElement.dataset.theme = %q", p.theme))
			b.save("../../../../docs/pictures/"+page.name+".png", chromedp.CaptureScreenshot())
		}
	}
}

// audit checks the current page in both themes, at the greatest, a usual and the smallest width. It
// leaves the window narrow, which is the cheapest to draw.
func (b *tab) audit(page string) {
	script := must(os.ReadFile("testdata/audit.js"))(b.t)
	widths := []int64{2560, 1280, 360}
	for _, width := range widths {
		b.do(chromedp.EmulateViewport(width, windowHeight))
		// One script checks both themes, so that the browser draws nothing in between.
		if faults := b.eval(fmt.Sprintf("['dark', 'light'].flatMap(%s).join('; ')", script)); faults != "" {
			b.t.Errorf("%s, %d pixels: %s", page, width, faults)
		}
		if width == widths[0] { // a narrow page hides the heads of tables
			b.checkNames(page)
		}
		if *screenshots == "" {
			continue
		}
		for _, theme := range []string{"dark", "light"} {
			b.eval(fmt.Sprintf("document.documentElement.dataset.theme = %q", theme))
			b.save(filepath.Join(*screenshots, fmt.Sprintf("%s-%d-%s.png", page, width, theme)), chromedp.FullScreenshot(100))
		}
	}
}

func (b *tab) save(path string, shoot chromedp.Action[[]byte]) {
	check(b.t, os.MkdirAll(filepath.Dir(path), 0o755))
	check(b.t, os.WriteFile(path, must(chromedp.Run(b.ctx, shoot))(b.t), 0o644))
}

// checkNames checks that a screen reader finds a name for each control and picture.
func (b *tab) checkNames(page string) {
	needName := []string{"link", "button", "textbox", "spinbutton", "image", "progressbar", "heading", "navigation", "columnheader"}
	named := 0
	for _, n := range must(chromedp.Call(b.ctx, accessibility.GetFullAXTree, accessibility.GetFullAXTreeParams{}))(b.t).Nodes {
		if n.Ignored || n.Role == nil || !slices.Contains(needName, strings.Trim(string(n.Role.Value), `"`)) {
			continue
		}
		named++
		if n.Name == nil || strings.Trim(string(n.Name.Value), `" `) == "" {
			b.t.Errorf("%s: a %s has no name", page, n.Role.Value)
		}
	}
	if named == 0 {
		b.t.Errorf("%s: a screen reader finds nothing", page)
	}
}

func TestSkipLinkAndTheme(t *testing.T) {
	tier.Nightly(t)
	b, _ := newTab(t)
	b.open("queues")
	b.do(chromedp.KeyEvent("\t\r"))
	b.until("document.activeElement.id == 'main'")
	const background = "getComputedStyle(document.body).backgroundColor"
	before := b.eval(background)
	b.press(".top", "Theme")
	b.open("nodes")
	b.until(fmt.Sprintf("%s != %q", background, before))
	b.press(".top", "Theme")
	b.until(fmt.Sprintf("%s == %q", background, before))
}
