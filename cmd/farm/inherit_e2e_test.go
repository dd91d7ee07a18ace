package main

import (
	"path/filepath"
	"syscall"
	"testing"

	"farm/internal/testutil/tier"
	"farm/localfarm"
)

func TestCommandsInheritTheSurroundingsOfDev(t *testing.T) {
	tier.Nightly(t)
	t.Parallel()
	needSandbox(t)
	u := newUser(t)
	u.want(exitUsage, "can contain tokens", "dev", "--pass-env", "FARM_TOKEN")
	cmd := farmProcess(t.Context(), u.dir, "dev", "-n", "1", "--work-dir", t.TempDir(), "--pass-env", "LICENCE,TZ", "--resource", "gpu=2")
	cmd.Env = append(cmd.Env, "PYTHONPATH=/modules", "LICENCE=27000@server", "TZ=CET", "API_KEY=secret",
		"CUDA_VISIBLE_DEVICES=4,5", "ROCR_VISIBLE_DEVICES=4,5", "HIP_VISIBLE_DEVICES=0,1")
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
	commandFarm{u.dir}.run(t, "", "run --resource gpu=2 --shell --", `echo $PYTHONPATH $LICENCE $TZ "[$API_KEY]" $CUDA_VISIBLE_DEVICES`).
		prints(t, "/modules 27000@server CET [] 4,5\n")
}
