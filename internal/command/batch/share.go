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
func (a *Allocation) Variables(s Share) []string {
	env := maps.Clone(a.env)
	maps.DeleteFunc(env, func(name, _ string) bool { return !describesJob(name) })
	tasks := max(env.number("SLURM_NTASKS"), 1)
	isPart := s.CPUs < a.cpus || (len(s.GPUs) > 0 && len(s.GPUs) < len(a.gpus))
	if isPart {
		tasks = divideCPUs(env, s, tasks)
	}
	a.divideMemory(env, s)
	if len(a.gpus) > 0 {
		a.divideGPUs(env, s, tasks, isPart)
	}
	return env.list()
}

// divideCPUs sets the variables for the CPUs of a share, and returns how many of the allocation's
// Slurm tasks fit into the share.
func divideCPUs(env variables, s Share, tasks int) int {
	tasks = min(tasks, s.CPUs/max(env.number("SLURM_CPUS_PER_TASK"), 1))
	if each := env.number("SLURM_GPUS_PER_TASK"); each > 0 && len(s.GPUs) > 0 {
		tasks = min(tasks, len(s.GPUs)/each)
	}
	tasks = max(tasks, 1)
	env.set(s.CPUs, "SLURM_CPUS_ON_NODE", "SLURM_JOB_CPUS_PER_NODE")
	// Without a number of tasks, srun would fill the whole allocation with them.
	env.set(tasks, "SLURM_NTASKS", "SLURM_NPROCS", "SLURM_TASKS_PER_NODE")
	env.change(tasks, "SLURM_NTASKS_PER_NODE")
	// The versions of srun differ in the name that they read.
	env.set(s.CPUs/tasks, "SLURM_CPUS_PER_TASK", "SRUN_CPUS_PER_TASK")
	// srun refuses these three together with the variables set above.
	for _, name := range []string{"SLURM_CPUS_PER_GPU", "SLURM_NTASKS_PER_GPU", "SLURM_TRES_PER_TASK"} {
		delete(env, name)
	}
	return tasks
}

// divideMemory describes the memory of a share. srun permits only one of the three variables for
// memory.
func (a *Allocation) divideMemory(env variables, s Share) {
	mib := s.Memory >> 20
	if mib == 0 {
		mib = a.memoryMiB * int64(min(s.CPUs, a.cpus)) / int64(a.cpus)
	}
	switch {
	// Slurm does not count memory, or derives it from the number of GPUs.
	case a.memoryMiB == 0, env.has("SLURM_MEM_PER_GPU"):
	case env.has("SLURM_MEM_PER_NODE"):
		env.set(max(int(mib), 1), "SLURM_MEM_PER_NODE")
	case s.Memory > 0 || !env.has("SLURM_MEM_PER_CPU"):
		env.set(max(int(mib)/s.CPUs, 1), "SLURM_MEM_PER_CPU")
	}
}

// divideGPUs sets the variables for the GPUs of a share, which runs the given number of Slurm
// tasks. isPart means that the share is smaller than the allocation.
func (a *Allocation) divideGPUs(env variables, s Share, tasks int, isPart bool) {
	env["SLURM_JOB_GPUS"] = strings.Join(a.gpus, ",")
	if !isPart {
		return
	}
	if len(s.GPUs) == 0 { // each step takes all GPUs, and would wait for the others
		env["SLURM_OVERLAP"] = "1"
		return
	}
	env["SLURM_JOB_GPUS"] = strings.Join(a.gpusOf(s), ",")
	env.set(len(s.GPUs), "SLURM_GPUS_ON_NODE")
	env.change(len(s.GPUs), "SLURM_GPUS", "SLURM_GPUS_PER_NODE")
	env.change(len(s.GPUs)/tasks, "SLURM_GPUS_PER_TASK")
	if !env.has("SLURM_GPUS_PER_NODE") && !env.has("SLURM_GPUS_PER_TASK") {
		env.set(len(s.GPUs), "SLURM_GPUS") // --gres leaves no variable, and a step would take all GPUs
	}
}

// gpusOf returns the GPUs of a share, as the machine numbers them.
func (a *Allocation) gpusOf(s Share) (own []string) {
	for _, i := range s.GPUs {
		if i < len(a.gpus) {
			own = append(own, a.gpus[i])
		}
	}
	return own
}
