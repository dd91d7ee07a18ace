package main

import (
	"strings"
	"testing"

	"farm/internal/testutil/tier"
)

func TestTemplates(t *testing.T) {
	tier.Nightly(t)
	f := newFakeFarm(t)
	f.vars["c0"] = map[string]string{"x": `{"B": [1, 2.5], "A": "text"}`}
	run := func(args ...string) commandResult { t.Helper(); return farmCommand(t.Context(), t, f, "", args...) }
	run("get", "-o", "{{.key}}: {{.value.A}} {{index .value.B 1}} {{json .value}}", "c0", "x").check(t, 0, `x: text 2.5 {"A":"text","B":[1,2.5]}`+"\n", "")
	run("get", "-o", `{{join "+" .value.B}}{{"\n"}}`, "c0", "x").check(t, 0, "1+2.5\n", "")
	run("status", "-o", "{{.leader}}{{range .nodes}} {{.id}}:{{.pid}}{{end}} {{.tasks.succeeded}}").check(t, 0, "n1 n1:123 9\n", "")
	run("node", "list", "-o", "{{.id}} {{.version}}").check(t, 0, "n1 \n", "")
	// An empty optional field prints nothing, and an unknown field is an error.
	run("submit", "--id", "t", "-o", "<{{.namespace}}{{.error.kind}}>{{.value}}", "-c", "1 // value 7").check(t, 0, "<>7\n", "")
	if r := run("status", "-o", "{{.leeder}}"); r.code != exitUsage || r.out != "" || !strings.Contains(r.err, "leeder") {
		t.Errorf("%+v", r)
	}
	if r := run("submit", "-o", "{{.error.kind}}: {{.error.message}}", "-c", "1 // fail panic boom"); r.code != exitFailed || r.out != "panic: boom\n" {
		t.Errorf("%+v", r)
	}
	farmCommand(t.Context(), t, f, "{\"n\":1}\n{\"n\":2}\n", "map", "--call", "F", "-o", "n={{(index . 0).n}}", "testdata/f.cell").check(t, 0, "n=1\nn=2\n", "")
	if r := run("logs", "-f", "-o", "{{.id}}", "t"); r.code != exitUsage {
		t.Errorf("%+v", r)
	}
}
