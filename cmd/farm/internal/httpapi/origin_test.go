package httpapi

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"strings"
	"testing"

	"farm/internal/testutil/tier"
	"farm/localfarm"
	"farm/tasks"
)

func TestOpenFarmRefusesWebPages(t *testing.T) {
	tier.Nightly(t)
	f := startFarm(t, localfarm.ClusterOptions{Nodes: 1, Open: true})
	u := f.user(t, 0)
	u.send("PUT namespaces/open/variables/n", "1", 204)
	for _, header := range [][2]string{{"Origin", "https://example.com"}, {"Origin", "null"}, {"Referer", "https://example.com/"},
		{"Sec-Fetch-Site", "cross-site"}, {"Sec-Fetch-Site", "same-site"}, {"Host", "rebound.example.com"}} {
		u.with(header[0], header[1]).send("POST namespaces/open/exec", "n++", 403)
		u.with(header[0], header[1]).send("GET namespaces/open/variables/n", "", 403)
	}
	u.with("Origin", "https://example.com").send("OPTIONS tasks", "", 403)
	u.with("Sec-Fetch-Site", "none").send("GET namespaces/open/variables/n", "", 200, `"value":1`) // the address bar

	t.Run("Chromium", func(t *testing.T) {
		browser, err := exec.LookPath("chromium")
		if err != nil && os.Getenv("FARM_TEST_TOOLS") != "required" {
			t.Skip("needs chromium")
		}
		check(t, err)
		page := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			fmt.Fprintf(w, foreignPage, "http://"+f.nodes.HTTPAddrs()[0]+Prefix)
		}))
		defer page.Close()
		ctx, cancel := context.WithTimeout(t.Context(), patience)
		defer cancel()
		profile := must(os.MkdirTemp(testDir, "chromium"))(t)
		cmd := exec.CommandContext(ctx, browser, "--headless", "--no-sandbox", "--disable-background-networking", "--user-data-dir="+profile, "--dump-dom", page.URL)
		cmd.Env = append(os.Environ(), "XDG_CONFIG_HOME="+profile) // for its folder of crash reports
		shown := must(cmd.Output())(t)
		if !strings.Contains(string(shown), "<p>blocked blocked</p>") {
			t.Errorf("the page is %s", shown)
		}
		if list := must(f.List(t.Context(), tasks.Filter{Namespace: "intruder"}))(t); len(list) > 0 {
			t.Errorf("the page has submitted %+v", list[0])
		}
	})
}

// foreignPage tries to change and to read a farm. A browser sends both requests without asking the
// server first.
const foreignPage = `<!doctype html><meta name="referrer" content="no-referrer"><body><script>
function send(method, path, body) {
	const request = new XMLHttpRequest();
	request.open(method, %q + path, false);
	try { request.send(body); return request.responseText } catch { return "blocked" }
}
const p = document.createElement("p");
p.textContent = send("POST", "namespaces/intruder/exec", "n := 1") + " " + send("GET", "namespaces/open/variables/n");
document.body.append(p);
</script>`

func TestTokensNeedAPrivateWay(t *testing.T) {
	for _, c := range []struct {
		url, from string
		private   bool
	}{
		{"http://127.0.0.1/v1/tasks", "127.0.0.1:1", true},
		{"http://127.0.0.1/v1/tasks", "[::1]:1", true},
		{"http://127.0.0.1/v1/tasks", "192.0.2.1:1", false},
		{"https://127.0.0.1/v1/tasks", "192.0.2.1:1", true},
	} {
		r := httptest.NewRequestWithContext(t.Context(), http.MethodGet, c.url, nil)
		r.RemoteAddr = c.from
		r.Header.Set("Authorization", "Bearer secret")
		if token, err := new(Server).tokenOf(r); (err == nil) != c.private || (token == "secret") != c.private {
			t.Errorf("%s from %s: %q, %v", c.url, c.from, token, err)
		}
	}
}
