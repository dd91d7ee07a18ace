package compat

import (
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"farm/internal/testutil/tier"
)

// The data folder and the backup of release 0.6 contain the same farm. Its queue "later" is paused.
// The archive also has the source of two programs: service uses declared variables and serves a
// handler that waits, and model has methods.
const (
	storedStateFolder = "testdata/stored/0.6-wal.tar.gz"
	storedStateBackup = "testdata/stored/0.6-plain.backup"
)

// The current farm opens the data folder of release 0.6, with its patched and declared variables
// and its waiting handlers.
func TestStoredState(t *testing.T) {
	tier.Gate(t)
	t.Parallel()
	needConfinement(t)
	farm := unpackSecured(t, storedStateFolder, 15*time.Minute)
	farm.mustRun(t, "verify", ".farm/n1")
	service := buildStoredService(t, filepath.Join(farm.dir, "service/main.go"))
	start := func(t *testing.T) *dev { return startDev(t, farm.dir, farm.env, "-n", "1", "--slots", "2") }
	t.Run("on the same day", func(t *testing.T) { checkStoredState(t, start(t), service) })
	farm.moveClock(t, 3*day)
	t.Run("three days later", func(t *testing.T) {
		farm := start(t)
		serveHandlers(t, farm, service)
		farm.follow(t, []step{prints("handler that waits for a time", `"overdue"`, "task", "wait", "collect-customer-bob")})
	})
}

// The current farm does the same with the backup of that release.
func TestStoredStateInABackup(t *testing.T) {
	tier.Gate(t)
	t.Parallel()
	needConfinement(t)
	farm := unpackSecured(t, storedStateFolder, 15*time.Minute) // it has the tokens and the programs
	farm.replaceByBackup(t, storedStateBackup)
	service := buildStoredService(t, filepath.Join(farm.dir, "service/main.go"))
	checkStoredState(t, farm.startFolder(t, "restored", allowAll(t)...), service)
}

// The methods of a program continue with the fields that this release has stored. The test is
// not parallel, because a node refuses to start while a copy of it runs at its stored address.
func TestStoredFieldsOfMethods(t *testing.T) {
	tier.Nightly(t)
	needConfinement(t)
	farm := unpackSecured(t, storedStateFolder, 15*time.Minute)
	farm = startDev(t, farm.dir, farm.env, "-n", "1")
	for namespace, want := range map[string]string{
		"shard0": "[2,3.5,7,true,2,true,13,1000000000,0]",
		"shard1": "[1,3.5,0,true,2,true,13,1000000000,0]", // a message has changed it
	} {
		// The first call compiles, which can take longer than commandTimeout.
		out, err := farm.program(t, current, "submit", "--ns", namespace, "--call", "Shard.Report", "./model").Output()
		if got := strings.Join(strings.Fields(string(out)), ""); err != nil || got != want {
			t.Errorf("the report of %s is %s, want %s: %v", namespace, got, want, err)
		}
	}
}

func checkStoredState(t *testing.T, farm *dev, service string) {
	farm.follow(t, []step{
		prints("patched list and map", `"1000000 3.500001e+06 20000 199980002 2000105"`, "exec", "large", "sum()"),
		prints("their fork", `"1000000 3 20000 199990007 1999905"`, "exec", "forked", "sum()"),
		prints("further patch", "", "exec", "large", "list[4] = 1; table[8] = Row{}"),
		prints("sum after that patch", `"1000000 3.500005e+06 20000 199979994 2000005"`, "exec", "large", "sum()"),
		prints("declared type in a cell", "24", "exec", "right", "p := point{x: points[0].x, y: points[0].y}; p.x + p.y"),
		prints("fields of a method in a cell", `"2 200000 b"`, "exec", "shard0", `import "fmt"; fmt.Sprint(calls, len(Cells), " ", Ring.next.Name)`),

		prints("end of the wait of a message", "", "exec", "inbox", "open = true"),
		prints("large message", anything, "task", "wait", "sender/1"),
		prints("its effect", "300001", "get", "inbox", "got"),

		prints("queue resumes", "", "queue", "resume", "later"),
		prints("fold of waiting inputs", "42010", "job", "wait", "sizes"),
		prints("its results", "10\n2000\n40000", "job", "results", "sizes"),
		prints("waiting task with long code", "20000", "task", "wait", "long"),
		prints("converted inputs", "7\n8", "job", "results", "prices"),
	})
	checkStoredHandlers(t, farm, service)
	farm.mustRun(t, "backup", "new.backup")
}

// checkStoredHandlers checks the declared variables, the waiting handlers and the token of their
// worker.
func checkStoredHandlers(t *testing.T, farm *dev, service string) {
	const declared = `[{1 2} {NaN 4} {8 16}] false <nil> 1152921504606846977 [255 0] "\xff"` + "\n"
	if out, err := farm.program(t, service, "read").CombinedOutput(); err != nil || string(out) != declared {
		t.Errorf("the declared variables are %q, want %q: %v", out, declared, err)
	}

	serveHandlers(t, farm, service)
	out, err := farm.run(t, "task", "wait", "collect-other")
	if err == nil || !strings.Contains(out, "token") {
		t.Errorf("the task outside the namespaces of the worker's token has ended with %v: %s", err, out)
	}
	const waits = "{{.blocked}} {{.attempt}}"
	farm.follow(t, []step{prints("handler that waits for a change", "true 1", "task", "show", "-o", waits, "collect-customer-ann")})
	if out, err := farm.program(t, service, "pay").CombinedOutput(); err != nil {
		t.Fatalf("service pay: %v\n%s", err, out)
	}
	farm.follow(t, []step{
		prints("its result after the change", `"paid"`, "task", "wait", "collect-customer-ann"),
		prints("its write", "1", "get", "customer-ann", "receipts"),
		prints("handler that waits for a time", "true 1", "task", "show", "-o", waits, "collect-customer-bob"),
	})
}

// program returns a command that runs a client of this farm, without a time limit.
func (d *dev) program(t *testing.T, path string, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(t.Context(), path, args...)
	cmd.Dir, cmd.Env = d.dir, d.command(t).Env
	return cmd
}

// serveHandlers runs the worker of the program service until the test ends.
func serveHandlers(t *testing.T, farm *dev, service string) {
	t.Helper()
	worker := farm.program(t, service, "serve")
	worker.Env = append(worker.Env, "FARM_TOKEN_FILE=work.token")
	worker.Cancel = func() error { return worker.Process.Signal(syscall.SIGTERM) }
	worker.Stdout, worker.Stderr = t.Output(), t.Output()
	if err := worker.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = worker.Wait() }) // it reports the end of the test's context
}
