package main

import (
	"path/filepath"
	"testing"

	"farm/internal/base/net/ports/portstest"
	"farm/internal/testutil/tier"
)

// The test follows docs/resources.md.
func TestPlacementByResources(t *testing.T) {
	tier.Nightly(t)
	t.Parallel()
	ports, secret := portstest.Reserve(t, 2), filepath.Join(t.TempDir(), "secret")
	newUser(t).want(0, "", "secret", "create", secret)
	awaitReady(t, startNode(t.Context(), t, "", "--id", "n1", "--no-work", "--data", t.TempDir(), "--listen", ports[0], "--raft", ports[1], "--secret", secret))
	admin := newUser(t, "FARM_ADDR="+ports[0], "FARM_TOKEN_FILE="+secret)
	token := "FARM_WORKER_TOKEN=" + admin.want(0, "", "token", "create", "--worker")
	admin.want(exitUsage, "longer than the timeout", "submit", "--duration", "2h", "--timeout", "1h", "-c", "1")
	admin.want(exitUsage, "such as 20GiB", "submit", "--memory", "20", "-c", "1")

	small := startWorker(t, token, "--join", ports[0], "--slots", "4", "--cpus", "4", "--memory", "8GiB")
	admin.want(0, "", "submit", "--detach", "--id", "gpu", "--resource", "gpu=2", "--duration", "2h", "-c", `import "farm"; len(farm.Resource("gpu")) * 21`)
	const reason = "a worker with gpu=2, 2h of its lifetime left, no worker has that much: the largest offer is 4 CPUs, 8GiB"
	admin.want(0, reason, "task", "show", "gpu")
	admin.want(0, "4h0m0s", "task", "show", "-o", "{{.timeout}}", "gpu")

	admin.want(0, "", "submit", "--detach", "--id", "first", "--cpus", "3", "-c", endlessCell)
	admin.want(0, "", "submit", "--detach", "--id", "second", "--cpus", "2", "-c", "2")
	admin.want(0, "", "submit", "--detach", "--id", "third", "-c", "3")
	for id, state := range map[string]string{"first": "running", "second": "queued", "third": "queued"} {
		admin.want(0, state, "task", "show", "-o", "{{.state}}", id)
	}

	// The resources of a killed worker's task are booked again on the next one.
	if err := small.Process.Kill(); err != nil {
		t.Fatal(err)
	}
	startWorker(t, token, "--join", ports[0], "--slots", "4", "--cpus", "8", "--memory", "8GiB", "--resource", "gpu=2")
	admin.want(0, "42", "task", "wait", "gpu")
	admin.want(0, "3", "task", "wait", "third")
	admin.want(0, "", "task", "cancel", "first")
	admin.want(0, "8", "submit", "--cpus", "8", "-c", `import "farm"; farm.CPUs()`)
}
