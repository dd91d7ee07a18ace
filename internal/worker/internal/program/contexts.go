package program

import (
	"math/rand/v2"
	"slices"
	"time"

	"farm/internal/base/process/openfiles"
	"farm/internal/work/resources/offer"
)

// Without a deployment, each namespace (a context, to users) has a process of its own. Programs
// rely on that: a method may keep an index of its fields in a package-level variable. The start of
// a process costs ten times as much as a call, so a worker keeps hundreds of them, as far as it has
// the open files and the memory.
//
// A place is room for one idle process in the pool. This file decides how many places there are,
// and which process loses its place.
//
// The caller of each function in this file must hold the agent's lock.

const (
	// threadsPerPlace is the number of threads that each kept process counts against the system's
	// limit. A waiting process needs about a quarter of them.
	threadsPerPlace = 32
	// maxDisplaced limits contexts.displaced.
	maxDisplaced = 10_000
	// crowdedPause is the least time between two calls that get crowdedWarning.
	crowdedPause = 10 * time.Minute
)

// contexts is the state for the processes of namespaces without a deployment.
type contexts struct {
	extraPlaces int             // further places in the pool, which processes get only if memory is spare
	displaced   map[string]bool // namespaces in use that have lost their process to others
	warnedAt    time.Time
}

// contextPlaces returns the number of further places in the pool for these processes. Containers
// often permit only some thousand threads, and the Go runtime ends a worker that cannot start
// another one.
func contextPlaces() int {
	places := openfiles.Current().Contexts()
	if threads := offer.Threads(); threads > 0 {
		return int(min(int64(places), threads/threadsPerPlace))
	}
	return places
}

// limitIdle ends waiting processes of the ordinary slots until the others fit into the pool.
func (e *Executor) limitIdle() {
	for e.isCrowded() {
		victim := e.chooseVictim()
		e.dropIdle(func(p *process) bool { return p == victim })
	}
}

// isCrowded reports whether the processes of the ordinary slots exceed the pool, or hold memory
// that tasks need. trimIdle limits the processes in the slots of deployments.
func (e *Executor) isCrowded() bool {
	assured := IdlePerSlot*e.cfg.Slots + e.receiverPlaces // places that need no spare memory
	if len(e.idle) <= assured {
		return false
	}
	var count int
	var bytes int64
	for _, p := range e.idle {
		if p.inDeploymentSlot {
			continue
		}
		count++
		// Only the tracker may end the process of a working copy for its memory.
		if !p.servesStoreIntervals() {
			bytes += p.meter.IdlePrivate()
		}
	}
	spare := e.Agent.PoolMemory(e.cfg.Limits.OverheadBytes, 0)
	lacksPlaces := count > assured+e.contexts.extraPlaces
	lacksMemory := count > assured && bytes > max(spare, 0)
	return lacksPlaces || lacksMemory
}

// chooseVictim returns the process that leaves a crowded pool.
//
// That is usually the one that has waited longest. But a step calls its namespaces in turn, so the
// next call needs exactly that process: with 101 namespaces and 100 places, every call would start
// a process. If the oldest process serves a small namespace and has had a call within IdleTime, the
// process of a random small namespace therefore leaves instead. The processes of working copies
// leave last.
func (e *Executor) chooseVictim() *process {
	i := slices.IndexFunc(e.idle, func(p *process) bool { return !p.inDeploymentSlot && !p.servesStoreIntervals() })
	if i < 0 {
		i = slices.IndexFunc(e.idle, func(p *process) bool { return !p.inDeploymentSlot && !p.isStateful })
	}
	if i < 0 {
		i = slices.IndexFunc(e.idle, func(p *process) bool { return !p.inDeploymentSlot })
	}
	oldest := e.idle[i]
	if !oldest.hasSmallContext() || time.Since(oldest.idleSince) > IdleTime {
		return oldest
	}
	small := slices.DeleteFunc(slices.Clone(e.idle), func(p *process) bool { return !p.hasSmallContext() })
	victim := small[rand.IntN(len(small))]
	e.contexts.recordDisplaced(victim.key.namespace)
	return victim
}

// hasSmallContext reports whether a waiting process serves a namespace without a deployment that is
// small enough to share a process if it had a deployment.
func (p *process) hasSmallContext() bool {
	isOrdinary := p.receiver != nil && p.key.deployment == "" && !p.isStateful
	return isOrdinary && p.receiver.namespace.ItemBytes <= maxSharedBytes
}

// recordDisplaced records that a namespace in use has lost its process. It empties a full set
// first.
func (c *contexts) recordDisplaced(namespace string) {
	if c.displaced == nil || len(c.displaced) >= maxDisplaced {
		c.displaced = map[string]bool{}
	}
	c.displaced[namespace] = true
}

// shouldWarn reports whether a call that must start a process for its namespace gets
// crowdedWarning. It forgets that the namespace was displaced, and records the time of a warning.
func (c *contexts) shouldWarn(namespace string) bool {
	wasDisplaced := c.displaced[namespace]
	delete(c.displaced, namespace)
	if !wasDisplaced || time.Since(c.warnedAt) < crowdedPause {
		return false
	}
	c.warnedAt = time.Now()
	return true
}

// crowdedWarning returns the warning for a call whose namespace has lost its process. A deployment
// is no remedy for a loop with store intervals, because it would store after each task.
func (x *execution) crowdedWarning() string {
	const (
		cause  = "warning: this worker cannot keep a process for each namespace, so calls are slow; "
		remedy = "give the worker more memory and a higher ulimit -n and -u"
	)
	if x.attempt.InStoreInterval() || x.attempt.Assign.Step.GetMayRepeat() {
		return cause + "add workers, or " + remedy
	}
	return cause + `with "farm deploy" small namespaces share processes, or ` + remedy
}
