package main

import (
	"testing"

	"farm/cmd/farm/internal/remote/slurm"
	"farm/tasks/taskstest"
)

func TestJobReportsWhySlurmGivesNoAllocation(t *testing.T) {
	t.Chdir(t.TempDir())
	bin := t.TempDir()
	t.Setenv("PATH", bin) // no test may reach a real Slurm
	f := &fakeFarm{addr: taskstest.New(t).Addr()}
	run := func() commandResult {
		return farmCommand(t.Context(), t, f, "", "run", "--slurm", "-p none", "--", "/bin/true")
	}
	run().has(t, 1, "run this command on a login machine")

	const refusal = "Invalid partition name specified"
	for _, name := range slurm.Programs {
		writeScript(t, bin, name, "#!/bin/sh\nexit 0\n")
	}
	writeScript(t, bin, "salloc", "#!/bin/sh\necho 'salloc: error: "+refusal+"' >&2\nexit 1\n")
	run().has(t, 1, refusal)
}
