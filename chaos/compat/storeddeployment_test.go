package compat

import (
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"farm/internal/testutil/tier"
)

// The data folder and the backup of release 0.7 contain the same farm. Its queue "later" is paused,
// and its deployment has four versions with two executables. The archive also has the source of the
// second one in bank, and the program service.
const (
	storedDeploymentFolder = "testdata/stored/0.7-wal.tar.gz"
	storedDeploymentBackup = "testdata/stored/0.7-plain.backup"
)

// The current farm opens the data folder of release 0.7, runs its executables and timers, and
// deploys over them.
func TestStoredDeployment(t *testing.T) {
	tier.Gate(t)
	t.Parallel()
	farm := unpackDeployment(t, storedDeploymentFolder)
	farm.mustRun(t, "verify", ".farm/n1")
	checkStoredDeployment(t, farm, func(t *testing.T) *dev {
		return startDev(t, farm.dir, farm.env, "-n", "1", "--slots", "2")
	})
}

// The current farm does the same with the backup of that release.
func TestStoredDeploymentInABackup(t *testing.T) {
	tier.Gate(t)
	t.Parallel()
	farm := unpackDeployment(t, storedDeploymentFolder) // it has the tokens and the programs
	farm.replaceByBackup(t, storedDeploymentBackup)
	checkStoredDeployment(t, farm, func(t *testing.T) *dev {
		return startNode(t, farm.dir, farm.env, append(allowAll(t), "--data", "restored", "--slots", "2")...)
	})
}

// replaceByBackup removes the data of an unpacked local farm, and restores a backup to the folder
// "restored".
func (d *dev) replaceByBackup(t *testing.T, backup string) {
	t.Helper()
	if err := os.RemoveAll(filepath.Join(d.dir, ".farm/n1")); err != nil {
		t.Fatal(err)
	}
	d.restoreOver(t, "restored", backup)
}

// restoreOver removes a data folder, and restores a backup in its place.
func (d *dev) restoreOver(t *testing.T, data, backup string) {
	t.Helper()
	file, err := filepath.Abs(backup)
	if err != nil {
		t.Fatal(err)
	}
	if err := os.RemoveAll(filepath.Join(d.dir, data)); err != nil {
		t.Fatal(err)
	}
	d.mustRun(t, "restore", "--data", data, "--keep-tokens", file)
}

// needStoredExecutables skips the test if this machine cannot run the executables of releases.
func needStoredExecutables(t *testing.T) {
	t.Helper()
	needConfinement(t)
	if runtime.GOARCH != "amd64" {
		t.Skip("the stored executables are for amd64")
	}
}

func unpackDeployment(t *testing.T, archive string) *dev {
	needStoredExecutables(t)
	return unpackSecured(t, archive, 15*time.Minute)
}

// checkStoredDeployment starts the farm twice, and moves its clock in between.
func checkStoredDeployment(t *testing.T, stopped *dev, start func(*testing.T) *dev) {
	service := buildStoredService(t, filepath.Join(stopped.dir, "service/main.go"))
	t.Run("on the same day", func(t *testing.T) {
		farm := start(t)
		serveHandlers(t, farm, service)
		checkStoredObjects(t, farm)
		checkStoredGrowth(t, farm)
		checkStoredService(t, farm, service)
		farm.mustRun(t, "backup", "new.backup")
	})
	stopped.moveClock(t, 9*day)
	t.Run("nine days later", func(t *testing.T) {
		farm := start(t)
		serveHandlers(t, farm, service)
		checkStoredTimers(t, farm)
		checkDeployingOverStored(t, farm)
	})
}

// accountCall returns the command that calls a deployed method. input can be empty.
func accountCall(namespace, method, input string, flags ...string) args {
	if input != "" {
		flags = append(flags, "--json-input", input)
	}
	return slices.Concat(args{"submit", "--ns", namespace, "--call", "Account." + method}, flags)
}

// answers returns a step that calls a deployed method with a token that may not bring programs.
func answers(what, want, namespace, method, input string, flags ...string) step {
	return step{what: what, token: "web", command: accountCall(namespace, method, input, flags...), want: want}
}

// mustFail runs a farm command that has to fail, and to name a cause.
func (d *dev) mustFail(t *testing.T, cause string, command ...string) {
	t.Helper()
	if out, err := d.run(t, command...); err == nil || !strings.Contains(out, cause) {
		t.Errorf("farm %q must fail with %q, but has ended with %v: %s", command, cause, err, out)
	}
}

// mustMention runs a farm command that has to print some texts, among others.
func (d *dev) mustMention(t *testing.T, command args, texts ...string) {
	t.Helper()
	out := d.mustRun(t, command...)
	for _, text := range texts {
		if !strings.Contains(out, text) {
			t.Errorf("farm %q has not printed %q: %.500s", command, text, out)
		}
	}
}

