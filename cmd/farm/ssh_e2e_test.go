package main

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"farm/internal/testutil/tier"
	"farm/localfarm"
	"farm/tasks"
)

// standInSSH runs the command on this machine. Package chaos/sshd uses the real one. The file
// HOST.pid names the newest login, and the file HOST.down makes a host unreachable.
const standInSSH = `#!/bin/sh
here=${0%/*}
while [ "$1" != -- ]; do [ "$1" = -G ] && exit; shift; done
[ -e "$here/$2.down" ] && echo "ssh: connect to host $2 port 22: No route to host" >&2 && exit 255
echo $$ >"$here/$2.pid"
echo "$@" >>"$here/logins"
export XDG_CACHE_HOME="$here/cache" FARM_TEST_HOST="$here/$2"
case $2 in
other) PATH="$here/other:$PATH" ;;
locked) echo "This account is locked."; exit 1 ;;
elsewhere) cd /; export FARM_CONFIG_DIR="$here/config" ;;
full) XDG_CACHE_HOME=/dev/null ;;
esac
printf 'Welcome,\nfrom a file of the shell'
exec sh -c "$3"
`

// sshFarm is a farm whose user has standInSSH.
type sshFarm struct {
	*testing.T
	dir, bin string
	client   *tasks.Client
	farm     *localfarm.Cluster
}

// sshCommand is a farm command that is running.
type sshCommand struct {
	*exec.Cmd
	out, errs string // paths
}

func (f sshFarm) must(err error) {
	f.Helper()
	if err != nil {
		f.Fatal(err)
	}
}

// start starts a command. Spaces separate the words of line, and each of more is one further word.
func (f sshFarm) start(line string, more ...string) sshCommand {
	dir := f.TempDir()
	c := sshCommand{farmProcess(f.Context(), f.dir, append(strings.Fields(line), more...)...), dir + "/out", dir + "/err"}
	out, outErr := os.Create(c.out)
	errs, errErr := os.Create(c.errs)
	f.must(errors.Join(outErr, errErr))
	c.Env, c.Stdout, c.Stderr = append(c.Env, "PATH="+f.bin+":"+os.Getenv("PATH")), out, errs
	f.must(errors.Join(c.Start(), out.Close(), errs.Close()))
	f.Cleanup(func() {
		if f.Failed() {
			f.Logf("farm %s:\n%s", line, readFile(f.T, c.errs))
		}
	})
	return c
}

func (f sshFarm) wait(c sshCommand) commandResult {
	_ = c.Wait() // the result has the exit code
	return commandResult{c.ProcessState.ExitCode(), readFile(f.T, c.out), readFile(f.T, c.errs)}
}

func (f sshFarm) awaitText(path, text string) {
	f.Helper()
	await(f.T, text, func() bool {
		b, _ := os.ReadFile(path)
		return strings.Contains(string(b), text)
	})
}

// processes returns the IDs of the processes on a host whose command lines contain a text.
func (f sshFarm) processes(host, text string) (ids []int) {
	dirs, _ := filepath.Glob("/proc/[0-9]*")
	for _, dir := range dirs {
		environment, _ := os.ReadFile(dir + "/environ")
		line, _ := os.ReadFile(dir + "/cmdline")
		if strings.Contains(string(environment), "FARM_TEST_HOST="+f.bin+"/"+host+"\x00") && strings.Contains(string(line), text) {
			id, _ := strconv.Atoi(filepath.Base(dir))
			ids = append(ids, id)
		}
	}
	return ids
}

// cut breaks the tunnel to a host, and keeps it unreachable until the caller mends it.
func (f sshFarm) cut(host string) (mend func()) {
	down := filepath.Join(f.bin, host+".down")
	f.must(os.WriteFile(down, nil, 0o600))
	id, err := strconv.Atoi(strings.TrimSpace(readFile(f.T, filepath.Join(f.bin, host+".pid"))))
	f.must(err)
	f.must(syscall.Kill(id, syscall.SIGKILL))
	return func() { f.must(os.Remove(down)) }
}

func (f sshFarm) tokens() (found []*tasks.TokenInfo) {
	all, err := f.client.Tokens(f.Context())
	f.must(err)
	for _, t := range all {
		if t.Name == "ssh" {
			found = append(found, t)
		}
	}
	return found
}

