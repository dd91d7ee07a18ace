package main

import (
	"bufio"
	"context"
	"errors"
	"io"
	"net/http"
	"net/http/cookiejar"
	"net/url"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"farm/internal/testutil/tier"
	"farm/localfarm"
)

// startForLink runs a command until the test ends, and returns the first link that it prints.
func startForLink(t *testing.T, dir string, args ...string) string {
	cmd := farmProcess(context.Background(), dir, args...)
	out, err := cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	cmd.Stderr = cmd.Stdout
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := errors.Join(cmd.Process.Signal(syscall.SIGTERM), cmd.Wait()); err != nil {
			t.Errorf("farm %s: %v", args[0], err)
		}
	})
	for lines := bufio.NewScanner(out); lines.Scan(); t.Log(lines.Text()) {
		if _, link, ok := strings.Cut(lines.Text(), "http://"); ok {
			return "http://" + link
		}
	}
	t.Fatalf("farm %s has printed no link", args[0])
	return ""
}

// checkLink signs in like a browser, twice.
func checkLink(t *testing.T, link string) {
	t.Helper()
	address, code, _ := strings.Cut(strings.TrimSpace(link), "#")
	for _, want := range []string{"Nothing is stuck or failing", "already used"} {
		jar, _ := cookiejar.New(nil)
		answer, err := (&http.Client{Jar: jar}).PostForm(address, url.Values{"code": {code}})
		if err != nil {
			t.Fatal(err)
		}
		page, err := io.ReadAll(answer.Body)
		answer.Body.Close()
		if !strings.Contains(string(page), want) {
			t.Errorf("%s: no %q in %s (%v)", link, want, page, err)
		}
	}
}

func TestDashboardLinks(t *testing.T) {
	tier.Nightly(t)
	t.Parallel()
	dir := t.TempDir()
	if r := runProcess(t, dir, "", "dashboard"); r.code != exitUnreachable {
		t.Errorf("without a farm: %+v", r)
	}
	checkLink(t, startForLink(t, dir, "dev", "-n", "1"))
	checkLink(t, startForLink(t, dir, "dashboard"))
	local, err := localfarm.Attach(t.Context(), filepath.Join(dir, localDir))
	if err != nil {
		t.Fatal(err)
	}
	defer local.Release()
	node := "http://" + local.HTTP[0]
	checkLink(t, runProcess(t, dir, "", "dashboard", "--url", node).out)
	for _, flags := range [][]string{{"--port", "65536"}, {"--url", "farm"}, {"--url", node, "--port", "1"}} {
		if r := runProcess(t, dir, "", append([]string{"dashboard"}, flags...)...); r.code != exitUsage {
			t.Errorf("%q: %+v", flags, r)
		}
	}
}
