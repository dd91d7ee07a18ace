package main

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"farm/internal/api"
	"farm/internal/base/net/ports/portstest"
	"farm/internal/credential"
	"farm/internal/testutil/tier"
	"farm/tasks"
)

func TestNewFarmNeedsSecretOrOpen(t *testing.T) {
	tier.Gate(t)
	t.Parallel()
	u, ports := newUser(t), portstest.Reserve(t, 4)
	settings := func(i int, more ...string) []string {
		return append(more, "--data", filepath.Join(u.dir, fmt.Sprint("n", i)), "--listen", ports[i], "--raft", ports[2+i], "--http", "off", "--no-work")
	}
	start := func(args []string) *runningNode {
		n := startNodeWith(t.Context(), t, "FARM_NODE_OPEN=false", args...)
		awaitReady(t, n)
		return n
	}
	asFounder := []string{"--join", ports[0] + "," + ports[1], "--bootstrap-expect", "2"}
	for _, more := range [][]string{nil, {"--check"}, asFounder} {
		u.want(exitUsage, "--secret farm.secret. Or add --open", slices.Concat([]string{"node"}, settings(0), more)...)
	}
	if files, _ := os.ReadDir(u.dir); len(files) > 0 {
		t.Fatalf("a refused node has written %v", files)
	}

	// A start that fails leaves a folder without a farm.
	u.want(exitFailed, "boltdb", settings(0, "node", "--open", "--log-store", "none")...)
	u.want(exitUsage, "a new farm needs a secret", settings(0, "node")...)

	const warning = "this farm is open"
	first := start(settings(0, "--open"))
	first.stop()
	again := start(settings(0))
	u.want(exitFailed, "the data folder is in use", settings(0, "node")...) // systemd does not restart after exitRefused
	start(settings(1, asFounder...)).stop()
	again.stop()
	if strings.Contains(first.errs.String(), warning) || !strings.Contains(again.errs.String(), warning) {
		t.Errorf("only the node without --open must warn:\n%s\n%s", &first.errs, &again.errs)
	}
}

// withToken returns a user in the folder of an administrator, and its new token.
func (u user) withToken(name string, flags ...string) (user, string) {
	u.t.Helper()
	token := u.want(0, "", slices.Concat([]string{"token", "create"}, flags, []string{name})...)
	return user{u.t, u.dir, append(slices.Clone(u.env), "FARM_TOKEN_FILE=", "FARM_TOKEN="+token)}, token
}

func TestValuesOfEnvStayWithTheirToken(t *testing.T) {
	tier.Gate(t)
	t.Parallel()
	needSandbox(t)
	const key, hidden = "sk-live-1234", "API_KEY=[hidden by farm]"
	admin, addr := startSecuredNode(t, "--allow", "commands", "--work-dir", t.TempDir())
	ann, _ := admin.withToken("ann", "--allow", "commands")
	bob, bobsToken := admin.withToken("bob", "--allow", "commands")
	reader, _ := admin.withToken("reader")
	os.WriteFile(filepath.Join(admin.dir, "notes.txt"), []byte("old"), 0o600)
	job := []string{"run", "--id", "fetch", "--here", "--shell", "--env", "API_KEY=" + key, "--env", "FILE=notes.txt", "--", "test -n $API_KEY && cat $FILE"}
	ann.want(0, "old", job...)
	ann.want(0, "", "cron", "add", "--env", "API_KEY="+key, "nightly", "@yearly", "--", "sh", "-c", "test ${#API_KEY} = 12")
	ann.want(exitFailed, "", "run", "--id", "fails", "--env", "API_KEY="+key, "--", "false")
	scheduled := bob.want(0, "", "cron", "run-now", "nightly")
	bob.want(0, "", "task", "wait", scheduled) // the worker has got the value

	views := [][]string{{"task", "show", "fetch.0"}, {"task", "show", scheduled}, {"task", "show", "fails.0"}, {"cron", "show", "nightly"}}
	for _, view := range views {
		admin.want(0, key, view...)
		ann.want(0, key, view...)
		reader.want(0, hidden, view...)
	}
	checkAnswersLack(t, addr, bobsToken, key)

	// Another token can repeat the job, and still notices an edited file.
	bob.want(0, "old", job...)
	os.WriteFile(filepath.Join(admin.dir, "notes.txt"), []byte("edited"), 0o600)
	bob.want(exitRefused, "notes.txt", job...)

	c, err := tasks.Options{Token: bobsToken}.Dial(t.Context(), addr)
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	read, err := c.GetSchedule(t.Context(), "nightly")
	if err == nil {
		_, err = c.Schedule(t.Context(), tasks.Schedule{Name: "nightly", Spec: "@monthly", Task: read.Task, Replace: true})
	}
	if !errors.Is(err, tasks.ErrInvalid) || !strings.Contains(err.Error(), "give the real value") {
		t.Errorf("a schedule with a hidden value: %v", err)
	}

	// Work that passes to another token does not bring its values.
	admin.want(0, "", "token", "remove", "ann")
	admin.want(0, "", "cron", "hand-over", "--to", "bob", "nightly")
	bob.want(0, "", "job", "retry", "fails")
	bob.want(0, "bob.", "task", "show", "-o", "{{.by}}", "fails.0/r1")
	bob.want(0, hidden, "task", "show", "fails.0/r1")
	bob.want(0, hidden, "cron", "show", "nightly")
	bob.want(0, hidden, "task", "show", bob.want(0, "", "cron", "run-now", "nightly"))
	bob.want(0, "", "cron", "add", "--replace", "--env", "API_KEY=own", "nightly", "@yearly", "--", "true")
	bob.want(0, "API_KEY=own", "cron", "show", "nightly")
}

