package dashboard

import (
	"cmp"
	"errors"
	"html"
	"io"
	"net/http"
	"net/http/cookiejar"
	"net/http/httptest"
	"net/url"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"farm/internal/testutil/tier"
	"farm/tasks"
)

// httpUser makes requests without a browser. It keeps cookies and follows redirects.
type httpUser struct {
	t      testing.TB
	home   string
	client *http.Client
}

func (f *sampleFarm) stranger(t testing.TB) *httpUser {
	return &httpUser{t, f.home, &http.Client{Jar: must(cookiejar.New(nil))(t), Timeout: patience}}
}

func (f *sampleFarm) signIn(t testing.TB, token string) *httpUser {
	t.Helper()
	u := f.stranger(t)
	if status, page := u.post("login", url.Values{"token": {token}}); status != http.StatusOK {
		t.Fatalf("sign in: %d %s", status, page)
	}
	return u
}

func (f *sampleFarm) newToken(t testing.TB, o tasks.TokenOptions) (token, id string) {
	token, info, err := f.CreateToken(t.Context(), o)
	check(t, err)
	return token, info.ID
}

func (u *httpUser) send(method, path string, form url.Values, headers ...string) *http.Response {
	r := must(http.NewRequestWithContext(u.t.Context(), method, u.home+path, strings.NewReader(form.Encode())))(u.t)
	r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	for pair := range slices.Chunk(headers, 2) {
		r.Header.Set(pair[0], pair[1])
	}
	return must(u.client.Do(r))(u.t)
}

func (u *httpUser) read(r *http.Response) (status int, body string) {
	defer r.Body.Close()
	return r.StatusCode, string(must(io.ReadAll(r.Body))(u.t))
}

func (u *httpUser) get(path string, headers ...string) (int, string) {
	return u.read(u.send(http.MethodGet, path, nil, headers...)) //nolint:bodyclose // read closes it
}

func (u *httpUser) post(path string, form url.Values) (int, string) {
	return u.read(u.send(http.MethodPost, path, form)) //nolint:bodyclose // read closes it
}

func TestGuards(t *testing.T) {
	s := New(t.Context(), Setup{URL: must(ParseURL("https://Ops.test/farm"))(t)})
	expect := func(want int, method, host, path string, headers ...string) {
		t.Helper()
		r, w := httptest.NewRequest(method, path, nil), httptest.NewRecorder()
		r.Host = host
		for pair := range slices.Chunk(headers, 2) {
			r.Header.Set(pair[0], pair[1])
		}
		s.ServeHTTP(w, r)
		if policy := w.Header().Get("Content-Security-Policy"); w.Code != want || !strings.HasPrefix(policy, "default-src 'none'") || strings.Contains(policy, "unsafe") {
			t.Errorf("%s %s%s %q: status %d, want %d; policy %q", method, host, path, headers, w.Code, want, policy)
		}
	}
	for _, host := range []string{"ops.test", "OPS.test:443", "localhost:1", "127.0.0.1", "[::1]:1"} {
		expect(200, "GET", host, "/farm/login")
		expect(200, "GET", host, "/static/style.css")
	}
	for _, host := range []string{"", "other.test", "ops.test.other.test", "127.0.0.1.other.test"} {
		expect(421, "GET", host, "/farm/login", "X-Forwarded-Host", "ops.test")
	}
	for name := range pages {
		expect(401, "GET", "ops.test", "/farm/"+name, "Sec-Fetch-Site", "cross-site", "Sec-Fetch-Dest", "document")
		expect(401, "GET", "ops.test", "/farm/"+name, "Accept", eventStream)
		expect(403, "GET", "ops.test", "/farm/"+name, "Sec-Fetch-Site", "same-site", "Sec-Fetch-Dest", "empty")
	}
	for name := range actions {
		expect(401, "POST", "127.0.0.1", "/farm/"+name, "Origin", "https://ops.test")
		expect(403, "POST", "ops.test", "/farm/"+name, "Origin", "https://other.test")
		expect(403, "POST", "ops.test", "/farm/"+name, "Sec-Fetch-Site", "same-site")
		expect(404, "GET", "ops.test", "/farm/"+name)
		expect(405, "DELETE", "ops.test", "/farm/"+name)
	}
	expect(401, "GET", "ops.test", "/farm/picture")
	expect(404, "POST", "ops.test", "/other/link")
	expect(303, "GET", "ops.test", "/farm")
	expect(404, "GET", "ops.test", "/static/../templates/login.html")
}

