package main

import (
	"bufio"
	"encoding/json"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"testing"
	"unsafe"

	"golang.org/x/sys/unix"

	"farm/internal/testutil/tier"
	"farm/localfarm"
)

// noLandlockEnv makes the test binary and its children run as on a kernel without Landlock.
const noLandlockEnv = "FARM_TEST_NO_LANDLOCK"

// noMountsEnv makes them run as on a system that lets the sandbox mount nothing.
const noMountsEnv = "FARM_TEST_NO_MOUNTS"

func init() {
	if os.Getenv(noLandlockEnv) != "" {
		removeCall(unix.SYS_LANDLOCK_CREATE_RULESET)
	}
	if os.Getenv(noMountsEnv) != "" {
		removeCall(unix.SYS_MOUNT)
	}
}

// removeCall makes a system call fail with ENOSYS, also in children.
func removeCall(number uint32) {
	filter := []unix.SockFilter{
		{Code: unix.BPF_LD | unix.BPF_W | unix.BPF_ABS},
		{Code: unix.BPF_JMP | unix.BPF_JEQ | unix.BPF_K, Jf: 1, K: number},
		{Code: unix.BPF_RET | unix.BPF_K, K: unix.SECCOMP_RET_ERRNO | uint32(unix.ENOSYS)},
		{Code: unix.BPF_RET | unix.BPF_K, K: unix.SECCOMP_RET_ALLOW},
	}
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	if err := unix.Prctl(unix.PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0); err != nil {
		panic(err)
	}
	program := &unix.SockFprog{Len: uint16(len(filter)), Filter: &filter[0]}
	if _, _, errno := unix.Syscall(unix.SYS_SECCOMP, unix.SECCOMP_SET_MODE_FILTER, unix.SECCOMP_FILTER_FLAG_TSYNC, uintptr(unsafe.Pointer(program))); errno != 0 {
		panic(errno)
	}
}

func TestMistakesWithoutTheSandbox(t *testing.T) {
	tier.Nightly(t)
	t.Parallel()
	u, secret := newUser(t, noLandlockEnv+"=1"), filepath.Join(t.TempDir(), "secret")
	u.want(0, "", "secret", "create", secret)
	open := "worker --check --join 127.0.0.1:1 "
	worker := open + "--token-file " + secret + " --allow commands "
	for line, text := range map[string]string{
		worker:                                                      "or add --no-sandbox",
		worker + "--no-sandbox --hide /etc":                         "--hide needs the sandbox",
		open + "--no-sandbox":                                       "add --allow",
		open + "--no-sandbox --allow programs":                      "an open farm never runs programs without the sandbox",
		worker + "--no-sandbox --grant read:x=" + u.dir:             "cannot be read-only",
		worker + "--sandbox-optional-for a --grant read:x=" + u.dir: "cannot be read-only",
		worker + "--sandbox-optional-for a/b":                       "the token name",
	} {
		u.want(exitUsage, text, strings.Fields(line)...)
	}
}

