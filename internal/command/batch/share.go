package batch

import (
	"maps"
	"strings"
)

// Share is the part of an allocation that one input has.
type Share struct {
	CPUs   int   // at least 1
	Memory int64 // in bytes; 0 means as much as belongs to its CPUs
	GPUs   []int // positions among the GPUs of the allocation; none means that all inputs use all GPUs
}

// Whole returns the share of an input that has the allocation to itself.
func (a *Allocation) Whole() Share { return Share{CPUs: a.cpus} }

// Variables returns the variables of Slurm for an input. Those that state a size describe its
// share, and so srun in a script takes only that share, and does not wait for the steps of other
// inputs.
func (a *Allocation) Variables(share Share) []string {
	env := maps.Clone(a.env)
	maps.DeleteFunc(env, func(name, _ string) bool { return !describesJob(name) })
	tasks := max(env.number("SLURM_NTASKS"), 1)
	isPart := share.CPUs < a.cpus || (len(share.GPUs) > 0 && len(share.GPUs) < len(a.gpus))
	if isPart {
		tasks = divideCPUs(env, share, tasks)
	}
	a.divideMemory(env, share)
	if len(a.gpus) > 0 {
		a.divideGPUs(env, share, tasks, isPart)
	}
	return env.list()
}

// divideCPUs sets the variables for the CPUs of a share, and returns how many of the allocation's
// Slurm tasks fit into the share.
func divideCPUs(env variables, share Share, tasks int) int {
	tasks = min(tasks, share.CPUs/max(env.number("SLURM_CPUS_PER_TASK"), 1))
	if gpusPerTask := env.number("SLURM_GPUS_PER_TASK"); gpusPerTask > 0 && len(share.GPUs) > 0 {
		tasks = min(tasks, len(share.GPUs)/gpusPerTask)
	}
	tasks = max(tasks, 1)
	env.set(share.CPUs, "SLURM_CPUS_ON_NODE", "SLURM_JOB_CPUS_PER_NODE")
	// Without a number of tasks, srun would fill the whole allocation with them.
	env.set(tasks, "SLURM_NTASKS", "SLURM_NPROCS", "SLURM_TASKS_PER_NODE")
	env.setExisting(tasks, "SLURM_NTASKS_PER_NODE")
	// The versions of srun differ in the name that they read.
	env.set(share.CPUs/tasks, "SLURM_CPUS_PER_TASK", "SRUN_CPUS_PER_TASK")
	// srun refuses these three together with the variables set above.
	for _, name := range []string{"SLURM_CPUS_PER_GPU", "SLURM_NTASKS_PER_GPU", "SLURM_TRES_PER_TASK"} {
		delete(env, name)
	}
	return tasks
}

// divideMemory describes the memory of a share. srun permits only one of the three variables for
// memory.
func (a *Allocation) divideMemory(env variables, share Share) {
	mib := share.Memory >> 20
	if mib == 0 {
		mib = a.memoryMiB * int64(min(share.CPUs, a.cpus)) / int64(a.cpus)
	}
	if a.memoryMiB == 0 || env.has("SLURM_MEM_PER_GPU") {
		return // Slurm does not count memory, or derives it from the number of GPUs
	}
	switch {
	case env.has("SLURM_MEM_PER_NODE"):
		env.set(max(int(mib), 1), "SLURM_MEM_PER_NODE")
	case share.Memory > 0 || !env.has("SLURM_MEM_PER_CPU"):
		env.set(max(int(mib)/share.CPUs, 1), "SLURM_MEM_PER_CPU")
	}
}

// divideGPUs sets the variables for the GPUs of a share, which runs the given number of Slurm
// tasks. isPart means that the share is smaller than the allocation.
func (a *Allocation) divideGPUs(env variables, share Share, tasks int, isPart bool) {
	env["SLURM_JOB_GPUS"] = strings.Join(a.gpus, ",")
	if !isPart {
		return
	}
	if len(share.GPUs) == 0 { // each step takes all GPUs, so without overlap it would wait for the others
		env["SLURM_OVERLAP"] = "1"
		return
	}
	env["SLURM_JOB_GPUS"] = strings.Join(a.gpusOf(share), ",")
	env.set(len(share.GPUs), "SLURM_GPUS_ON_NODE")
	env.setExisting(len(share.GPUs), "SLURM_GPUS", "SLURM_GPUS_PER_NODE")
	env.setExisting(len(share.GPUs)/tasks, "SLURM_GPUS_PER_TASK")
	if !env.has("SLURM_GPUS_PER_NODE") && !env.has("SLURM_GPUS_PER_TASK") {
		env.set(len(share.GPUs), "SLURM_GPUS") // --gres leaves no variable, and a step would take all GPUs
	}
}

// gpusOf returns the GPUs of a share, as the machine numbers them.
func (a *Allocation) gpusOf(share Share) (gpus []string) {
	for _, i := range share.GPUs {
		if i < len(a.gpus) {
			gpus = append(gpus, a.gpus[i])
		}
	}
	return gpus
}
