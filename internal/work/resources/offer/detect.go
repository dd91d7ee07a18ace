package offer

import (
	"fmt"
	"io/fs"
	"math"
	"os"
	"runtime"
	"strconv"
	"strings"
	"sync/atomic"

	"farm/internal/work/resources"
)

// Machine is the part of a machine that this process may use.
type Machine struct {
	CPUs   int
	Memory int64 // bytes; 0 if the system does not show it
	// The sources of the lowest limits, such as "cgroup" or the name of a variable.
	CPUSource, MemorySource string
}

// String returns a text such as "cpus=8 (affinity), memory=32GiB (cgroup)".
func (m Machine) String() string {
	return fmt.Sprintf("cpus=%d (%s), memory=%s (%s)", m.CPUs, m.CPUSource, resources.FormatSize(m.Memory), m.MemorySource)
}

// Detect returns the CPUs and the memory of the machine, reduced to the limits of this process.
func Detect() Machine { return detect(os.DirFS("/"), os.Getenv, runtime.NumCPU()) }

// Enforced is Detect with only the limits that the system enforces: the machine, the control group
// and ulimit. The limit of SetOwnMemory counts too. Tests replace Enforced to get a small machine.
var Enforced = func() Machine {
	noEnv := func(string) string { return "" } // hides the variables of batch systems
	return detect(os.DirFS("/"), noEnv, runtime.NumCPU()).Own()
}

// OwnSource is the MemorySource of the limit of SetOwnMemory.
const OwnSource = "--own-memory"

var ownMemory atomic.Int64

// SetOwnMemory states the bytes that this process may use for itself, without the processes of its
// tasks. 0 means no limit.
func SetOwnMemory(bytes int64) { ownMemory.Store(bytes) }

// Own returns the machine with the limit of SetOwnMemory.
func (m Machine) Own() Machine {
	m.limitMemory(ownMemory.Load(), OwnSource)
	return m
}

// detect is Detect with the files below root. usable is the number of CPUs in the affinity mask. A
// limit that cannot be read does not apply.
func detect(root fs.FS, getenv func(string) string, usable int) Machine {
	m := Machine{CPUs: usable, CPUSource: "machine", MemorySource: "unknown"}
	installed := strings.Count(readFile(root, "proc/stat"), "\ncpu") // the file has a line for each CPU
	if usable < installed {
		m.CPUSource = "affinity"
	}
	m.limitMemory(parsePositive(fieldAfter(readFile(root, "proc/meminfo"), "MemTotal:"))*resources.KiB, "machine")
	m.limitCPUs(groupCPUs(root), "cgroup")
	m.limitMemory(groupMemory(root), "cgroup")
	m.limitBySlurm(getenv)
	m.limitByBatchSystems(root, getenv)
	limits := readFile(root, "proc/self/limits")
	m.limitMemory(parsePositive(fieldAfter(limits, "Max data size")), "ulimit -d")
	if n := parsePositive(fieldAfter(limits, "Max address space")); n > 0 {
		m.limitMemory(max(n-runtimeAddresses, resources.MiB), "ulimit -v")
	}
	return m
}

// runtimeAddresses is the address space that the Go runtime reserves without using it, in bytes.
const runtimeAddresses = 1500 * resources.MiB

// limitCPUs applies a limit, unless it is 0.
func (m *Machine) limitCPUs(n int64, source string) {
	if n > 0 && n < int64(m.CPUs) {
		m.CPUs, m.CPUSource = int(n), source
	}
}

// limitMemory applies a limit, unless it is 0.
func (m *Machine) limitMemory(n int64, source string) {
	if n > 0 && (m.Memory == 0 || n < m.Memory) {
		m.Memory, m.MemorySource = n, source
	}
}

// limitBySlurm applies the allocation of a Slurm job, which many clusters do not enforce. Slurm
// states memory in MiB, and 0 means all.
func (m *Machine) limitBySlurm(getenv func(string) string) {
	// The cap keeps the products below from overflowing.
	number := func(name string) int64 { return min(parsePositive(getenv(name)), math.MaxInt32) }
	tasks := tasksOnNode(getenv)
	processCPUs, source := int64(m.CPUs), m.CPUSource // the CPUs of this process, and the source of that number
	if n := number("SLURM_CPUS_ON_NODE"); n > 0 {
		processCPUs, source = max(n/tasks, 1), "SLURM_CPUS_ON_NODE"
		m.limitCPUs(n, source)
	}
	if n := number("SLURM_CPUS_PER_TASK"); n > 0 {
		processCPUs, source = n, "SLURM_CPUS_PER_TASK"
	}
	m.limitCPUs(processCPUs, source)
	m.limitMemory(number("SLURM_MEM_PER_NODE")*resources.MiB/tasks, "SLURM_MEM_PER_NODE")
	m.limitMemory(min(number("SLURM_MEM_PER_CPU")*processCPUs, math.MaxInt32)*resources.MiB, "SLURM_MEM_PER_CPU")
}

// tasksOnNode returns the number of processes that srun has started on this machine, which share
// its part of the allocation. It returns 1 outside of srun. SLURM_STEP_TASKS_PER_NODE has a form
// such as "2(x3),1": three machines with two processes each, and then one with one.
func tasksOnNode(getenv func(string) string) int64 {
	node := parsePositive(getenv("SLURM_NODEID")) // the position of this machine in the list, from 0
	for group := range strings.SplitSeq(getenv("SLURM_STEP_TASKS_PER_NODE"), ",") {
		tasks, repeats, _ := strings.Cut(strings.TrimSuffix(group, ")"), "(x")
		node -= max(parsePositive(repeats), 1)
		if node < 0 {
			return max(parsePositive(tasks), 1)
		}
	}
	return 1
}

// readFile returns the content of a file, or "" if it cannot be read.
func readFile(root fs.FS, name string) string {
	b, _ := fs.ReadFile(root, name)
	return string(b)
}

// fieldAfter returns the first word after a label.
func fieldAfter(text, label string) string {
	_, rest, _ := strings.Cut(text, label)
	for word := range strings.FieldsSeq(rest) {
		return word
	}
	return ""
}

// parsePositive returns the number in a text, or 0 if the text is not a positive number.
func parsePositive(text string) int64 {
	n, err := strconv.ParseInt(strings.TrimSpace(text), 10, 64)
	if err != nil {
		return 0
	}
	return max(n, 0)
}
