package main

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"farm/internal/command/here"
	"farm/internal/testutil/tier"
	"farm/localfarm"
)

// hereFarm is a farm of one node whose sandbox has no mounts, as on Ubuntu 24.04.
type hereFarm struct {
	*localfarm.Cluster
	dir         string // contains .farm
	workerToken string
}

// user returns the owner of the farm in a new folder.
func (f hereFarm) user(t *testing.T, env ...string) user {
	return newUser(t, append([]string{"FARM_ADDR=" + f.Addrs()[0], "FARM_TOKEN=" + f.Token()}, env...)...)
}

// worker starts a worker with the label on=LABEL.
func (f hereFarm) worker(t *testing.T, name, label string, more ...string) *runningWorker {
	args := []string{"--join", f.Addrs()[0], "--name", name, "--label", "on=" + label, "--slots", "1", "--allow", "commands", "--work-dir", t.TempDir()}
	return startWorker(t, "FARM_WORKER_TOKEN="+f.workerToken, append(args, more...)...)
}

func marksIn(dir string) []string {
	marks, _ := filepath.Glob(filepath.Join(dir, here.MarksName, "[A-Z0-9]*"))
	return marks
}

// All cases share one farm. Those with workers of their own use labels.
func TestHere(t *testing.T) {
	tier.Nightly(t)
	t.Parallel()
	needSandbox(t)
	f := hereFarm{dir: t.TempDir()}
	var err error
	f.Cluster, err = localfarm.Start(t.Context(), localfarm.ClusterOptions{Dir: filepath.Join(f.dir, localDir), Nodes: 1,
		Env: []string{farmEnv + "=1", noMountsEnv + "=1", "PYTHONPATH=/of/the/worker"}, Args: []string{"--label", "on=node", "--cpus", "2"}})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = f.Stop() })
	f.workerToken = f.user(t).want(0, "", "token", "create", "--worker")
	for name, test := range map[string]func(*testing.T){
		"Environment": f.testEnvironment, "Retry": f.testRetry, "BesideTheFarm": f.testBesideTheFarm, "Copy": f.testCopy, "SomeWorkers": f.testSomeWorkers,
		"Umask": f.testUmask, "Folders": f.testFolders, "Libraries": f.testLibraries,
		"KilledWorker":  func(t *testing.T) { f.testOneAttempt(t, "killed") },
		"StoppedWorker": func(t *testing.T) { f.testOneAttempt(t, "stopped") },
		"KilledGuards":  func(t *testing.T) { f.testOneAttempt(t, "unguarded") },
	} {
		t.Run(name, func(t *testing.T) { t.Parallel(); test(t) })
	}
}

// onNode returns the arguments of a run with --here on the node.
func onNode(args ...string) []string {
	return append([]string{"run", "--here", "--label", "on=node"}, args...)
}

func (f hereFarm) testEnvironment(t *testing.T) {
	venv, home := t.TempDir(), t.TempDir()
	if err := os.WriteFile(venv+"/tool", []byte("#!/bin/sh\necho tool in $PWD\n"), 0o755); err != nil {
		t.Fatal(err)
	}
	u := f.user(t, "PATH="+venv+":"+os.Getenv("PATH"), "VIRTUAL_ENV="+venv, "HOME="+home, "LC_TIME=C", "API_KEY=secret", "LICENSE=mine")
	u.want(0, "tool in "+u.dir, onNode("--", "tool")...)
	env := "\n" + u.want(0, "", onNode("--cpus", "2", "--env", "LICENSE", "--env", "LC_TIME=POSIX", "--", "env")...) + "\n"
	for _, v := range []string{"VIRTUAL_ENV=" + venv, "HOME=" + home, "LC_TIME=POSIX", "LICENSE=mine", "OMP_NUM_THREADS=2"} {
		if name, _, _ := strings.Cut(v, "="); !strings.Contains(env, "\n"+v+"\n") || strings.Count(env, "\n"+name+"=") != 1 {
			t.Errorf("want %s once in %s", v, env)
		}
	}
	for _, text := range []string{"secret", f.Token(), "/of/the/worker"} {
		if strings.Contains(env, text) {
			t.Errorf("%s is in %s", text, env)
		}
	}
	u.want(0, "mine", "run", "--label", "on=node", "--env", "LICENSE", "--", "printenv", "LICENSE")
	u.want(exitUsage, "nor a variable of your environment", onNode("--env", "FARM_TEST_UNSET", "--", "true")...)
	u.want(exitUsage, "leave out --out-dir", onNode("--out-dir", "out", "--", "true")...)

	writeTree(t, u.dir, map[string]string{"large": "", "add.go": foldsOfCommands})
	if err := os.Truncate(u.dir+"/large", 1<<36); err != nil {
		t.Fatal(err)
	}
	u.want(0, fmt.Sprint(1<<36), onNode("--files", "large", "--file", "large", "--fold", "sizes:Add", "--fold-source", "add.go", "--", "stat", "-c%s")...)
	if fileExists(filepath.Join(u.dir, here.MarksName)) {
		t.Error("the marks of successful jobs are left")
	}
}

