package sim

import (
	"bytes"
	"maps"
	"slices"
	"strings"

	"farm/internal/api"
	"farm/internal/chunk"
	"farm/scheduler"
	"farm/scheduler/record"
)

// This file checks deployments: their versions, the code that runs each call, and their slots.

// keptVersions is the number of versions that a deployment keeps.
const keptVersions = 10

// expectedDeployments has the kept versions of each pattern, the oldest first.
type expectedDeployments map[string][]*expectedVersion

// expectedVersion is one version of one pattern.
type expectedVersion struct {
	record.Deployment // as in its command, but with its number and the present pattern
	command           *record.Deploy
	pool              *expectedPool
}

// expectedPool models the slots that a deployment has on each worker. Patterns that one command has
// deployed with the same number of slots share a pool.
type expectedPool struct {
	slots int
	// measured has the workers that have reported a call. Farm may give these more calls than they
	// have slots.
	measured map[string]bool
}

// covers reports whether a pattern includes a name or another pattern. Each simulated pattern ends
// with its only star.
func covers(pattern, name string) bool {
	return strings.HasPrefix(name, strings.TrimSuffix(pattern, "*"))
}

func programOf(d *record.Deployment) chunk.Hash { return d.Attached.Program[0].Content.Chunks[0] }

// of returns the present version for a namespace, or nil.
func (e expectedDeployments) of(namespace string) *expectedVersion {
	for pattern, versions := range e { // at most one matches
		if covers(pattern, namespace) {
			return versions[len(versions)-1]
		}
	}
	return nil
}

// previous returns the versions that a rollback of a pattern deploys.
func (e expectedDeployments) previous(pattern string) (list []record.Deployment) {
	if e[pattern] == nil {
		return nil
	}
	for _, other := range slices.Sorted(maps.Keys(e)) {
		// The patterns that one command has deployed roll back together.
		if versions := e[other]; len(versions) > 1 && e.of(other).command == e.of(pattern).command {
			list = append(list, versions[len(versions)-2].Deployment)
		}
	}
	return list
}

// followDeploy follows an accepted Deploy.
func (c *checker) followDeploy(x *record.Deploy) {
	c.w.stats.deployed++
	parts, newest := append([]record.Deploy{*x}, x.Others...), uint64(0)
	for i := range parts {
		pattern := parts[i].Deployment.Pattern
		// Widens names a narrower pattern that this one replaces. Its versions move here.
		for _, v := range c.deployments[parts[i].Widens] {
			v.Pattern = pattern
			c.deployments[pattern] = append(c.deployments[pattern], v)
		}
		delete(c.deployments, parts[i].Widens)
		if present := c.deployments.of(pattern); present != nil {
			newest = max(newest, present.Version)
		}
	}
	pools := map[uint32]*expectedPool{}
	for i := range parts {
		v := &expectedVersion{Deployment: parts[i].Deployment, command: x}
		if pools[v.Slots] == nil {
			pools[v.Slots] = &expectedPool{slots: int(v.Slots), measured: map[string]bool{}}
		}
		v.Version, v.pool = newest+1, pools[v.Slots]
		kept := c.deployments[v.Pattern]
		c.deployments[v.Pattern] = append(kept[max(len(kept)+1-keptVersions, 0):], v)
	}
	for _, k := range c.calls {
		if v := c.deployments.of(k.namespace); v != nil && v.command == x {
			delete(c.returns.lost, k.id) // its lost attempt has the old code
			k.hasMishap = false          // the new code can try a worker on which the old code has failed
		}
	}
}

// followUndeploy follows an accepted RemoveDeployment.
func (c *checker) followUndeploy(pattern string) {
	delete(c.deployments, pattern)
	for _, k := range c.calls {
		if covers(pattern, k.namespace) {
			k.call.mustEnd = "its deployment was removed"
		}
	}
}

// compareDeployments compares the versions in a state with the expected ones.
func (c *checker) compareDeployments(s *scheduler.State) {
	if got := len(s.Deployments()); got != len(c.deployments) {
		c.w.fail("version", "there are %d deployments, want %d", got, len(c.deployments))
	}
	isSame := func(d *record.Deployment, v *expectedVersion) bool {
		hasProgram := programOf(d) == programOf(&v.Deployment) && s.Part(programOf(d)) != nil
		return hasProgram && d.Version == v.Version && d.Type == v.Type && d.Slots == v.Slots
	}
	for _, pattern := range slices.Sorted(maps.Keys(c.deployments)) {
		if got, want := s.Versions(pattern), c.deployments[pattern]; !slices.EqualFunc(got, want, isSame) {
			c.w.fail("version", "the %d versions of %s differ from the %d deployed ones", len(got), pattern, len(want))
		}
	}
}