func TestWorkersWithoutTheSandbox(t *testing.T) {
	tier.Nightly(t)
	t.Parallel()
	needSandbox(t)
	dir, granted := t.TempDir(), t.TempDir()
	farm, err := localfarm.Start(t.Context(), localfarm.ClusterOptions{Dir: filepath.Join(dir, localDir), Nodes: 1, Env: []string{farmEnv + "=1"}})
	if err != nil {
		t.Fatal(err)
	}
	defer farm.Stop()
	admin := newUser(t, "FARM_ADDR="+farm.Addrs()[0], "FARM_TOKEN="+farm.Token())
	guest := newUser(t, "FARM_ADDR="+farm.Addrs()[0], "FARM_TOKEN="+admin.want(0, "", "token", "create", "--role", "run", "--allow", "commands", "guest"))
	token, config := admin.want(0, "", "token", "create", "--worker"), filepath.Join(t.TempDir(), "worker.toml")
	if err := os.WriteFile(config, []byte("# private\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	start := func(name, variable string, more ...string) *runningWorker {
		args := []string{"--join", farm.Addrs()[0], "--token", token, "--config", config, "--name", name, "--label", "w=" + name, "--allow", "commands", "--work-dir", t.TempDir()}
		return startWorker(t, variable, append(args, more...)...)
	}
	read := func(name string) []string {
		return []string{"run", "--retries", "0", "--label", "w=" + name, "--", "cat", config}
	}

	all := start("all", "A=1", "--no-sandbox", "--grant", "write:out="+granted)
	guest.want(0, "# private", read("all")...)
	guest.want(0, "", "run", "--use", "write:out", "--", "touch", "out/file")
	guest.want(exitUsage, "cannot be read-only without the sandbox", "run", "--retries", "0", "--use", "read:out", "--", "rm", "out/file")

	own := start("own", noLandlockEnv+"=1", "--sandbox-optional-for", "admin")
	admin.want(0, "# private", read("own")...)
	guest.want(exitUsage, "only token admin may do without the sandbox", read("own")...)
	// A retry by the guest does not get the exemption of the job's owner.
	admin.want(exitFailed, "", "run", "--id", "lent", "--max-failures", "-1", "--label", "w=own", "--", "cat", config+".later")
	if err := os.WriteFile(config+".later", []byte("# later\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	guest.want(0, "", "job", "retry", "lent")
	admin.want(exitFailed, "", "job", "wait", "lent")
	admin.want(0, "another token has started", "task", "list", "--job", "lent", "--json")
	admin.want(0, "", "job", "retry", "lent")
	admin.want(0, "# later", "job", "results", "lent")

	safe := start("safe", "A=1", "--sandbox-optional-for", "admin")
	admin.want(0, "refused", "run", "--label", "w=safe", "--", "sh", "-c", "grep -q private "+config+" || echo refused")
	guest.want(0, "", "run", "--label", "w=safe", "--", "true")

	admin.want(0, "write:out,no-sandbox\t", "worker", "list")
	admin.want(0, "commands,no-sandbox:admin\t", "worker", "list")
	admin.want(0, "without the sandbox on 2 of 4 workers", "worker", "list")
	admin.want(0, `"no_sandbox":true,"only_for":"admin"`, "worker", "list", "--json")
	for w, want := range map[*runningWorker]int{all: 1, own: 1, safe: 0} {
		w.stop()
		if log := w.errs.String(); strings.Count(log, "they reach all files") != want {
			t.Errorf("worker %s should warn %d times:\n%s", w.name, want, log)
		}
	}
}

// startDev runs "farm dev" with one node in the folder of a user. stop returns its standard error.
func startDev(t *testing.T, u user) (stop func() string) {
	t.Helper()
	dev := &runningNode{Cmd: farmProcess(t.Context(), u.dir, "dev", "-n", "1")}
	dev.Env, dev.Stderr = append(dev.Env, u.env...), &dev.errs
	out, err := dev.StdoutPipe()
	if err == nil {
		err = dev.Start()
	}
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(dev.stop)
	if line, _ := bufio.NewReader(out).ReadString('\n'); !strings.Contains(line, "is ready") {
		t.Fatalf("farm dev has ended (%v): %s", dev.Wait(), &dev.errs)
	}
	return func() string {
		dev.stop()
		return dev.errs.String()
	}
}

func TestLocalFarmOnASystemWithoutTheSandbox(t *testing.T) {
	tier.Nightly(t)
	t.Parallel()
	const notice = "only your own programs and commands, and without the sandbox, because the kernel offers no Landlock"
	owner := newUser(t, noLandlockEnv+"=1")
	stop := startDev(t, owner)
	owner.want(0, "hi", "run", "--", "echo", "hi")
	owner.want(0, "42", "submit", "-c", "6*7")
	namesake := owner
	namesake.env = append(slices.Clone(owner.env), "FARM_TOKEN="+owner.want(0, "", "token", "create", "--role", "admin", "admin"))
	namesake.want(exitUsage, "--no-sandbox", "run", "--retries", "0", "--", "echo", "hi")
	if errs := stop(); strings.Count(errs, notice) != 1 {
		t.Errorf("farm dev says:\n%s", errs)
	}
	owner.want(0, notice, "run", "--", "echo", "hi")
}

func TestCommandFailsIfTheLocalFarmCannotRunIt(t *testing.T) {
	tier.Nightly(t)
	t.Parallel()
	const lack = "this farm runs no commands: noexec"
	dir := t.TempDir()
	farm, err := localfarm.Start(t.Context(), localfarm.ClusterOptions{Dir: filepath.Join(dir, localDir), Nodes: 1, Env: []string{farmEnv + "=1", "FARM_NODE_ALLOW="}})
	if err != nil {
		t.Fatal(err)
	}
	defer farm.Stop()
	ready, err := json.Marshal(map[string]any{"addrs": farm.Addrs(), "lacks": map[string]string{"command": lack}})
	if err == nil {
		err = os.WriteFile(filepath.Join(dir, localDir, "cluster.json"), ready, 0o600)
	}
	if err != nil {
		t.Fatal(err)
	}
	u := user{t, dir, nil}
	u.want(exitFailed, lack, "run", "--", "echo", "hi")
	startWorker(t, "A=1", "--join", farm.Addrs()[0], "--token", farm.Token(), "--allow", "commands", "--no-sandbox", "--work-dir", t.TempDir())
	u.want(0, "hi", "run", "--", "echo", "hi")
}