// checkStoredObjects calls the methods of the stored executables.
func checkStoredObjects(t *testing.T, farm *dev) {
	farm.mustFail(t, "above the limit", accountCall("acct-new", "Deposit", "6000")...)
	farm.mustFail(t, "on purpose", accountCall("acct-new", "Crash", "")...)
	farm.mustFail(t, "Digits", "set", "acct-new", "Last", `"binary:AA=="`)
	farm.follow(t, []step{
		prints("deployments", "acct-* 4 2", "deployment", "list", "-o", "{{.pattern}} {{.version}} {{.restores}}"),
		prints("earlier versions", "3:1 2:5000 1:1000 ", "deployment", "show", "-o", "{{range .earlier}}{{.version}}:{{.args.limit}} {{end}}", "acct-*"),
		prints("repeated call", "100", accountCall("acct-old", "Deposit", "100", "--id", "wage")...),
		prints("stored answer", "error above the limit", "task", "show", "-o", "{{.error.kind}} {{.error.message}}", "refused"),
		answers("object with the first types", `"2 second 5000: 100 [{100 {} }] [1]"`, "acct-old", "Report", ""),
		answers("object with the second types", `"2 second 5000: 300 [{100 {} } {200.5 {} new}] [1 2]"`, "acct-new", "Report", ""),
		prints("type that stores itself", `"binary:AQI="`, "get", "acct-new", "Last"),
		prints("changed types in a cell", "300.5", "exec", "acct-new", "Money += 5; Log[0].Amount + Log[1].Amount"),
		answers("call after that cell", "405", "acct-new", "Deposit", "100"),

		prints("retry of a parked message", anything, "task", "retry", "pay/1"),
		prints("its result", "2000", "task", "wait", "pay/1"),
		answers("new message", anything, "acct-payee", "Pay", `["acct-old", 300]`, "--id", "back"),
		prints("its result", "400", "task", "wait", "back/1"),
		prints("message beyond the token of the deployment", denied, accountCall("acct-payee", "Pay", `["elsewhere", 1]`)...),
		prints("object of a removed deployment", "700", "get", "past-1", "Money"),

		prints("timer of a removed object", "cancelled", "task", "show", "-o", "{{.state}}", "save-acct-gone/1"),
		answers("removal of another object", anything, "acct-closing", "Close", ""),
		prints("its stored timer", "cancelled", "task", "show", "-o", "{{.state}}", "save-acct-closing/1"),
		answers("second timer with a unique key", anything, "acct-saver", "Save", "50"),
		prints("holder of that key", "save-acct-saver/1", "task", "list", "--ns", "acct-saver", "--state", "queued", "-o", "{{.id}}"),
	})
}

// checkStoredGrowth checks the variables whose patches have added and dropped objects.
func checkStoredGrowth(t *testing.T, farm *dev) {
	farm.follow(t, []step{
		answers("grown field", `"25002 312513388 25001"`, "acct-big", "Sum", ""),
		prints("patch of a cell", "", "exec", "acct-big", "Rows[-9] = &Row{-9, Rows[0].Text, Rows[0]}"),
		prints("second patch of a cell", "", "exec", "acct-big", "Rows[-8] = &Row{-8, Rows[0].Text, nil}"),
		answers("patch of a method", anything, "acct-big", "Grow", "[30000, 30001, 1]"),
		answers("field after these patches", `"25004 312543370 25002"`, "acct-big", "Sum", ""),
		prints("grown variables", `"25000 312486554 700009"`, "exec", "grown", "sum()"),
		prints("their fork", `"25001 312487514 700005"`, "exec", "forked", "sum()"),
		prints("change of a shared object", "", "exec", "grown", "rows[9].N = 10; rows[-2] = &Node{N: 100}"),
	})
	farm.mustMention(t, args{"get", "grown", "rows"}, `"new","Next":{"N":10,`)
}

// checkStoredService checks the declared variables and the tasks of the program service, and
// resumes the queue.
func checkStoredService(t *testing.T, farm *dev, service string) {
	expect := func(verb, want string) {
		t.Helper()
		if out, err := farm.program(t, service, verb).Output(); err != nil || strings.TrimSpace(string(out)) != want {
			t.Errorf("service %s has printed %q, want %q: %v", verb, out, want, err)
		}
	}
	expect("read", "{3 {} } {2.5 {} new} {4 {} } [1.5 two true]")
	farm.follow(t, []step{
		prints("two versions of a type in a cell", `"newfax"`, "exec", "cart-new", "Order_2(order).Note + Order(spare).Fax"),
		prints("namespaces after removals", "cart-again\ncart-expiring\ncart-new\ncart-old", "ns", "list", "-o", "{{.name}}", "cart-*"),
		prints("namespace that has begun again", "1", "ns", "show", "-o", "{{.version}}", "cart-again"),
		prints("step that holds a passed key", "poll-2", "submit", "--detach", "--handler", "shop.poll", "--unique", "poll", "--json-input", "2"),
		prints("queue resumes", "", "queue", "resume", "later"),
		prints("waiting reply", "41", "task", "wait", "ask/2"),
		prints("confined subtask within its patterns", anything, "task", "wait", "inside/1"),
	})
	farm.mustFail(t, "token", "task", "wait", "outside/1")
	expect("offer", "7")
	expect("change", "")
	expect("read", "{0.5 {} } {2.5 {} new} {4.5 {} too} [1.5 two true]")
	farm.mustMention(t, args{"task", "show", "-o", "{{.causes}}", "flaky"}, "outage 1", "outage 2", "outage 3")
	farm.mustMention(t, args{"logs", "--attempt", "2", "flaky"}, "line of attempt 2")
}