func TestLinkWorksOnce(t *testing.T) {
	tier.Gate(t)
	f := sharedFarm(t)
	_, code, _ := strings.Cut(must(f.pages.Link(t.Context(), f.Client))(t), "#")
	first, second := f.stranger(t), f.stranger(t)
	if status, _ := second.get("", "Cookie", f.pages.cookieName+"="+code); status != http.StatusUnauthorized {
		t.Errorf("the code as a cookie: %d", status)
	}
	answer := first.send(http.MethodPost, "login", url.Values{"code": {code}})
	cookie := answer.Request.Response.Cookies()[0]
	if status, _ := first.read(answer); status != http.StatusOK || !cookie.HttpOnly || cookie.SameSite != http.SameSiteLaxMode {
		t.Errorf("first use: %d, %v", status, cookie)
	}
	if sent := first.client.Jar.Cookies(f.pages.publicURL.JoinPath("../other")); len(sent) > 0 {
		t.Errorf("other paths receive %v", sent)
	}
	// The server could find the token of this farm by itself, so an empty form is a case too.
	for _, form := range []url.Values{{"code": {code}}, {"code": {cookie.Value}}, {"token": {" "}}, {}} {
		if status, _ := second.post("login", form); status != http.StatusForbidden {
			t.Errorf("%v: %d", form, status)
		}
	}
	first.post("logout", nil)
	if status, _ := second.get("", "Cookie", cookie.Name+"="+cookie.Value); status != http.StatusUnauthorized {
		t.Errorf("after signing out: %d", status)
	}
}

func TestRequestLinkProtectsTheToken(t *testing.T) {
	web := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path != "/moved/link" {
			t.Errorf("the token has reached %s", r.URL)
		}
		http.Redirect(w, r, "/elsewhere", http.StatusTemporaryRedirect)
	}))
	defer web.Close()
	if link, err := RequestLink(t.Context(), web.URL+"/moved", "token"); err == nil {
		t.Errorf("a redirect: %s", link)
	}
	// 0.0.0.0 is not a loopback address, but leads to the same server.
	if _, err := RequestLink(t.Context(), strings.Replace(web.URL, "127.0.0.1", "0.0.0.0", 1), "token"); !errors.Is(err, errPlainText) {
		t.Errorf("plain text: %v", err)
	}
}

func TestRightsOfTheToken(t *testing.T) {
	tier.Gate(t)
	f := sharedFarm(t)
	readToken, _ := f.newToken(t, tasks.TokenOptions{})
	narrowToken, _ := f.newToken(t, tasks.TokenOptions{Role: tasks.RoleRun, Namespaces: []string{"own-*"}})
	reader, narrow := f.signIn(t, readToken), f.signIn(t, narrowToken)
	for _, p := range samplePages {
		if status, page := reader.get(p.path); status != http.StatusOK || strings.Contains(page, "popovertarget") {
			t.Errorf("a reader at %s: %d %s", p.name, status, page)
		}
		_, page := narrow.get(p.path) // the answers for the reader are in a cache now
		for _, secret := range []string{"connection refused", "Lisbon", "converge", "discount"} {
			if strings.Contains(page, secret) {
				t.Errorf("%s shows %q to a token for other namespaces", p.name, secret)
			}
		}
	}
	for _, action := range []string{
		"task-retry?id=invoice-0", "task-remove?id=invoice-0", "task-cancel?id=reminder", "job-retry?id=sweep", "ns-exec?name=shop&source=1",
		"ns-restore?name=shop&version=1", "ns-fork?name=shop&to=own-copy", "queue-pause?name=mail", "schedule-run?name=report", "worker-drain?id=app-1",
	} {
		for _, u := range []*httpUser{reader, narrow} {
			if _, page := u.post(action, nil); !strings.Contains(page, "notice bad") || !strings.Contains(page, "denied") {
				t.Errorf("%s was not refused: %s", action, page)
			}
		}
	}
}

func TestLookingAtAVariableRunsNoCode(t *testing.T) {
	tier.Nightly(t)
	f := sharedFarm(t)
	ns := f.Namespace(tasks.NewID())
	must(ns.Exec(t.Context(), `type T struct{ N int }
func (T) MarshalJSON() ([]byte, error) { return []byte("0"), nil }
v := T{12345}`))(t)
	if _, page := f.signIn(t, f.nodes.Token()).get("variable?name=v&ns=" + ns.Name()); !strings.Contains(page, ":12345}") {
		t.Error(page)
	}
	if list := must(f.List(t.Context(), tasks.Filter{Namespace: ns.Name()}))(t); len(list) != 1 {
		t.Errorf("the namespace has %d tasks", len(list))
	}
	if _, err := ns.Peek(t.Context(), "v", 4); !errors.Is(err, tasks.ErrLimit) {
		t.Errorf("beyond the limit: %v", err)
	}
}

