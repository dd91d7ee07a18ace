package tasks

import (
	"time"

	"farm/internal/api"
)

// Usage is what an attempt has used. A field is 0 if farm does not know it: the attempt has not
// ended or was lost, its worker cannot measure the figure, or the farm was below feature level 3.
type Usage struct {
	CPU        time.Duration // processor time of all cores together
	PeakMemory int64         // bytes
}

func newUsage(u *api.Usage) Usage { return Usage{time.Duration(u.GetCpu()), u.GetPeakMemory()} }

// WorkerResources are amounts that a worker offers, or for which its attempts have asked.
type WorkerResources struct {
	CPUs    int
	Memory  int64          // bytes
	Counted map[string]int // by name, such as "gpu"
}

func newWorkerResources(r *api.Resources) WorkerResources {
	out := WorkerResources{CPUs: int(r.GetCpus()), Memory: r.GetMemory()}
	for name, n := range r.GetCounted() {
		if out.Counted == nil {
			out.Counted = map[string]int{}
		}
		out.Counted[name] = int(n)
	}
	return out
}