// startHeld starts a job whose command writes its process ID to the file "starts", and then waits
// for the file "go".
func (f sshFarm) startHeld(flags string) (job sshCommand, dir string) {
	dir = f.TempDir()
	job = f.start("run "+flags+" -- sh -c", `echo $$ >>"$0/starts"; until [ -e "$0/go" ]; do sleep 0.1; done; wc -l <"$0/starts"`, dir)
	f.awaitText(dir+"/starts", "\n")
	return job, dir
}

func (f sshFarm) release(dir string) { f.must(os.WriteFile(dir+"/go", nil, 0o600)) }

// The cases share one farm and one copy of the binary, and each finds no token of an earlier one.
func TestSSH(t *testing.T) {
	tier.Nightly(t)
	t.Parallel()
	if runtime.GOOS != "linux" {
		t.Skip("--ssh needs Linux")
	}
	needSandbox(t)
	f := sshFarm{T: t, dir: t.TempDir(), bin: t.TempDir()}
	farm := startFarm(t, f.dir)
	var err error
	f.client, err = tasks.Options{Token: farm.Token()}.Dial(t.Context(), farm.Addrs()...)
	f.must(err)
	defer f.client.Close()
	writeTree(t, f.bin, map[string]string{"ssh": standInSSH, "other/uname": "#!/bin/sh\n[ $1 = -s ] && echo Linux || echo s390x\n", "away.down": ""})
	f.must(errors.Join(os.Chmod(f.bin+"/ssh", 0o755), os.Chmod(f.bin+"/other/uname", 0o755)))
	for _, c := range []struct {
		name string
		run  func(sshFarm)
	}{
		{"Jobs", sshFarm.testJobs}, {"Secrets", sshFarm.testSecrets}, {"BadHosts", sshFarm.testBadHosts}, {"BrokenTunnel", sshFarm.testBrokenTunnel}, {"KilledWorker", sshFarm.testKilledWorker},
		{"Worker", sshFarm.testWorker}, {"Absence", sshFarm.testAbsence}, {"KilledClient", sshFarm.testKilledClient},
	} {
		t.Run(c.name, func(t *testing.T) {
			f := sshFarm{t, f.dir, f.bin, f.client, farm}
			c.run(f)
			await(t, "the end of all processes", func() bool { return f.processes("lab1", "") == nil && f.processes("lab2", "") == nil })
			if left := f.tokens(); len(left) > 0 {
				t.Errorf("token %s is left", left[0].ID)
			}
		})
	}
}

func (f sshFarm) testJobs() {
	writeTree(f.T, f.dir, map[string]string{"in/a.dat": "one\n", "square.go": "func Square(n int) int { return n * n }", "numbers.jsonl": "2\n3\n"})
	r := f.wait(f.start("run --ssh lab1 --label via=ssh --files in/*.dat --out-dir out -- sh -c", "cp {} copy; echo $FARM_WORKER"))
	r.printsPart(f.T, "lab1-")
	r.has(f.T, 0, "farm: lab1: copying farm")
	wantFile(f.T, f.dir+"/out/copy", "one\n")
	f.wait(f.start("run --here --ssh lab1 --label via=ssh --files in/*.dat -- cp {} {/}")).has(f.T, 0)
	wantFile(f.T, f.dir+"/a.dat", "one\n")
	f.wait(f.start("map --ssh lab1 --label via=ssh --call Square --in numbers.jsonl square.go")).check(f.T, 0, "4\n9\n", "")
	if files, _ := filepath.Glob(f.bin + "/cache/farm/bin/*"); len(files) != 1 {
		f.Errorf("the host has the files %q", files)
	}
}

func (f sshFarm) testBadHosts() {
	job, dir := f.startHeld("--ssh away,other,full,lab1 --label via=ssh") // a job does not wait for slow hosts
	f.awaitText(job.errs, "away: not used: ssh: connect to host away port 22: No route to host")
	f.awaitText(job.errs, "other: not used: it is a linux/s390x machine")
	f.awaitText(job.errs, "cannot keep a program in /dev/null")
	f.release(dir)
	f.wait(job).prints(f.T, "1\n")
	f.wait(f.start("run --ssh away,locked -- echo hi")).has(f.T, exitUnreachable, "away: not used", "This account is locked.", "no host has a worker")
	f.wait(f.start("worker --ssh lab1 --slots -1")).has(f.T, exitUnreachable, "lab1: a worker can have 1 to", "lab1: its worker has failed")
}

