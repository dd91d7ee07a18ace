package main

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"farm/internal/base/net/ports/portstest"
	"farm/internal/testutil/tier"
)

// groupUse is a command line with a group of namespaces, and its outcome.
type groupUse struct {
	line string // without spaces in its arguments
	code int
	text string // a part of the output
}

const refusedGroup = "is a group of namespaces, but"

// groupUses has each verb that takes a namespace. The lines run in this order. At first, c0, c1, c2
// and other each have a failed task and a delayed one, and so has a private namespace.
var groupUses = []groupUse{
	{"task list --ns c* --state queued -o {{.id}}", 0, "later-c0\nlater-c1\nlater-c2\n"},
	{"task cancel --ns c{0..1}", 0, "cancelled 2 tasks"},
	{"task cancel --ns *", 0, "cancelled 2 tasks"},
	{"task remove --ns c0,o*", 0, "removed 2 tasks"},
	{"task retry --accept seen,no-namespace --ns c?", 0, "retried 2 tasks"},
	{"task cancel --ns c0,", exitUsage, "empty name"},
	{"set c{0..2} n 1", 0, ""},
	{"exec c0,c1 n++", 0, ""},
	{"submit --id up --ns c* -c n++", 0, ""},
	{"ns undo --id up c*", 0, "restored c{0..2}"},
	{"get c* n", 0, "c0: 2\nc1: 2\nc2: 1\n"},
	{"scatter c* xs list.json", 0, "3 elements in 3 namespaces"},
	{"gather c{2..1} xs", 0, "[3,2]"},
	{"remove c* xs", 0, ""},
	{"logs --ns c1,c2", 0, "cell in c2, succeeded"},
	{"ns show c1,c2", 0, "\nc2:\n"},
	{"ns history c{1..2}", 0, "c2\n"},
	{"ns history -o {{.namespace}} c*", 0, "c1\nc2\n"},
	{"ns fork c0 d{0..1}", 0, ""},
	{"ns export c2 c2.ns", 0, ""},
	{"ns import d2,d3 c2.ns", 0, ""},
	{"get d* n", 0, "d0: 2\nd1: 2\nd2: 1\nd3: 1\n"},
	{"ns remove d{1..2}", 0, ""},
	{"ns list -o {{.name}} d{0..9},c1", 0, "c1\nd0\nd3\n"},
	{"token create --ns c0,d*", 0, ""},
	{"call c* Account.Show", exitFailed, "namespace c0 has no deployment"},

	{"ns fork c* e", exitUsage, refusedGroup},
	{"ns export c* all.ns", exitUsage, refusedGroup},
	{"ns restore --version 1 c*", exitUsage, refusedGroup},
	{"restore --ns c* backup", exitUsage, refusedGroup},
	{"restore --ns c0 --as e,f backup", exitUsage, refusedGroup},
	{"repl c*", exitUsage, refusedGroup},
	{"cron add --ns c* -c 1 nightly @daily", exitUsage, refusedGroup},
	{"map --fold c*:Add --call F --grid n=1 fold.go", exitUsage, refusedGroup},
	{"run --fold c*:Add --grid n=1 -- true", exitUsage, refusedGroup},
	{"token create --ns c{0..1}", exitUsage, "not a valid pattern"},
	{"deploy --ns c{0..1} .", exitUsage, "one pattern"},
}

func TestEveryVerbWithANamespaceHasAGroupUse(t *testing.T) {
	takesNamespace := regexp.MustCompile(`\bNS\b|--ns `)
	for _, p := range visiblePages() {
		if len(p.Command.Subcommands) > 0 {
			continue
		}
		usage := p.Command.UsageText
		for _, f := range p.Command.Flags {
			form, _, _ := strings.Cut(f.String(), "\t")
			usage += " " + form
		}
		isUsed := slices.ContainsFunc(groupUses, func(u groupUse) bool { return strings.HasPrefix(u.line, p.Path+" ") })
		if takesNamespace.MatchString(usage) && !isUsed {
			t.Errorf("farm %s must accept or refuse a group: add it to groupUses", p.Path)
		}
	}
}

