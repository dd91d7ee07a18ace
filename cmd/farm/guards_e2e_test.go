package main

import (
	"os"
	"path/filepath"
	"testing"

	"farm/internal/credential"
	"farm/internal/testutil/tier"
	"farm/localfarm"
)

// readSecret is a line for a shell that prints whether it can read the secret of the farm in a
// project.
func readSecret(project string) string {
	return "head -c 1 " + filepath.Join(project, localDir, "secret") + " >/dev/null 2>&1 && echo readable || echo hidden"
}

func TestJobsKeepOutOfFarms(t *testing.T) {
	tier.Nightly(t)
	t.Parallel()
	needSandbox(t)
	dir := t.TempDir()
	farm := startFarm(t, dir)
	admin := newUser(t, "FARM_ADDR="+farm.Addrs()[0], "FARM_TOKEN="+farm.Token())

	secret := filepath.Join(dir, localDir, "secret")
	before := readFile(t, secret)
	r := runProcess(t, dir, "", "run", "--out-dir", ".", "--shell", "--", "mkdir .farm; echo other >.farm/secret; echo 1 >result")
	if r.code == 0 {
		t.Error("the conflict is not an error")
	}
	wantFile(t, secret, before)
	wantFile(t, filepath.Join(dir, "result"), "1\n")
	runProcess(t, dir, "", "run", "--out-dir", ".farm/out", "--", "true").has(t, exitUsage, "use another folder")

	// The worker starts in another folder, and knows the farm only by its address.
	token := admin.want(0, "", "token", "create", "--worker")
	startWorker(t, credential.ConfigVariable+"="+os.Getenv(credential.ConfigVariable),
		"--join", farm.Addrs()[0], "--token", token, "--label", "w=1", "--allow", "commands", "--work-dir", t.TempDir(), "--grant", "write:project="+dir)
	admin.want(0, "hidden", "run", "--label", "w=1", "--shell", "--", readSecret(dir))
	admin.want(exitFailed, "overlaps", "run", "--label", "w=1", "--use", "read:project", "--shell", "--", readSecret(dir))

	// Only mounts hide another farm. They also hide the names in a folder.
	if admin.want(0, "", "run", "--label", "w=1", "--shell", "--", "ls "+filepath.Dir(secret)+" 2>/dev/null | wc -l") != "0" {
		return
	}
	other := t.TempDir()
	later, err := localfarm.Start(t.Context(), localfarm.ClusterOptions{Dir: filepath.Join(other, localDir), Nodes: 1, Env: []string{farmEnv + "=1"}})
	if err == nil {
		err = later.Stop()
	}
	if err != nil {
		t.Fatal(err)
	}
	admin.want(0, "hidden", "run", "--label", "w=1", "--shell", "--", readSecret(other))
}

// A host shares the files of its client, but not its folder or its variables.
func (f sshFarm) testSecrets() {
	for _, line := range []string{readSecret(f.dir), "cat " + os.Getenv(credential.ConfigVariable) + "/running/* >/dev/null 2>&1 && echo readable || echo hidden"} {
		f.wait(f.start("run --ssh elsewhere --label via=ssh --shell --", line)).printsPart(f.T, "hidden")
	}
}
