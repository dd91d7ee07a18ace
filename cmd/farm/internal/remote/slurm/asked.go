package slurm

import (
	"cmp"
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"time"

	"farm/internal/work/resources"
	"farm/internal/work/resources/offer"
	"farm/tasks"
)

// This file predicts from the user's options what an allocation will have, so farm can warn before
// the wait in Slurm's queue. Only the time limit is certain, because a cluster can give whole cores
// or whole machines. A value that this file cannot read counts as unknown, and Slurm judges it.

// setting returns the value of an option, or else its default from the environment. suffix is the
// name of that variable without the prefix SALLOC_ or SBATCH_.
func (o Options) setting(long, short, suffix string) string {
	if value, ok := o.value(long, short); ok {
		return value
	}
	return defaultOf(suffix)
}

// timeText matches the forms of --time: M, M:S, H:M:S, D-H, D-H:M and D-H:M:S. The groups are the
// days, and up to three further numbers.
var timeText = sync.OnceValue(func() *regexp.Regexp {
	return regexp.MustCompile(`^(?:(\d{1,4})-)?(\d{1,6})(?::(\d{1,6}))?(?::(\d{1,6}))?$`)
})

// timeLimit returns the time limit, or 0.
func (o Options) timeLimit() (limit time.Duration) {
	m := timeText().FindStringSubmatch(o.setting("--time", "-t", "TIMELIMIT"))
	if m == nil {
		return 0
	}
	units := []time.Duration{24 * time.Hour, time.Hour, time.Minute, time.Second}
	days, thirdNumber := m[1], m[4]
	if days == "" && thirdNumber == "" { // M or M:S
		units = []time.Duration{0, time.Minute, time.Second, 0}
	}
	for i, unit := range units {
		n, _ := strconv.Atoi(m[i+1]) // a missing part is 0
		limit += time.Duration(n) * unit
	}
	return (limit + time.Minute - 1).Truncate(time.Minute) // Slurm rounds up
}

// cpus returns the number of CPUs, or 0 if it is unknown: the options do not state it, or have a
// further option that can raise it.
func (o Options) cpus() int {
	if !o.hasAny("--cpus-per-task", "-c") || o.hasAny("--mincpus", "--ntasks-per-node", "--ntasks-per-gpu") {
		return 0
	}
	return o.LeastCPUs()
}

// hasAny reports whether one of some long or short options is present.
func (o Options) hasAny(names ...string) bool {
	for _, name := range names {
		short := name
		if strings.HasPrefix(name, "--") {
			short = ""
		}
		if _, ok := o.value(name, short); ok {
			return true
		}
	}
	return false
}

// sizeText matches a size of Slurm. Without a unit, it counts MiB.
var sizeText = sync.OnceValue(func() *regexp.Regexp {
	return regexp.MustCompile(`^(\d{1,6})(?:([KMGT])B?)?$`)
})

// parseSize returns the bytes of a size such as "4G", or 0 if it cannot read the text.
func parseSize(text string) int64 {
	m := sizeText().FindStringSubmatch(strings.ToUpper(text))
	if m == nil {
		return 0
	}
	n, _ := strconv.ParseInt(m[1], 10, 64) // it has only digits
	unit := cmp.Or(m[2], "M")
	powerOf1024 := 1 + strings.Index("KMGT", unit)
	return n << (10 * powerOf1024)
}

// memory returns the bytes of memory, or 0.
func (o Options) memory() int64 {
	if perNode, ok := o.value("--mem", ""); ok {
		return parseSize(perNode)
	}
	perCPU, _ := o.value("--mem-per-cpu", "")
	cpus := int64(o.cpus())
	maxPerCPU := resources.MaxMemory / max(cpus, 1) // the product must not overflow
	return min(parseSize(perCPU), maxPerCPU) * cpus
}

// gpuText matches the GPUs in the value of --gres. The group has their number, unless that is 1.
var gpuText = sync.OnceValue(func() *regexp.Regexp {
	return regexp.MustCompile(`^gpu(?::[^:,]*[^:,\d][^:,]*)?(?::(\d{1,4}))?$`)
})

const unknownGPUs = -1

// gpus returns the number of GPUs, or unknownGPUs.
func (o Options) gpus() int {
	gres := o.setting("--gres", "", "GRES")
	count := cmp.Or(o.setting("--gpus", "-G", "GPUS"), o.setting("--gpus-per-node", "", "GPUS_PER_NODE"))
	switch {
	case o.setting("--gpus-per-task", "", "GPUS_PER_TASK") != "", o.hasAny("--gpus-per-socket", "--tres-per-task"):
		return unknownGPUs
	case count != "":
		gres = "gpu:" + count
	case gres == "":
		return 0
	}
	m := gpuText().FindStringSubmatch(gres)
	if m == nil {
		return unknownGPUs
	}
	n, _ := strconv.Atoi(cmp.Or(m[1], "1")) // it has only digits
	return n
}

// mayLack returns a need of a task for which the options do not ask, or "".
func (o Options) mayLack(t *tasks.Task) string {
	if o.hasAny("--exclusive") || defaultOf("EXCLUSIVE") != "" {
		return ""
	}
	cpus, memory, gpus := o.cpus(), o.memory(), o.gpus()
	// A worker offers less memory than its allocation has, because it keeps a reserve.
	const defaultSlots = 0
	machine := offer.Machine{CPUs: o.LeastCPUs(), Memory: memory}
	offered, _ := machine.Complete(offer.Offer{}, defaultSlots, offer.WorkerReserve)
	switch {
	case cpus > 0 && t.CPUs > cpus:
		return fmt.Sprintf("%d CPUs instead of %d", t.CPUs, cpus)
	case memory > 0 && t.Memory > offered.Memory:
		return fmt.Sprintf("%s of memory instead of the %s that a worker offers of %s", resources.FormatSize(t.Memory),
			resources.FormatSize(offered.Memory), resources.FormatSize(memory))
	case gpus != unknownGPUs && t.Resources["gpu"] > gpus:
		return fmt.Sprintf("gpu=%d instead of %d", t.Resources["gpu"], gpus)
	}
	return ""
}
