package dashboard

import (
	"html"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"

	"farm/internal/testutil/tier"
	"farm/tasks"
)

func TestTypoLeavesNothingToRetry(t *testing.T) {
	tier.Nightly(t)
	f, ns := sharedFarm(t), tasks.NewID()
	u := f.signIn(t, f.nodes.Token())
	run := func(source string) { u.post("ns-exec?name="+ns, url.Values{"source": {source}}) }
	ids := func(state tasks.State) (list []string) {
		for _, i := range must(f.List(t.Context(), tasks.Filter{Namespace: ns, State: state}))(t) {
			list = append(list, i.ID)
		}
		return list
	}
	settled := func(failed int) bool {
		return eventually(func() bool {
			return len(ids(tasks.Queued))+len(ids(tasks.Running)) == 0 && len(ids(tasks.Failed)) == failed
		})
	}
	run("balance := 100")
	must(f.SetQueue(t.Context(), "default", tasks.QueueChange{Paused: new(true)}))(t) // the cell ends after its request
	run("balance -= 30; fmt.Println(balance)")
	must(f.SetQueue(t.Context(), "default", tasks.QueueChange{Paused: new(false)}))(t)
	if !settled(0) {
		t.Fatalf("failed tasks: %q", ids(tasks.Failed))
	}
	if _, page := u.get("namespace?name=" + ns); !strings.Contains(page, "undefined: fmt") {
		t.Errorf("the notebook does not show the error: %s", page)
	}

	// The first of these is the typo of a dashboard that was killed. The second belongs to a
	// program.
	for _, id := range []string{cellPrefix + ns, "batch-" + ns} {
		if _, err := f.Run(t.Context(), tasks.Task{ID: id, Namespace: ns, Source: "balance -= fee"}); err == nil {
			t.Fatal("the cell compiles")
		}
	}
	run(`import "fmt"; balance -= 30; fmt.Println(balance)`)
	if !settled(1) || ids(tasks.Failed)[0] != "batch-"+ns {
		t.Fatalf("failed tasks: %q", ids(tasks.Failed))
	}
	check(t, f.Drop(t.Context(), "batch-"+ns))
}

func TestPagesShowMatricesAndPrivateFields(t *testing.T) {
	tier.Nightly(t)
	f := sharedFarm(t)
	u, ns := f.signIn(t, f.nodes.Token()), f.Namespace(tasks.NewID())
	cell := must(ns.Exec(t.Context(), `import "gonum.org/v1/gonum/mat"
type point struct{ x, y int }
p, list := point{471147, 2}, []point{{5, 6}}
m := mat.NewDense(2, 2, []float64{1, 2, 3, 4.5})
m.T()`))(t)
	const object, table, matrix, result = `{"x":471147,"y":2}`, "<th>x</th><th>y</th>", "<td>3</td><td>4.5</td>", "<td>2</td><td>4.5</td>"
	variable := "variable?ns=" + ns.Name() + "&name="
	for address, parts := range map[string][]string{
		variable + "p": {object}, variable + "list": {table}, variable + "m": {matrix}, "task?id=" + cell.ID: {result},
		"result?task=" + cell.ID: {result}, "namespace?name=" + ns.Name(): {object, table, matrix, result},
	} {
		_, page := u.get(address)
		for _, part := range parts {
			if !strings.Contains(html.UnescapeString(page), part) {
				t.Errorf("%s lacks %s", address, part)
			}
		}
		if strings.Contains(page, "has data") {
			t.Errorf("%s warns of a field that it shows", address)
		}
	}
}

func TestTokensNeverCrossAPlainProxy(t *testing.T) {
	for _, c := range []struct {
		public, request, origin, site string
		takes                         bool
	}{
		{"http://ops.test", "http://ops.test", "http://ops.test", "", false},
		{"http://ops.test", "http://127.0.0.1:1", "http://ops.test", "", false},
		{"http://ops.test", "https://127.0.0.1:1", "http://ops.test", "", false},
		{"http://ops.test", "http://127.0.0.1:1", "", "", false},
		{"http://ops.test", "http://127.0.0.1:1", "null", "", false},
		{"https://ops.test", "http://ops.test", "http://ops.test", "", false},
		{"http://ops.test", "http://127.0.0.1:1", "", "none", true},
		{"http://ops.test", "http://127.0.0.1:1", "http://127.0.0.1:1", "same-origin", true},
		{"https://ops.test", "http://127.0.0.1:1", "https://ops.test", "same-origin", true},
		{"http://localhost:2", "http://127.0.0.1:1", "", "", true},
	} {
		s := New(t.Context(), Setup{URL: must(ParseURL(c.public))(t), Nodes: []string{"127.0.0.1:1"}})
		send := func(method, path string) string {
			r, w := httptest.NewRequest(method, c.request+path, nil), httptest.NewRecorder()
			r.Header.Set("Origin", c.origin)
			r.Header.Set(siteHeader, c.site)
			s.ServeHTTP(w, r)
			return w.Body.String()
		}
		if asks := strings.Contains(send(http.MethodGet, "/login"), `name="token"`); asks != c.takes {
			t.Errorf("%+v: the page asks for a token: %v", c, asks)
		}
		for _, path := range []string{"/login", "/link"} {
			if answer := send(http.MethodPost, path); strings.Contains(answer, "the token is missing") != c.takes {
				t.Errorf("%+v: %s answers %s", c, path, answer)
			}
		}
	}
}