func TestFiltersAndMistakes(t *testing.T) {
	tier.Nightly(t)
	f := sharedFarm(t)
	u := f.signIn(t, f.nodes.Token())
	for path, want := range map[string]string{
		"tasks?key=acme":                          ">12 tasks<",
		"tasks?key=acme&since=24h":                ">12 tasks<",
		"tasks?key=acme&until=24h":                ">0 tasks<",
		"tasks?key=acme&worker=n1":                ">0 tasks<",
		"tasks?label=zone=eu":                     ">1 task<",
		"tasks?ns=shop&cause=compile":             ">1 task<",
		"tasks?job=sweep":                         ">60 tasks<",
		"tasks?error=converge&job=sweep":          ">1 task<",
		"tasks?since=yesterday":                   "neither an age",
		"tasks?by=alice":                          "is not the ID of a token",
		"tasks?label=gpu":                         "KEY=VALUE",
		"tasks?state=bored":                       "not a state",
		"tasks?cursor=x":                          "invalid",
		"tasks?queue=%ff":                         "invalid",
		"confirm?verb=remove&state=queued":        "does not apply",
		"change":                                  "no longer knows",
		"task?id=nothing":                         "Not Found",
		"job?id=sweep&from=9999":                  "Previous",
		"queues?from=-1":                          "whole number",
		"stream?window=long":                      "not a duration",
		"stream?queue=nothing":                    "no attempt",
		"namespace?name=new":                      "does not exist",
		"picture?ns=shop&name=sales":              "not an image",
		"variable?ns=shop&name=demand&from=99999": "Previous",
	} {
		if status, page := u.get(path); status >= 500 || !strings.Contains(page, want) {
			_, content, _ := strings.Cut(page, "<h1>")
			t.Errorf("%s: status %d, and no %q in %.2000s", path, status, want, content)
		}
	}
	if status, _ := u.post("ns-exec?name=shop", url.Values{"source": {strings.Repeat("x", MaxFormBytes)}}); status != http.StatusBadRequest {
		t.Errorf("a large form: %d", status)
	}
}

func TestRevokedTokenIsSignedOut(t *testing.T) {
	tier.Nightly(t)
	f := sharedFarm(t)
	token, id := f.newToken(t, tasks.TokenOptions{})
	u := f.signIn(t, token)
	must(f.RemoveToken(t.Context(), id))(t)
	if !eventually(func() bool {
		f.pages.logins.expire()
		status, _ := u.get("")
		return status == http.StatusUnauthorized
	}) {
		t.Error("the login has stayed")
	}
}

// between returns the unescaped text between two marks of a page.
func between(page, start, end string) string {
	_, page, _ = strings.Cut(page, start)
	page, _, _ = strings.Cut(page, end)
	return html.UnescapeString(page)
}

func TestShownCommandsWork(t *testing.T) {
	tier.Gate(t)
	f := sharedFarm(t)
	u := f.signIn(t, f.nodes.Token())
	all := filterForm{"state": "failed", "since": "24h", "until": "2026-01-31T12:00:00Z", "label": "a=b,c=d", "error": "it's", "by": "x.3f9a12c4"}
	all["method"], all["source"] = "Account.Deposit", "timer"
	for _, field := range filterFields {
		all[field.Name] = cmp.Or(all[field.Name], "x")
	}
	paths := []string{all.At("tasks"), all.At("confirm?verb=remove"), "confirm?verb=cancel&state=running&until=2000-01-01T00:00:00Z", "stream"}
	for _, p := range samplePages {
		if p.name != "confirm" {
			paths = append(paths, p.path)
		}
	}
	for _, path := range paths {
		_, page := u.get(path)
		line := between(page, "Command line: </span><code>farm ", "</code>")
		shell := exec.CommandContext(t.Context(), "sh", "-c", `"$0" `+line, f.binary)
		shell.Env = append(os.Environ(), "FARM_ADDR="+f.nodes.Addrs()[0], "FARM_TOKEN="+f.nodes.Token())
		if out, err := shell.CombinedOutput(); err != nil || line == "" {
			t.Errorf("%s: farm %s: %v: %s", path, line, err, out)
		}
	}
}

func TestTextSearchContinues(t *testing.T) {
	tier.Nightly(t)
	f := sharedFarm(t)
	u, queue := f.signIn(t, f.nodes.Token()), tasks.NewID()
	f.fail(t, 2, "needle", tasks.Task{Queue: queue})
	f.fail(t, 2000, "hay", tasks.Task{Queue: queue}) // as many as one request examines
	f.fail(t, 1, "needle", tasks.Task{Queue: queue})
	for page, texts := range map[string][]string{
		"tasks":               {"1 task on this page", "2 tasks on this page"},
		"confirm?verb=remove": {"Remove at least 1 failed task?", "Remove 3 failed tasks?"},
	} {
		path := address(page, "state", "failed", "queue", queue, "error", "needle")
		for _, want := range texts {
			_, content := u.get(path)
			if got := between(content, "<h2>", "</h2>"); got != want {
				t.Errorf("%s: got %q, want %q", path, got, want)
			}
			path = between(content, `rel="next" href="`, `"`)
		}
	}
}
