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
)

var (
	screenshots = flag.String("screenshots", "", "write pictures of all pages, themes and widths to this folder")
	pictures    = flag.Bool("pictures", false, "write the pictures of docs/dashboard.md")
)

// docPictures has the theme and height of each picture in the docs.
var docPictures = map[string]struct {
	theme  string
	height int64
}{"overview": {"light", 800}, "stream": {"light", 590}, "namespace": {"dark", 820}}

func TestAppearance(t *testing.T) {
	b, _ := newTab(t)
	audit := string(must(os.ReadFile("testdata/audit.js"))(t))
	for _, page := range samplePages {
		b.open(page.path)
		b.see("main", page.text)
		b.see(".command", "farm ")
		b.until("!$('#live') || $('#live').dataset.state == 'live'")
		b.checkNames(page.name)
		for _, width := range []int64{360, 2560, 1280} {
			b.do(chromedp.EmulateViewport(width, 800))
			for _, theme := range []string{"dark", "light"} {
				name := fmt.Sprintf("%s-%d-%s", page.name, width, theme)
				if faults := b.eval(fmt.Sprintf("(%s)(%q)", audit, theme)); faults != "" {
					t.Errorf("%s: %s", name, faults)
				}
				if *screenshots != "" {
					b.save(filepath.Join(*screenshots, name+".png"), chromedp.FullScreenshot(100))
				}
			}
		}
		if p, ok := docPictures[page.name]; ok && *pictures {
			b.do(chromedp.EmulateViewport(1200, p.height))
			b.eval(fmt.Sprintf("document.documentElement.dataset.theme = %q", p.theme))
			b.save("../docs/pictures/"+page.name+".png", chromedp.CaptureScreenshot())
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
		if named++; n.Name == nil || strings.Trim(string(n.Name.Value), `" `) == "" {
			b.t.Errorf("%s: a %s has no name", page, n.Role.Value)
		}
	}
	if named == 0 {
		b.t.Errorf("%s: a screen reader finds nothing", page)
	}
}

func TestSkipLinkAndTheme(t *testing.T) {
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