// startSecuredNode starts a farm of one node, and returns its administrator and its address.
func startSecuredNode(t *testing.T, flags ...string) (admin user, addr string) {
	ports := portstest.Reserve(t, 2)
	secret := filepath.Join(t.TempDir(), "secret")
	newUser(t).want(0, "", "secret", "create", secret)
	flags = append(flags, "--data", t.TempDir(), "--listen", ports[0], "--raft", ports[1], "--secret", secret)
	awaitReady(t, startNode(t.Context(), t, "", flags...))
	return newUser(t, "FARM_ADDR="+ports[0], "FARM_TOKEN_FILE="+secret), ports[0]
}

func TestVerbsTakeGroups(t *testing.T) {
	tier.Gate(t)
	t.Parallel()
	admin, addr := startSecuredNode(t)
	os.WriteFile(filepath.Join(admin.dir, "list.json"), []byte("[1,2,3]"), 0o600)
	for _, name := range []string{"c0", "c1", "c2", "other", ""} {
		admin.want(exitFailed, "panic", "submit", "--ns", name, "--id", "bad-"+name, "-c", "panic(1)")
		admin.want(0, "", "submit", "--ns", name, "--id", "later-"+name, "--detach", "--delay", "1h", "-c", "1")
	}
	limited := newUser(t, "FARM_ADDR="+addr, "FARM_TOKEN="+admin.want(0, "", "token", "create", "--role", "run", "--ns", "c1"))
	for _, c := range []struct {
		user        user
		flags, want string
	}{
		{admin, "--ns *", "bad-other bad-c2 bad-c1 bad-c0"},
		{admin, "--ns c{1..5} --cause panic", "bad-c2 bad-c1"}, // a cause needs the index
		{admin, "--ns x*", ""},
		{limited, "--ns *", "bad-c1"},
		{limited, "--ns c0,c1 --cause panic", "bad-c1"},
	} {
		got := c.user.want(0, "", strings.Fields("task list --state failed -o {{.id}} "+c.flags)...)
		if !slices.Equal(strings.Fields(got), strings.Fields(c.want)) {
			t.Errorf("%s lists %q, want %s", c.flags, got, c.want)
		}
	}
	limited.want(0, "cancelled 0 tasks", "task", "cancel", "--ns", "c0,o*")
	for _, use := range groupUses {
		admin.want(use.code, use.text, strings.Fields(use.line)...)
	}
	if got := limited.want(0, "", "ns", "list", "-o", "{{.name}}", "c{0..2}"); got != "c1" {
		t.Errorf("the token for c1 lists %q", got)
	}
}

func TestGatherWarnsOfDroppedFields(t *testing.T) {
	tier.Nightly(t)
	t.Parallel()
	admin, _ := startSecuredNode(t)
	admin.want(0, "", "exec", "c{0..1}", "ps := []struct{ X, mass float64 }{{1, 2.5}}")
	if got := admin.want(0, "", "gather", "c*", "ps"); got != `[{"X":1,"mass":2.5},{"X":1,"mass":2.5}]` {
		t.Errorf("gather prints %s", got)
	}
	admin.want(0, "", "exec", "c*", `import "math/rand/v2"; qs := []struct{ X float64; source *rand.PCG }{{1, rand.NewPCG(1, 2)}}`)
	if got := admin.want(0, "source", "gather", "c*", "qs"); got != `[{"X":1,"source":{}},{"X":1,"source":{}}]` {
		t.Errorf("gather prints %s", got)
	}
}

func TestRemedyForFractionsWorks(t *testing.T) {
	tier.Nightly(t)
	t.Parallel()
	admin, _ := startSecuredNode(t)
	for _, c := range []struct{ key, whole, fraction, remedy string }{
		{"dt", "1", "0.5", "var dt float64"},
		{"xs", "[1]", "[1,0.5]", "var xs []float64"},
	} {
		admin.want(0, "", "set", "c{0..1}", c.key, c.whole)
		admin.want(exitUsage, c.remedy, "set", "c*", c.key, c.fraction)
		admin.want(0, "", "exec", "c*", c.remedy)
		admin.want(0, "", "set", "c*", c.key, c.fraction)
		admin.want(0, c.fraction, "get", "c1", c.key)
	}
}