// programFor returns the program that must run a call now.
func (c *checker) programFor(k *expectedTask) chunk.Hash {
	if v := c.deployments.of(k.namespace); v != nil {
		return programOf(&v.Deployment)
	}
	return k.call.inherited
}

// isServed reports whether a deployment has the method of a call.
func (c *checker) isServed(k *expectedTask) bool {
	v := c.deployments.of(k.namespace)
	return v != nil && slices.Contains(v.Methods, k.call.method)
}

// checkCode checks the instruction with which a worker has run a call whose report farm accepts.
func (c *checker) checkCode(k *expectedTask, in *api.Assign) {
	want, got := c.programFor(k), in.GetAttached().GetProgram()
	if len(got) != 1 || !bytes.Equal(got[0].Content.GetHashes(), want[:]) {
		c.w.fail("version", "farm accepted attempt %d of call %s, which has not run the present program", in.Attempt, k.id)
	}
	if in.Deployment != "" && !c.isServed(k) {
		c.w.fail("version", "call %s has run %s, which the deployment of %s does not serve", k.id, k.call.method, k.namespace)
	}
}

// ---- slots ----

// poolFor returns the slots that a task uses, or nil for the ordinary slots.
func (c *checker) poolFor(k *expectedTask) *expectedPool {
	v := c.deployments.of(k.namespace)
	if k.call == nil || v == nil || v.Slots == 0 || k.asks() { // asks: for resources or a duration
		return nil
	}
	return v.pool
}

// usedSlots returns the number of objects that have calls in the slots of a pool on a worker.
func (c *checker) usedSlots(worker string, pool *expectedPool) int {
	busy := map[string]bool{}
	for _, k := range c.tasks { // the order does not matter
		if k.pool == pool && k.attemptOn(worker) != nil {
			busy[k.namespace] = true
		}
	}
	return len(busy)
}

// checkSlot checks the slot of a task that has just been assigned, and the tasks that are ahead of
// it there.
func (c *checker) checkSlot(k *expectedTask, worker string) {
	v := c.deployments.of(k.namespace)
	if v == nil {
		return
	}
	actsOutside := k.call != nil && slices.Contains(v.Needs, networkNeed)
	for _, ahead := range c.tasks { // the order does not matter
		switch {
		case ahead == k || ahead.current == nil || ahead.namespace != k.namespace:
			// Only another assigned task of the namespace is ahead of k.
		case actsOutside:
			c.w.fail("outside", "call %s can use the network, but starts on changes that have not committed", k.id)
		case ahead.pool != k.pool:
			c.w.fail("slots", "task %s shares a slot with a task that uses another kind of slot", k.id)
		}
	}
	if k.pool == nil {
		return
	}
	c.w.stats.pooled++
	if used := c.usedSlots(worker, k.pool); used > k.pool.slots && !k.pool.measured[worker] {
		c.w.fail("slots", "with call %s, %s uses %d of the %d slots of its deployment", k.id, worker, used, k.pool.slots)
	}
}

// checkFreeSlots checks after an entry that no new call waits while a worker has a free slot of its
// deployment.
func (c *checker) checkFreeSlots() {
	if c.hasPendingChanges() {
		return
	}
	// Such a task may run alone on its worker.
	hasLostWorkers := func(t *record.Task) bool { return t.Losses > 0 }
	for _, name := range objects {
		t := c.state.Head(name)
		if t == nil || t.Attempt > 0 {
			continue
		}
		k := c.tasks[t.ID]
		pool := c.poolFor(k)
		if pool == nil || c.queues.of(k.queue).paused || c.avoidsWorkers(k) {
			continue
		}
		for _, w := range c.state.Workers() {
			isOpen := c.couldRun(w, t) && !slices.ContainsFunc(c.state.Assigned(w.ID), hasLostWorkers)
			if isOpen && c.usedSlots(w.ID, pool) < pool.slots {
				c.w.fail("slots", "call %s waits, although %s has a free slot of its deployment", k.id, w.ID)
			}
		}
	}
}
