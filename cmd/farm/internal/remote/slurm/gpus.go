package slurm

import (
	"fmt"
	"strconv"
	"strings"
)

// This file counts the GPUs that the options of --slurm ask for. "Task", "step" and "job" are
// Slurm's terms here: a job is an allocation, a step is one run of srun in it, and a task is a
// process of that step. The worker is the only task of its step.

// allGPUs returns the option of srun with which the worker gets all GPUs of its job, or nil if none
// is needed. After --gpus-per-task, Slurm would give it only the GPUs of one task. The variables
// are those that salloc has set.
func allGPUs(variables []string) []string {
	var perTask string
	tasks := 1
	for _, v := range variables {
		switch name, value, _ := strings.Cut(v, "="); name {
		case "SLURM_GPUS_PER_TASK":
			perTask = value
		case "SLURM_NTASKS":
			tasks = countOf(value)
		}
	}
	if perTask == "" || tasks < 2 {
		return nil
	}
	var perNode []string
	for part := range strings.SplitSeq(perTask, ",") {
		model := part[:strings.LastIndexByte(part, ':')+1] // such as "a100:", or empty
		perNode = append(perNode, model+strconv.Itoa(tasks*countOf(part)))
	}
	return []string{"--gpus-per-node=" + strings.Join(perNode, ",")}
}

// countOf returns the number at the end of a text such as "2" or "a100:2". Without one, the count
// is 1.
func countOf(text string) int {
	n, err := strconv.ParseUint(text[strings.LastIndexByte(text, ':')+1:], 10, countBits)
	if err != nil {
		return 1
	}
	return int(n)
}

// askedGPUs returns the number of GPUs that the options ask for, or 0 if that is unknown.
func (o Options) askedGPUs() int {
	if perTask := o.setting("--gpus-per-task", "", "GPUS_PER_TASK"); perTask != "" && !o.hasAny("--gpus", "-G") {
		return countOf(perTask) * o.askedTasks()
	}
	return max(o.gpus(), 0)
}

// askedTasks returns the number of tasks that the options ask for.
func (o Options) askedTasks() int {
	tasks, _ := o.value("--ntasks", "-n")
	onNode, _ := o.value("--ntasks-per-node", "")
	return max(countOf(tasks), countOf(onNode))
}

// askedCPUs returns the number of CPUs that the options ask for. It reports false if they leave the
// number to Slurm.
func (o Options) askedCPUs() (cpus int, isKnown bool) {
	if o.hasAny("--exclusive", "--ntasks-per-gpu", "--mincpus") {
		return 0, false
	}
	if each, ok := o.value("--cpus-per-gpu", ""); ok {
		return countOf(each) * o.askedGPUs(), true
	}
	each, _ := o.value("--cpus-per-task", "-c")
	return countOf(each) * o.askedTasks(), true
}

// GPUWarning returns a warning if the inputs of a farm job would share the GPUs of an allocation or
// leave some unused, and otherwise "". cpus and gpus are what each input asks for.
func (o Options) GPUWarning(cpus, gpus int) string {
	totalGPUs := o.askedGPUs()
	if totalGPUs == 0 || gpus > totalGPUs {
		return ""
	}
	cpus = max(cpus, 1)
	totalCPUs, isKnown := o.askedCPUs()
	inputsByCPUs := totalCPUs / cpus // that can run at once
	if gpus == 0 {
		if inputsByCPUs > 1 || !isKnown {
			return "the inputs that run side by side in an allocation share all its GPUs; --resource gpu=1 gives each input a GPU of its own"
		}
		return ""
	}
	inputsByGPUs, unusedGPUs := totalGPUs/gpus, totalGPUs%gpus
	switch {
	case isKnown && inputsByCPUs > 0 && inputsByCPUs < inputsByGPUs:
		return fmt.Sprintf("the options of --slurm ask for %d GPUs, but for the CPUs of only %d of the %d inputs that could use them: ask for %d CPUs, or for fewer GPUs",
			totalGPUs, inputsByCPUs, inputsByGPUs, inputsByGPUs*cpus)
	case unusedGPUs > 0:
		return fmt.Sprintf("with --resource gpu=%d, each allocation leaves %d of its %d GPUs unused", gpus, unusedGPUs, totalGPUs)
	}
	return ""
}
