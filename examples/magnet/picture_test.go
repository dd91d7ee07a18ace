package main

import (
	"bufio"
	"context"
	"flag"
	"os"
	"regexp"
	"strings"
	"time"

	"github.com/chromedp/chromedp"
)

var pictures = flag.Bool("pictures", false, "write the picture of the loop's page for the manual")

// photograph starts a loop with the given arguments, and saves its page when 200 rounds are stored.
func (f devFarm) photograph(path string, submit []string) {
	dashboard := f.command("dashboard")
	printed, err := dashboard.StdoutPipe()
	check(f.t, err)
	check(f.t, dashboard.Start())
	f.t.Cleanup(func() { dashboard.Wait() })
	line, err := bufio.NewReader(printed).ReadString('\n')
	check(f.t, err)
	link := regexp.MustCompile(`http://\S+`).FindString(line)
	home, _, _ := strings.Cut(link, "login#")

	ctx, cancel := context.WithTimeout(f.t.Context(), 5*time.Minute)
	defer cancel()
	options := append(chromedp.DefaultExecAllocatorOptions[:], chromedp.DisableGPU, chromedp.WSURLReadTimeout(time.Minute),
		chromedp.Flag("disable-lcd-text", true), chromedp.Flag("disable-component-update", true), chromedp.Flag("no-proxy-server", true),
		chromedp.Flag("host-resolver-rules", "MAP * ~NOTFOUND, EXCLUDE 127.0.0.1"))
	ctx, stop := chromedp.NewExecAllocator(ctx, options...)
	defer stop()
	ctx, closeBrowser := chromedp.NewContext(ctx)
	defer closeBrowser()
	await := func(condition string) {
		for {
			// The expression fails while the browser navigates.
			if met, _ := chromedp.Run(ctx, chromedp.Evaluate[bool](condition)); met {
				return
			}
			check(f.t, ctx.Err())
			time.Sleep(200 * time.Millisecond)
		}
	}
	check(f.t, chromedp.Do(ctx, chromedp.EmulateViewport(1320, 712), chromedp.Navigate(link)))
	await(`document.querySelector("h1").innerText == "Overview"`)

	loop := f.command(submit...)
	check(f.t, loop.Start())
	await(`document.querySelector("#loops") != null`)
	check(f.t, chromedp.Do(ctx, chromedp.Navigate(home+"loop?id=magnet")))
	await(`(document.documentElement.dataset.theme = "light") && parseInt(document.querySelector("#store b").innerText) >= 200`)
	picture, err := chromedp.Run(ctx, chromedp.CaptureScreenshot())
	check(f.t, err)
	check(f.t, os.WriteFile(path, picture, 0o644))
	check(f.t, loop.Wait())
}
