package command

import (
	"cmp"
	"os"
	"slices"
	"strings"

	"farm/internal/command/batch"
	"farm/worker/internal/workdir"
)

// This file has the commands of the job to which the worker's allocation of Slurm belongs.

// ownAllocation has the parts of their environment that are the same for all inputs.
type ownAllocation struct {
	*batch.Allocation
	here []string // takes the place of commonHere and of the variables that the job has stored
}

// findOwnAllocation returns nil for a worker that serves all jobs.
func findOwnAllocation(cfg Config) *ownAllocation {
	if cfg.SlurmJob == "" {
		return nil
	}
	a := &ownAllocation{Allocation: batch.Read(os.Environ()), here: hereVariables(cfg)}
	setForRuns := slices.Concat(threadVariables, poolVariables, gpuVariables, []string{"PWD", "TMPDIR", intelDevices})
	host, _ := os.Hostname() // Linux always has one
	for _, v := range a.Others(host) {
		if name, _, _ := strings.Cut(v, "="); !slices.Contains(setForRuns, name) {
			a.here = setVariable(a.here, len(a.here), v)
		}
	}
	return a
}

// ownsAllocation reports whether the allocation belongs to the job of the attempt. The variables of the user can have secrets,
// which no other job may see.
func (x *execution) ownsAllocation() bool {
	return x.allocation != nil && x.attempt.Assign.Job == x.cfg.SlurmJob
}

// makeScratch gives the attempt a folder of its own in the site's folder for the job, because a batch script has that folder
// to itself. It returns a function that removes the new folder.
func (x *execution) makeScratch(folder *workdir.Folder) (remove func()) {
	if !x.ownsAllocation() || x.allocation.Scratch() == "" {
		return func() {}
	}
	_ = os.MkdirAll(x.allocation.Scratch(), 0o700) // some sites leave that to the script; MkdirTemp has the same error
	path, err := os.MkdirTemp(x.allocation.Scratch(), "input-")
	if err != nil {
		x.Log.Warn("SLURM_TMPDIR is not usable, so a command gets its TMPDIR instead", "error", err)
		x.scratch = folder.Scratch()
		return func() {}
	}
	x.scratch = path
	return func() { _ = os.RemoveAll(path) } // the site removes the rest with the job
}

// addSlurm adds the variables of the allocation to env.
func (x *execution) addSlurm(env []string) []string {
	grant := x.attempt.Grant
	share := batch.Share{CPUs: max(int(grant.CPUs), 1), Memory: grant.Memory, Scratch: x.scratch}
	for _, device := range grant.Units[gpuResource] {
		share.GPUs = append(share.GPUs, slices.Index(x.cfg.GPUs, device))
	}
	own := len(env)
	for _, v := range x.allocation.Variables(share) {
		env = setVariable(env, own, v)
	}
	// Beside the variables of Slurm, Open MPI counts tasks instead of CPUs, and would refuse "mpirun -n $FARM_CPUS".
	for _, v := range []string{"OMPI_MCA_rmaps_base_oversubscribe=1", "PRTE_MCA_rmaps_default_mapping_policy=:oversubscribe"} {
		if name, _, _ := strings.Cut(v, "="); share.CPUs > 1 && !hasVariable(env, name) {
			env = append(env, v)
		}
	}
	return env
}

// noteHiddenGPUs tells the user if a command cannot see the GPUs of an allocation, for which the account pays.
func (x *execution) noteHiddenGPUs() {
	a := &x.attempt
	hasGPUs := len(x.visibleGPUs()) > 0 || hasVariable(a.Work.Env, "CUDA_VISIBLE_DEVICES")
	if len(x.cfg.GPUs) > 0 && !hasGPUs && os.Getenv("SLURM_JOB_ID") != "" {
		a.Notice = cmp.Or(a.Notice, "warning: the command sees none of the GPUs in the allocation of worker "+x.cfg.Worker+"; --resource gpu=1 gives it one")
	}
}
