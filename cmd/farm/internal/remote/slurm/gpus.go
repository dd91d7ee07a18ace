package slurm

import (
	"fmt"
	"strconv"
	"strings"
)

// allGPUs returns the option with which one task of a step gets all GPUs of a job with some
// variables. After --gpus-per-task, Slurm would give it only the GPUs of one task.
func allGPUs(variables []string) []string {
	var each string
	tasks := 1
	for _, v := range variables {
		switch name, value, _ := strings.Cut(v, "="); name {
		case "SLURM_GPUS_PER_TASK":
			each = value
		case "SLURM_NTASKS":
			tasks = countOf(value)
		}
	}
	if each == "" || tasks < 2 {
		return nil
	}
	var all []string
	for part := range strings.SplitSeq(each, ",") {
		all = append(all, part[:strings.LastIndexByte(part, ':')+1]+strconv.Itoa(tasks*countOf(part)))
	}
	return []string{"--gpus-per-node=" + strings.Join(all, ",")}
}

// countOf returns the number at the end of a text such as "2" or "a100:2". Without one, the count
// is 1.
func countOf(text string) int {
	n, err := strconv.ParseUint(text[strings.LastIndexByte(text, ':')+1:], 10, 15)
	if err != nil {
		return 1
	}
	return int(n)
}

// askedGPUs returns the number of GPUs that the options ask for, or 0 if that is unknown.
func (o Options) askedGPUs() int {
	if each := o.setting("--gpus-per-task", "", "GPUS_PER_TASK"); each != "" && !o.hasAny("--gpus", "-G") {
		return countOf(each) * o.askedTasks()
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
func (o Options) askedCPUs() (int, bool) {
	if o.hasAny("--exclusive", "--ntasks-per-gpu", "--mincpus") {
		return 0, false
	}
	if each, has := o.value("--cpus-per-gpu", ""); has {
		return countOf(each) * o.askedGPUs(), true
	}
	each, _ := o.value("--cpus-per-task", "-c")
	return countOf(each) * o.askedTasks(), true
}

// GPUWarning returns a sentence if inputs that each ask for some CPUs and GPUs would share the GPUs
// of an allocation or leave some unused, and otherwise "".
func (o Options) GPUWarning(cpus, gpus int) string {
	total := o.askedGPUs()
	if total == 0 || gpus > total {
		return ""
	}
	allCPUs, isKnown := o.askedCPUs()
	atOnce := allCPUs / max(cpus, 1)
	switch {
	case gpus == 0 && (atOnce > 1 || !isKnown):
		return "the inputs that run side by side in an allocation share all its GPUs; --resource gpu=1 gives each input a GPU of its own"
	case gpus == 0:
		return ""
	case isKnown && atOnce > 0 && atOnce < total/gpus:
		return fmt.Sprintf("the options of --slurm ask for %d GPUs, but for the CPUs of only %d of the %d inputs that could use them: ask for %d CPUs, or for fewer GPUs",
			total, atOnce, total/gpus, total/gpus*max(cpus, 1))
	case total%gpus > 0:
		return fmt.Sprintf("with --resource gpu=%d, each allocation leaves %d of its %d GPUs unused", gpus, total%gpus, total)
	}
	return ""
}
