package main

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"farm/internal/testutil/tier"
	"farm/tasks"
)

// withEnv returns the same user with a further environment variable.
func (u user) withEnv(setting string) user {
	u.env = append(slices.Clone(u.env), setting)
	return u
}

// wantEngines checks the engines that "farm ns list" shows for a group, as in "a=ssa b=yaegi".
func (u user) wantEngines(group, want string) {
	u.t.Helper()
	listed := u.want(0, "", "ns", "list", "-o", "{{.name}}={{.engine}}", group)
	if got := strings.Join(strings.Fields(listed), " "); got != want {
		u.t.Errorf("the engines are %q, want %q", got, want)
	}
}

// onlyForVM is a cell that yaegi refuses.
const onlyForVM = `import "encoding/xml"; len(xml.Header)`

// engineJob has the functions of a job. yaegi refuses Name only while it runs.
const engineJob = `import "fmt"
type In struct{ N int }
var total int
var format = "%T"
func Double(x In) int { return 2 * x.N }
func Name(x In) string { return fmt.Sprintf(format, x) }
func Add(n int) { total += n }
`

func TestEngineSetting(t *testing.T) {
	tier.Gate(t)
	t.Parallel()
	plain, _ := startSecuredNode(t)
	yaegi := plain.withEnv("FARM_ENGINE=yaegi")
	if err := os.WriteFile(filepath.Join(plain.dir, "job.go"), []byte(engineJob), 0o600); err != nil {
		t.Fatal(err)
	}
	checkEngineOfNamespaces(plain, yaegi)
	checkEngineOfSubtasks(plain, yaegi)
	checkEngineOfJobs(plain, yaegi)
	checkEngineOfRepeatedWork(plain, yaegi)
}

func checkEngineOfNamespaces(plain, yaegi user) {
	plain.want(0, "", "exec", "a0", "n := 1")
	plain.want(0, "", "set", "a1", "n", "1")
	yaegi.want(0, "", "set", "a{0..2}", "m", "2")
	yaegi.want(0, "", "exec", "a{0..3}", "k := 3")
	yaegi.want(0, "", "exec", "--engine", "vm", "a4", "k := 3")
	yaegi.want(0, "", "ns", "fork", "a0", "a5")
	plain.want(0, "", "set", "a6", "n", "1")
	yaegi.want(0, "", "set", "a7", "n", "1")
	plain.want(0, "", "exec", "a7", "n++")
	plain.wantEngines("a*", "a0=ssa a1=ssa a2=yaegi a3=yaegi a4=ssa a5=ssa a6=ssa a7=yaegi")
	plain.want(0, "\tyaegi\n", "ns", "list", "a2")

	yaegi.want(0, "39", "exec", "a0", onlyForVM)
	yaegi.want(exitRefused, "yaegi", "exec", "a2", onlyForVM)
	yaegi.want(exitRefused, "yaegi", "submit", "-c", onlyForVM)
	yaegi.want(0, "39", "submit", "--engine", "vm", "-c", onlyForVM)
	yaegi.want(exitRefused, "uses the engine vm, not yaegi", "exec", "--engine", "yaegi", "a0", "1")
}

func checkEngineOfSubtasks(plain, yaegi user) {
	const declare = `import "farm"
func Spawn(name string) { farm.Submit(farm.Task{ID: "to-" + name, Namespace: name, Source: "n := 1"}) }`
	plain.want(0, "", "exec", "b0,b1", declare)
	yaegi.want(0, "", "exec", "--messages", "b0", `Spawn("b1"); Spawn("b2"); _ = farm.Send("b1", "Spawn", "b3")`)
	plain.want(0, "", "exec", "b0", `Spawn("b4")`)
	for _, id := range []string{"to-b1", "to-b2", "to-b3", "to-b4"} {
		plain.want(0, "", "task", "wait", id)
	}
	plain.wantEngines("b*", "b0=ssa b1=ssa b2=yaegi b3=yaegi b4=ssa")
}

func checkEngineOfJobs(plain, yaegi user) {
	plain.want(0, "main.In", "map", "--call", "Name", "--grid", "N=1", "job.go")
	yaegi.want(exitFailed, "yaegi", "map", "--call", "Name", "--grid", "N=1", "job.go")

	plain.want(0, "", "exec", "c0", "n := 1")
	for _, name := range []string{"c0", "c1"} {
		yaegi.want(0, "", "map", "--call", "Double", "--fold", name+":Add", "--grid", "N=1..3", "job.go")
		plain.want(0, "12", "get", name, "total")
	}
	yaegi.want(0, "", "map", "--call", "Double", "--fold", "c2:Add", "--continue", "--grid", "N=1", "job.go")
	plain.wantEngines("c*", "c0=ssa c1=yaegi c2=yaegi")

	// A fold gets its new code even if the namespace has another engine than the job.
	changed := strings.Replace(engineJob, "total += n", "total += 100 * n", 1)
	if err := os.WriteFile(filepath.Join(plain.dir, "changed.go"), []byte(changed), 0o600); err != nil {
		plain.t.Fatal(err)
	}
	yaegi.want(0, "", "map", "--call", "Double", "--fold", "c0:Add", "--continue", "--grid", "N=1", "changed.go")
	plain.want(0, "212", "get", "c0", "total")
}