// checkStoredTimers checks the work whose time has come while the farm was stopped.
func checkStoredTimers(t *testing.T, farm *dev) {
	farm.follow(t, []step{
		prints("timer of version 1", anything, "task", "wait", "save-acct-saver/1"),
		prints("its effect, from the present code", "1102", "get", "acct-saver", "Money"),
		prints("next timer", "queued", "task", "list", "--ns", "acct-saver", "--state", "queued", "-o", "{{.state}}"),
		prints("timer without a deployment", anything, "task", "wait", "save-loose/1"),
		prints("its effect, from its own executable", "1101", "get", "loose", "Money"),
		prints("delayed removal", "true", "task", "wait", "expiry"),
		prints("its namespace", "", "ns", "list", "-o", "{{.name}}", "cart-expiring"),
		prints("object that the release has removed", "", "ns", "list", "-o", "{{.name}}", "acct-gone"),
		prints("object that this version has removed", "", "ns", "list", "-o", "{{.name}}", "acct-closing"),
		prints("series", "2", "task", "wait", "poll-2"),
		prints("its next step", "queued", "task", "show", "-o", "{{.state}}", "poll-3"),
		prints("task with earlier attempts", "4", "task", "wait", "flaky"),
		prints("schedule", "500", "exec", "acct-child", "Money"),
		prints("grown variables", `"25001 312486656 700009"`, "exec", "grown", "sum()"),
	})
	farm.mustMention(t, args{"logs", "--attempt", "1", "flaky"}, "line of attempt 1")
}

// checkDeployingOverStored checks new code against the stored descriptions of types, and then
// returns to the stored executables.
func checkDeployingOverStored(t *testing.T, farm *dev) {
	farm.mustFail(t, "Note", "deployment", "rollback", "--to", "1", "acct-*")
	// The archived source sends its messages with a function that this version lacks.
	edit := strings.NewReplacer(
		"code = 2", "code = 3",
		`farm.SendWith(farm.Task{Namespace: farm.Namespace(), Call: "Account.Interest", Delay: delay, Unique: key}, farm.Needs{}, r)`,
		`farm.To(farm.Namespace()).With(farm.Task{Delay: delay, Unique: key}).Send((*Account).Interest, r)`,
		`farm.SendWith(farm.Task{Namespace: farm.Namespace(), Call: "Account.Hear", Queue: "later", After: []string{id}}, farm.Needs{}, id)`,
		`farm.To(farm.Namespace()).With(farm.Task{Queue: "later", After: []string{id}}).Send((*Account).Hear, id)`,
	)
	farm.writeFile(t, "bank/bank.go", edit.Replace(readText(t, farm.dir, "bank/bank.go")))
	// The command compiles, which can take longer than commandTimeout.
	if out, err := farm.program(t, current, "deploy", "--force", "--ns", "acct-*", "./bank").CombinedOutput(); err != nil || strings.Count(string(out), "overridden") != 2 {
		t.Fatalf("farm deploy must override only the loss of the argument and the files: %v\n%s", err, out)
	}
	const fields = `800 [{100 {} } {300.5 {} new} {400.5 {} new}] [1 3 4]"`
	farm.follow(t, []step{
		prints("new version", "5", "deployment", "list", "-o", "{{.version}}"),
		answers("call of new code", "800", "acct-old", "Deposit", "400"),
		answers("patch of new code", anything, "acct-big", "Grow", "[30001, 30002, 2]"),
		answers("object in new code", `"3  : `+fields, "acct-old", "Report", ""),
		prints("rollback", anything, "deployment", "rollback", "acct-*"),
		answers("object after it", `"2 second 5000: `+fields, "acct-old", "Report", ""),
		answers("grown field after it", `"25004 312573369 25002"`, "acct-big", "Sum", ""),
		prints("forced rollback", anything, "deployment", "rollback", "--force", "--to", "1", "acct-*"),
		answers("first version", `"1 first 1000: -2000 [] []"`, "acct-payer", "Report", ""),
	})
}
