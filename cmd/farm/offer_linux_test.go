package main

import (
	"fmt"
	"io"
	"net/http"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"farm/internal/base/net/ports/portstest"
	"farm/internal/testutil/tier"
	"farm/localfarm"
)

// readsResources is a cell that returns what its attempt has got.
const readsResources = `import ("farm"; "fmt"); fmt.Sprint(farm.CPUs(), farm.Memory()>>20, farm.Resource("gpu"))`

func TestWorkerEnforcesItsOffer(t *testing.T) {
	tier.Nightly(t)
	t.Parallel()
	ports := portstest.Reserve(t, 2)
	awaitReady(t, startNode(t.Context(), t, "", "--no-resources", "--data", t.TempDir(), "--listen", ports[0], "--raft", ports[1]))
	startWorker(t, "FARM_WORKER_RESOURCE=gpu=5,7", "--join", ports[0], "--cpus", "4", "--memory", "4GiB")
	u := newUser(t, "FARM_ADDR="+ports[0])
	occupant := u.want(0, "", "submit", "--detach", "--resource", "gpu=1", "-c", `import ("fmt"; "time"); fmt.Println("begun"); for { time.Sleep(time.Second) }`)
	await(t, "the first GPU is taken", func() bool { return strings.Contains(u.want(0, "", "logs", occupant), "begun") })
	u.want(0, "2 3072 [7]", "submit", "--cpus", "2", "--memory", "3GiB", "--resource", "gpu=1", "-c", readsResources)
	if !raceBuild() {
		const twoGiB = "len(make([]byte, 2<<30)) >> 20"
		u.want(0, "2048", "submit", "--memory", "2GiB", "-c", twoGiB)
		u.want(exitFailed, "limit 1GiB; ask for more with --memory", "submit", "--cpus", "1", "-c", twoGiB)
		u.want(exitFailed, "limit 100MiB; ask for more with --memory", "submit", "--memory", "100MiB", "-c", "len(make([]byte, 400<<20))")
	}
	both := u.want(0, "", "submit", "--detach", "--resource", "gpu=2", "-c", readsResources)
	if attempt := u.want(0, "", "task", "show", "-o", "{{.state}} {{.attempt}}", occupant); attempt != "running 1" {
		t.Errorf("the neighbour is %s", attempt)
	}
	u.want(0, "", "task", "cancel", occupant)
	u.want(0, "0 0 [5 7]", "task", "wait", both)
}

func TestSlotsFollowTheAffinity(t *testing.T) {
	tier.Nightly(t)
	t.Parallel()
	taskset, err := exec.LookPath("taskset")
	own, _ := exec.Command(taskset, "-cp", fmt.Sprint(syscall.Getpid())).Output()
	var cpu int
	if _, list, _ := strings.Cut(string(own), ": "); err == nil {
		_, err = fmt.Sscanf(list, "%d", &cpu)
	}
	if err != nil {
		t.Skipf("needs taskset: %v", err)
	}
	cmd := farmProcess(t.Context(), t.TempDir(), "worker", "--check", "--join", "127.0.0.1:1")
	cmd.Path, cmd.Args = taskset, append([]string{taskset, "-c", fmt.Sprint(cpu)}, cmd.Args...)
	if out, err := cmd.CombinedOutput(); err != nil || !strings.Contains(string(out), "slots=1 cpus=1 memory=") {
		t.Errorf("%v: %s", err, out)
	}
}

func TestDevOffersTheMachineOnce(t *testing.T) {
	tier.Nightly(t)
	t.Parallel()
	u := newUser(t)
	cmd := farmProcess(t.Context(), u.dir, "dev", "--open", "--cpus", "3", "--memory", "5GiB", "--resource", "gpu=2,")
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	defer cmd.Wait()
	defer cmd.Process.Signal(syscall.SIGTERM)
	await(t, "the farm is ready", func() bool {
		farm, err := localfarm.Attach(t.Context(), filepath.Join(u.dir, localDir))
		if err == nil {
			farm.Release()
		}
		return err == nil
	})
	u.want(0, "3 5120 [2]", "submit", "--cpus", "3", "--memory", "5GiB", "--resource", "gpu=1", "-c", readsResources)
	if slots := u.want(0, "", "status", "-o", "{{range .workers}}{{.slots}}{{end}}"); slots != "111" {
		t.Errorf("the nodes have the slots %s for three CPUs", slots)
	}
	u.want(0, "", "worker", "drain", "n1")
	large := u.want(0, "", "submit", "--detach", "--cpus", "1", "-c", "1")
	u.want(0, "42", "submit", "-c", "6*7")
	if state := u.want(0, "", "task", "show", "-o", "{{.state}}", large); state != "queued" {
		t.Errorf("without the first node, a task with a CPU is %s", state)
	}
}

func TestAccountFollowsOwnMemory(t *testing.T) {
	tier.Nightly(t)
	t.Parallel()
	ports := portstest.Reserve(t, 3)
	awaitReady(t, startNode(t.Context(), t, "", "--own-memory", "1GiB", "--data", t.TempDir(), "--listen", ports[0], "--raft", ports[1], "--http", ports[2]))
	await(t, "the account has 288 MiB", func() bool {
		answer, err := http.Get("http://" + ports[2] + "/metrics")
		if err != nil {
			t.Fatal(err)
		}
		defer answer.Body.Close()
		metrics, _ := io.ReadAll(answer.Body)
		return strings.Contains(string(metrics), fmt.Sprintln(`"memory"}`, float64(288<<20)))
	})
}