// checkEngineOfRepeatedWork repeats each command with the other setting.
func checkEngineOfRepeatedWork(plain, yaegi user) {
	for name, users := range map[string][]user{"d": {plain, yaegi}, "e": {yaegi, plain}} {
		for _, u := range users {
			u.want(0, "", "submit", "--id", name+"-task", "--ns", name+"0", "-c", "n := 1")
			u.want(0, "", "exec", "--id", name+"-loop", "--rounds", "2", name+"1", "n := 1")
			u.want(0, "", "cron", "add", "--ns", name+"2", "-c", "n := 1", name, "@yearly")
			u.want(0, "", "map", "--id", name+"-job", "--call", "Double", "--fold", name+"3:Add", "--grid", "N=1", "job.go")
		}
		plain.want(0, "", "task", "wait", plain.want(0, "", "cron", "run-now", name))
	}
	plain.wantEngines("d*", "d0=ssa d1=ssa d2=ssa d3=ssa")
	plain.wantEngines("e*", "e0=yaegi e1=yaegi e2=yaegi e3=yaegi")
}

func TestWrongSettingsStartNoFarm(t *testing.T) {
	tier.Nightly(t)
	for _, variable := range []string{"FARM_ENGINE", "FARM_LOG_STORE"} {
		u := newUser(t, variable+"=other")
		u.want(exitUsage, variable+`="other" is unknown`, "submit", "-c", "1")
		u.want(exitUsage, variable+`="other" is unknown`, "dev")
		if files, err := os.ReadDir(u.dir); err != nil || len(files) > 0 {
			t.Errorf("%s: the folder has %v, %v", variable, files, err)
		}
	}
}

func TestLocalFarmKeepsItsLogStore(t *testing.T) {
	tier.Nightly(t)
	t.Parallel()
	u := newUser(t)
	u.want(0, "", "set", "a", "n", "7")
	if got := u.withEnv("FARM_LOG_STORE=boltdb").want(0, `"farm dev --dir FOLDER", or stop this farm and remove`, "get", "a", "n"); got != "7" {
		t.Errorf("n is %q", got)
	}
}

// A Go value with a declared type gives its namespace code, and with it an engine.
func TestConnectFollowsEngineSetting(t *testing.T) {
	tier.Nightly(t)
	type Point struct{ X int }
	needSandbox(t)
	admin, addr := startSecuredNode(t, "--allow", "programs")
	ring, err := filepath.Abs("testdata/ring")
	if err != nil {
		t.Fatal(err)
	}
	admin.want(0, "", "deploy", "--ns", "object-*=Ring", ring)
	t.Setenv("FARM_ADDR", addr)
	t.Setenv("FARM_TOKEN", admin.want(0, "", "token", "create", "--role", "run"))
	t.Setenv("FARM_ENGINE", "other")
	if _, err := tasks.Connect(t.Context()); !errors.Is(err, tasks.ErrInvalid) || !strings.Contains(err.Error(), "FARM_ENGINE") {
		t.Errorf("a wrong engine gives %v", err)
	}
	t.Setenv("FARM_ENGINE", "yaegi")
	following, err := tasks.Connect(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	defer following.Close()
	dialed, err := tasks.Dial(t.Context(), addr)
	if err != nil {
		t.Fatal(err)
	}
	defer dialed.Close()
	point := tasks.DeclareVar[Point]("p")
	err = errors.Join(
		point.Set(t.Context(), dialed.Namespace("a"), Point{1}),
		point.Set(t.Context(), following.Namespace("b"), Point{2}),
		following.Update(t.Context(), func(tx *tasks.Tx) error {
			return errors.Join(point.Set(t.Context(), tx.Namespace("a"), Point{3}), point.Set(t.Context(), tx.Namespace("c"), Point{4}))
		}))
	if err != nil {
		t.Fatal(err)
	}
	reader := newUser(t, "FARM_ADDR="+addr) // it inherits the token
	reader.wantEngines("*", "a=ssa b=yaegi c=yaegi")
	reader.want(0, "a: 3\nb: 2\nc: 4", "exec", "a,b,c", "p.X")

	checkSetsInObjects(t, following)
	reader.wantEngines("object-*", "object-1=ssa object-2=ssa")
}

// checkSetsInObjects creates two objects of a deployment, whose fields must not depend on yaegi.
func checkSetsInObjects(t *testing.T, c *tasks.Client) {
	sum := tasks.DeclareVar[int]("Sum")
	err := errors.Join(
		sum.Set(t.Context(), c.Namespace("object-1"), 1),
		c.Update(t.Context(), func(tx *tasks.Tx) error { return sum.Set(t.Context(), tx.Namespace("object-2"), 2) }))
	if err != nil {
		t.Fatal(err)
	}
}