func (f hereFarm) testUmask(t *testing.T) {
	u := f.user(t)
	for _, mask := range []string{"0000", "0027"} {
		cmd := farmProcess(t.Context(), u.dir, onNode("--shell", "--", "umask")...)
		cmd.Path, cmd.Args = "/bin/sh", append([]string{"sh", "-c", `umask ` + mask + `; exec "$@"`, "sh"}, cmd.Args...)
		cmd.Env = append(cmd.Env, u.env...)
		if out, err := cmd.Output(); err != nil || string(out) != mask+"\n" {
			t.Errorf("the run has the umask %s, want %s: %v", out, mask, err)
		}
	}
}

func (f hereFarm) testFolders(t *testing.T) {
	u := f.user(t, "MINIMUM=8")
	writeTree(t, u.dir, map[string]string{"cases/a/value": "1\n", "cases/b/value": "2\n", "cases/note": "", "bin/show": "#!/bin/sh\ncat $1/value\n"})
	if err := os.Chmod(u.dir+"/bin/show", 0o755); err != nil {
		t.Fatal(err)
	}
	private := []string{"run", "--label", "on=node"}
	for _, run := range [][]string{onNode(), private} {
		for _, pattern := range []string{"cases/*/", u.dir + "/cases/*/"} {
			u.want(0, "a 1\nb 2", slices.Concat(run, []string{"--files", pattern, "--bash", "--", "echo {/} $(cat {}/value)"})...)
		}
		u.want(exitUsage, "--files 'cases/[ab]/'", slices.Concat(run, []string{"--files", "cases/[ab]", "--", "ls"})...)
		u.want(exitFailed, "--env MINIMUM", slices.Concat(run, []string{"--bash", "--", "echo $MINIMUM"})...)
		u.want(0, "none", slices.Concat(run, []string{"--bash", "--", "echo ${MINIMUM:-none}"})...)
	}
	u.want(0, "1\n1\n1", slices.Concat(private, []string{"--file", "bin/show", "--files", "cases/a/", "--shell", "--", "bin/show {}; sh bin/show {}; sh show {}"})...)
}

func (f hereFarm) testLibraries(t *testing.T) {
	u := f.user(t)
	run := func(want string, args ...string) string {
		t.Helper()
		return u.want(0, want, append([]string{"run", "--label", "on=node"}, args...)...)
	}
	const limits = "echo $LOKY_MAX_CPU_COUNT ${NUMBA_NUM_THREADS-none} $POLARS_MAX_THREADS ${PYTHON_CPU_COUNT-none} ${PYTHONDONTWRITEBYTECODE-none}"
	run("1 none 1 none 1", "--shell", "--", limits)
	run("2 none 7 none 1", "--cpus", "2", "--env", "POLARS_MAX_THREADS=7", "--shell", "--", limits)

	_, own, _ := strings.Cut(run("", "--", "printenv", "TMPDIR"), fmt.Sprintf("/farm-%d/", os.Geteuid()))
	if own == "" || len(own) > 16 {
		t.Errorf("farm adds %q to its folder for TMPDIR", own)
	}

	writeTree(t, u.dir, map[string]string{"lib.py": "", "build": "mkdir __pycache__; touch __pycache__/lib.pyc"})
	out := t.TempDir()
	run("", "--file", "lib.py", "--file", "build", "--out-dir", out, "--", "sh", "build")
	if !fileExists(out + "/__pycache__/lib.pyc") {
		t.Error("the bytecode that a script has made is lost")
	}
}

