package main

import (
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"farm/internal/credential"
	"farm/internal/sandbox"
	"farm/internal/testutil/tier"
	"farm/localfarm"
)

func needSandbox(t *testing.T) {
	t.Helper()
	if err := errors.Join(sandbox.CheckPrograms(), sandbox.CheckCommands()); err != nil {
		t.Skip(err)
	}
}

func TestMistakesInWhatAWorkerAllows(t *testing.T) {
	tier.Nightly(t)
	t.Parallel()
	needSandbox(t)
	u, dir := newUser(t), t.TempDir()
	secret, data := filepath.Join(dir, "secret"), t.TempDir()
	u.want(0, "", "secret", "create", secret)
	worker, node := "worker --check --join 127.0.0.1:1 ", "node --check --listen 127.0.0.1:0 --raft 127.0.0.1:0 --data "+data+" "
	for line, text := range map[string]string{
		worker + "--allow cells":    "use programs or commands",
		worker + "--allow commands": "an open farm never runs commands",
		node + "--allow commands":   "an open farm never runs commands",
		worker + "--grant network":  "add --allow programs",
		worker + "--allow programs --token-file " + secret + " --grant read:x=" + dir: "overlaps",
		node + "--allow programs --grant write:x=" + data:                             "overlaps",
	} {
		u.want(exitUsage, text, strings.Fields(line)...)
	}
	for text, o := range map[string]localfarm.ClusterOptions{"overlaps": {Grants: []string{"read:x=" + dir}}, "an open farm": {Open: true, Grants: []string{"network"}}} {
		o.Dir = filepath.Join(dir, rand.Text())
		if _, err := localfarm.Start(t.Context(), o); err == nil || !strings.Contains(err.Error(), text) {
			t.Errorf("%+v: %v", o, err)
		}
	}
}

// The test follows the part about commands in docs/security.md.
func TestCommandsCannotReachTheFarm(t *testing.T) {
	tier.Nightly(t)
	t.Parallel()
	needSandbox(t)
	dir, config, work := t.TempDir(), t.TempDir(), t.TempDir()
	farm := startFarm(t, dir)
	admin := newUser(t, "FARM_ADDR="+farm.Addrs()[0], "FARM_TOKEN="+farm.Token())
	admin.want(0, "commands,programs", "status")
	// Each script succeeds for the user, and fails as a command.
	refused := func(label string, scripts ...string) {
		t.Helper()
		for _, script := range scripts {
			if out, err := exec.Command("sh", "-c", script).CombinedOutput(); err != nil {
				t.Errorf("%s fails without the sandbox: %v: %s", script, err, out)
			}
			admin.want(0, "refused", append(strings.Fields("run "+label+" -- sh -c"), script+" >/dev/null 2>&1 || echo refused")...)
		}
	}
	local := filepath.Join(dir, localDir)
	refused("", "cat "+local+"/secret", "cat "+local+"/n1/node.key", "cat "+local+"/n3/state.db", "chmod 700 "+local+"/n2",
		"cat "+os.Getenv(credential.ConfigVariable)+"/running/*_"+strings.Split(farm.Addrs()[0], ":")[1], fmt.Sprint("kill -CONT ", farm.PID(1)))

	token, login := admin.want(0, "", "token", "create", "--worker"), filepath.Join(config, "login")
	if err := os.WriteFile(login, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	args := []string{"--join", farm.Addrs()[0], "--token", token, "--label", "w=1", "--allow", "commands", "--work-dir", work, "--folder-size", "4MiB"}
	w := startWorker(t, credential.ConfigVariable+"="+config, args...)
	process := "/proc/" + strconv.Itoa(w.Process.Pid)
	refused("--label w=1", "cat "+login, "cat "+process+"/environ", "cat "+work+"/*/1/*.lock")
	if line := admin.want(0, "--token", "run", "--label", "w=1", "--", "cat", process+"/cmdline"); strings.Contains(line, token) {
		t.Errorf("a command reads the token: %q", line)
	}

	for _, fill := range []string{"head -c 16000000 /dev/zero >file", "exec 3>file; rm file; head -c 16000000 /dev/zero >&3"} {
		admin.want(exitRefused, "--folder-size", "run", "--label", "w=1", "--retries", "0", "--", "sh", "-c", fill+"; sleep 50")
	}

	// The worker dies while a command has a process in another session.
	if _, err := exec.LookPath("setsid"); err != nil {
		return
	}
	mark := filepath.Join(t.TempDir(), "pid")
	admin.want(0, "", "run", "--detach", "--label", "w=1", "--", "sh", "-c", "touch file; trap '' TERM; setsid sleep 100 & echo $! >"+mark+"; wait")
	pid := 0
	await := func(what string, holds func() bool) {
		t.Helper()
		for deadline := time.Now().Add(time.Minute); !holds(); time.Sleep(10 * time.Millisecond) {
			if time.Now().After(deadline) {
				t.Fatal("timeout: " + what)
			}
		}
	}
	await("the command starts", func() bool {
		b, _ := os.ReadFile(mark)
		pid, _ = strconv.Atoi(strings.TrimSpace(string(b)))
		return pid > 0
	})
	files := func() (n int) {
		_ = filepath.WalkDir(work, func(path string, _ fs.DirEntry, _ error) error {
			if filepath.Base(path) == "file" {
				n++
			}
			return nil
		})
		return n
	}
	if files() != 1 {
		t.Errorf("the command has %d files", files())
	}
	if err := w.Process.Kill(); err != nil {
		t.Fatal(err)
	}
	await("the process and the file are gone", func() bool { return syscall.Kill(pid, 0) != nil && files() == 0 })
}