func (f sshFarm) testBrokenTunnel() {
	job, dir := f.startHeld("--ssh lab1 --label via=ssh")
	if found := f.processes("lab1", "farm1-"); found != nil || strings.Contains(readFile(f.T, f.bin+"/logins"), "farm1-") {
		f.Errorf("a command line has the token: %v", found)
	}
	mend := f.cut("lab1")
	await(f.T, "the farm misses the worker", func() bool {
		s, err := f.client.PeekStatus(f.Context(), false)
		f.must(err)
		for _, w := range s.Workers {
			if w.Node == "" && w.Awaited == 0 {
				return false
			}
		}
		return true
	})
	mend()
	f.awaitText(job.errs, "lab1: connected again; its worker has kept running")
	f.release(dir)
	f.wait(job).prints(f.T, "1\n")
}

func (f sshFarm) testKilledWorker() {
	job, dir := f.startHeld("--ssh lab1 --label via=ssh")
	f.must(syscall.Kill(f.processes("lab1", "--ssh-worker")[0], syscall.SIGKILL))
	f.awaitText(job.errs, "lab1: connected again, with a new worker")
	f.release(dir)
	f.wait(job).prints(f.T, "2\n")
}

func (f sshFarm) testWorker() {
	workers := f.start("worker --ssh lab1,lab2 --allow commands --slots 3 --label place=lab --label floor=2")
	f.awaitText(workers.out, " host=lab1\n")
	f.awaitText(workers.out, " host=lab2\n")
	f.wait(f.start("worker list -o", "{{.slots}} {{.labels}}")).printsPart(f.T, strings.Repeat("3 map[floor:2 place:lab]\n", 2))
	if r := f.wait(f.start("status")); strings.Contains(r.out+r.err, "when it expires") {
		f.Errorf("the status warns of a token that is renewed: %v", r)
	}
	job, dir := f.startHeld("--label place=lab")
	f.must(workers.Process.Signal(syscall.SIGTERM))
	f.awaitText(workers.errs, "lab1: this worker takes no new tasks")
	f.awaitText(workers.errs, "lab2: this worker takes no new tasks")
	f.release(dir)
	f.wait(job).prints(f.T, "1\n")
	f.wait(workers).has(f.T, 0)
}

func (f sshFarm) testAbsence() {
	workers := f.start("worker --ssh lab1 --patience 3s")
	f.awaitText(workers.out, " host=lab1\n")
	mend := f.cut("lab1")
	await(f.T, "the worker gives up", func() bool { return f.processes("lab1", "") == nil })
	mend()
	f.awaitText(workers.errs, "lab1: connected again, with a new worker")
	f.must(workers.Process.Signal(os.Interrupt))
	f.wait(workers).has(f.T, 0)
}

func (f sshFarm) testKilledClient() {
	job, dir := f.startHeld("--ssh lab1 --label via=ssh")
	f.must(job.Process.Kill())
	f.wait(job)
	workers := f.start("worker --ssh lab2")
	f.awaitText(workers.out, " host=lab2\n")
	f.must(f.farm.WaitUnused(f.Context())) // a command that has started the farm could end now; no later case can use it
	f.must(workers.Process.Signal(os.Interrupt))
	f.wait(workers).has(f.T, 0)
	command := strings.TrimSpace(readFile(f.T, dir+"/starts"))
	await(f.T, "the end of the command", func() bool { return textOfProcess(command) == "" })
	token := f.tokens()[0]
	if life := token.Expires.Sub(token.Created); life <= 0 || life > 2*tasks.RenewedTokenLifetime {
		f.Errorf("the token is valid for %v", life)
	}
	_, err := f.client.RemoveToken(f.Context(), token.ID)
	f.must(err)
}

// textOfProcess returns the command line of a process, or "" if it has ended.
func textOfProcess(id string) string {
	line, _ := os.ReadFile(fmt.Sprintf("/proc/%s/cmdline", id))
	return string(line)
}

func TestMistakesWithSSH(t *testing.T) {
	tier.Nightly(t)
	for line, text := range map[string]string{
		"run --ssh -oProxyCommand=x -- true":    "is not HOST, USER@HOST or",
		"run --ssh lab1, -- true":               "is not HOST, USER@HOST or",
		"run --ssh lab1 --detach -- true":       "end with this command",
		"map --ssh lab1 --handler resize":       "which --ssh cannot start",
		"worker --ssh lab1 --name a":            "takes no --name",
		"worker --ssh lab1 --token-file secret": "takes no --token",
		"worker --ssh lab1 --check":             "does not go with --ssh",
	} {
		farmCommand(t.Context(), t, &fakeFarm{}, "", strings.Fields(line)...).has(t, exitUsage, text)
	}
}