func (f hereFarm) testRetry(t *testing.T) {
	u := f.user(t)
	u.want(0, "", onNode("--retries", "1", "--shell", "--", "test -e first || { touch first; exit 1; }")...)
	run := onNode("--id", "retried", "--max-failures", "-1", "--grid", "n=1,2", "--", "cat", "{n}")
	writeTree(t, u.dir, map[string]string{"1": "one\n"})
	u.want(exitFailed, "1 input failed", run...)
	u.want(0, u.dir, "job", "show", "retried")
	f.user(t).want(exitRefused, "runs in the folder "+u.dir, run...)
	user{t, u.dir, append([]string{"R_LIBS=/other"}, u.env...)}.want(exitRefused, "variable R_LIBS", run...)
	u.want(exitRefused, "place (--here)", append([]string{"run"}, run[2:]...)...)

	u.want(0, "", onNode("--", "true")...) // it must leave the mark of the failed job
	writeTree(t, u.dir, map[string]string{"2": "two\n"})
	elsewhere := f.user(t)
	elsewhere.want(0, "", "job", "retry", "retried")
	elsewhere.want(0, "one\ntwo", "job", "results", "retried")
	if len(marksIn(u.dir)) != 1 {
		t.Errorf("the marks are %q", marksIn(u.dir))
	}
	u.want(0, "", onNode("--", "true")...)
	u.want(0, "one\ntwo", run...)
	if fileExists(filepath.Join(u.dir, here.MarksName)) {
		t.Errorf("the marks %q are left", marksIn(u.dir))
	}
}

// Only the owner leaves the sandbox, and only in a folder in which it could create nothing.
func (f hereFarm) testBesideTheFarm(t *testing.T) {
	owner := f.user(t)
	guest := newUser(t, "FARM_ADDR="+f.Addrs()[0], "FARM_TOKEN="+owner.want(0, "", "token", "create", "--role", "run", "--allow", "commands", "guest"))
	secret := filepath.Join(f.dir, localDir, "secret")
	owner.want(exitFailed, "Permission denied", onNode("--", "cat", secret)...)
	guest.want(0, "", onNode("--", "touch", "new")...)

	owner.dir, guest.dir = f.dir, f.dir
	owner.want(0, "without the sandbox on worker n1, because", onNode("--", "touch", "new")...)
	owner.want(exitFailed, "Permission denied", "run", "--label", "on=node", "--", "cat", secret)
	guest.want(exitFailed, "the sandbox may be the cause: it hides", onNode("--", "cat", ".farm/secret")...)
	guest.want(exitFailed, "cannot create, rename or remove entries directly in", onNode("--", "touch", "other")...)
	if !fileExists(f.dir+"/new") || fileExists(f.dir+"/other") {
		t.Error("only the owner should have created a file")
	}

	guest.dir = filepath.Dir(secret)
	guest.want(0, "", onNode("--detach", "--id", "inside", "--", "cat", "secret")...)
	awaitShown(guest, "its sandbox hides "+guest.dir, "task", "show", "inside.0")
}

func awaitShown(u user, text string, args ...string) {
	u.t.Helper()
	await(u.t, text, func() bool { return strings.Contains(u.want(0, "", args...), text) })
}