// checkAnswersLack checks the whole answers of a node about the job fetch and the schedule nightly,
// because a client does not print all their fields.
func checkAnswersLack(t *testing.T, addr, tokenText, secret string) {
	token, _ := credential.Parse(tokenText)
	conn, err := credential.Dial(addr, token.Handshake)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	for _, call := range []*api.Call{
		{Op: &api.Call_GetWork{GetWork: &api.GetWork{Task: "fetch.0"}}},
		{Op: &api.Call_GetTask{GetTask: &api.GetTask{Id: "fetch.0", Inputs: true, Options: true}}},
		{Op: &api.Call_ListMapTasks{ListMapTasks: &api.ListMapTasks{Job: "fetch", Inputs: 1}}},
		{Op: &api.Call_GetJob{GetJob: &api.GetJob{Id: "fetch", Inspect: true}}},
		{Op: &api.Call_ListTasks{ListTasks: &api.ListTasks{}}},
		{Op: &api.Call_ListSchedules{ListSchedules: &api.ListSchedules{}}},
		{Op: &api.Call_ChangeSchedule{ChangeSchedule: &api.ChangeSchedule{Name: "nightly", Change: "pause"}}},
	} {
		r, err := api.NewFarmClient(conn).One(t.Context(), call)
		if err != nil || r.Error != nil || strings.Contains(r.String(), secret) {
			t.Errorf("%v: %v, %v", call, r, err)
		}
	}
}

func TestSecretsMakeTheirOutputFilePrivate(t *testing.T) {
	tier.Gate(t)
	t.Parallel()
	ports := portstest.Reserve(t, 2)
	awaitReady(t, startNode(t.Context(), t, "", "--data", t.TempDir(), "--listen", ports[0], "--raft", ports[1]))
	u := newUser(t, "FARM_ADDR="+ports[0])
	u.want(0, "", "set", "a", "x", "1")
	for _, c := range []struct {
		line string
		mode os.FileMode
	}{
		{"secure", 0o600}, {"token create ann", 0o600}, {"token create --json bob", 0o600}, {"secret create -", 0o600},
		{"backup key -", 0o600}, {"backup -", 0o600}, {"ns export a -", 0o600}, {"ns export a /dev/stdout", 0o600},
		{"token list", 0o644}, {"token authority", 0o644}, {"backup key private.key", 0o644},
	} {
		out, err := os.Create(filepath.Join(t.TempDir(), "out"))
		if err != nil {
			t.Fatal(err)
		}
		defer out.Close()
		out.Chmod(0o644)
		cmd := farmProcess(t.Context(), u.dir, strings.Fields(c.line)...)
		cmd.Env, cmd.Stdout = append(cmd.Env, u.env...), out
		err = cmd.Run()
		if info, _ := out.Stat(); err != nil || info.Size() == 0 || info.Mode() != c.mode {
			t.Errorf("farm %s: %v, %d bytes with the mode %v", c.line, err, info.Size(), info.Mode())
		}
	}
}

func TestColleagueReadsThatAnIDIsTaken(t *testing.T) {
	tier.Gate(t)
	t.Parallel()
	admin, _ := startSecuredNode(t)
	ann, _ := admin.withToken("ann", "--role", "run", "--ns", "ann*")
	bob, _ := admin.withToken("bob", "--role", "run", "--ns", "bob*")
	os.WriteFile(filepath.Join(admin.dir, "f.go"), []byte("func f(n int) int { return n }"), 0o600)
	for i, line := range []string{
		"exec --id ID NS 1",
		"exec --id ID NS{0..1} 1",
		"exec --id ID --messages NS 1",
		"exec --id ID --rounds 2 NS{0..1} 1",
		"map --id ID --call f --grid n=1..2 f.go",
		"cron add --ns NS -c 1 ID @yearly",
	} {
		args := func(id, namespace string) []string {
			return strings.Fields(strings.NewReplacer("ID", id, "NS", namespace).Replace(line))
		}
		id := fmt.Sprint("sim", i)
		ann.want(0, "", args(id, "ann")...)
		bob.want(exitRefused, "is taken by", args(id, "bob")...)
		bob.want(0, "", args("other-"+id, "bob")...)
	}
	bob.want(exitRefused, "does not apply to namespace ann", "exec", "--id", "free", "ann", "1")
}