// A worker that joins later finds a copy with the same path and the same mark.
func (f hereFarm) testCopy(t *testing.T) {
	needTools(t, "cp")
	u, other := f.user(t), f.user(t)
	u.want(0, "", "run", "--here", "--label", "on=late", "--detach", "--id", "late", "--grid", "n=1..3", "--", "touch", "{n}")
	original := t.TempDir() + "/original"
	if err := errors.Join(os.Rename(u.dir, original), exec.CommandContext(t.Context(), "cp", "-a", original, u.dir).Run()); err != nil {
		t.Fatal(err)
	}
	w := f.worker(t, "copier", "late")
	cause := "worker copier cannot use the folder " + u.dir + ": it has a copy"
	awaitShown(other, cause, "job", "show", "late")
	awaitShown(other, "a worker that sees the folder of --here, there is none: "+cause, "task", "show", "late.2")
	w.stop()
	if fileExists(u.dir + "/1") {
		t.Error("the command has run in the copy")
	}
	if err := errors.Join(os.RemoveAll(u.dir), os.Rename(original, u.dir)); err != nil {
		t.Fatal(err)
	}
	f.worker(t, "copier", "late")
	other.want(0, "", "job", "wait", "late")
	if !fileExists(u.dir + "/3") {
		t.Error("the command has not run in the folder")
	}
}

func (f hereFarm) testSomeWorkers(t *testing.T) {
	u := f.user(t)
	blind := f.worker(t, "blind", "some", "--hide", u.dir)
	f.worker(t, "seeing", "some")
	u.want(0, "some workers have not taken part: worker blind cannot use the folder "+u.dir,
		"run", "--here", "--retries", "0", "--label", "on=some", "--grid", "n=1..100", "--", "touch", "{n}")
	if list := u.want(0, "blind", "worker", "list", "--json"); strings.Contains(list, "aside") {
		t.Errorf("a worker is set aside: %s", list)
	}
	blind.stop()
	if n := strings.Count(blind.errs.String(), "does not see the folder"); n == 0 || n > 50 { // a new worker gets some tasks in advance
		t.Errorf("the worker has got %d tasks", n)
	}
}

// writeUntilTold lets a child of the first attempt write until the file "enough" exists, or until
// it is killed.
const writeUntilTold = `trap "" TERM
if [ $FARM_ATTEMPT = 1 ]; then
	echo $PPID $(sed -n 's/^PPid://p' /proc/$PPID/status) >guards
	while [ ! -e enough ] && echo first >>log; do sleep 0.02; done & wait
else
	echo second >>log; sleep 0.2; echo second >>log
fi`

// testOneAttempt takes the worker from a command that keeps writing. The next attempt must wait for
// its end.
func (f hereFarm) testOneAttempt(t *testing.T, fate string) {
	u := f.user(t)
	lost := f.worker(t, fate, fate)
	u.want(0, "", "run", "--here", "--label", "on="+fate, "--detach", "--id", fate, "--shell", "--", writeUntilTold)
	await(t, "the first attempt", func() bool { return fileExists(u.dir + "/log") })
	f.worker(t, fate+"2", fate)
	victims := []int{lost.Process.Pid}
	if fate == "unguarded" {
		for _, word := range strings.Fields(readFile(t, u.dir+"/guards")) {
			if pid, err := strconv.Atoi(word); err == nil && pid > 1 {
				victims = append(victims, pid)
			}
		}
	}
	signalAll := func(s syscall.Signal) {
		for _, pid := range victims {
			_ = syscall.Kill(pid, s) // the checks below fail without it
		}
	}
	signalAll(syscall.SIGSTOP)
	if fate == "stopped" {
		defer signalAll(syscall.SIGCONT)
	} else {
		signalAll(syscall.SIGKILL)
	}
	awaitShown(u, `"worker":"`+fate+`2"`, "task", "show", "--json", fate+".0")
	time.Sleep(500 * time.Millisecond) // lets a second attempt without a lock begin
	writeTree(t, u.dir, map[string]string{"enough": ""})
	u.want(0, "", "job", "wait", fate)
	if log := readFile(t, u.dir+"/log"); strings.Count(log, "second") != 2 || !strings.HasSuffix(log, "first\nsecond\nsecond\n") {
		t.Errorf("the attempts have written %q", log)
	}
}
