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
	record.Deployment                // as in its command, but with its number and the present pattern
	command           *record.Deploy // the same for all patterns that were deployed together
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
func (c *checker) followDeploy(cmd *record.Deploy) {
	c.world.stats.deployed++
	// One command can deploy several patterns. They all get the number after their newest version.
	parts := append([]record.Deploy{*cmd}, cmd.Others...)
	newest := uint64(0)
	for i := range parts {
		pattern := parts[i].Deployment.Pattern
		// Widens names a narrower pattern that this one replaces. Its versions move here.
		for _, version := range c.deployments[parts[i].Widens] {
			version.Pattern = pattern
			c.deployments[pattern] = append(c.deployments[pattern], version)
		}
		delete(c.deployments, parts[i].Widens)
		if present := c.deployments.of(pattern); present != nil {
			newest = max(newest, present.Version)
		}
	}
	pools := map[uint32]*expectedPool{}
	for i := range parts {
		version := &expectedVersion{Deployment: parts[i].Deployment, command: cmd}
		if pools[version.Slots] == nil {
			pools[version.Slots] = &expectedPool{slots: int(version.Slots), measured: map[string]bool{}}
		}
		version.Version, version.pool = newest+1, pools[version.Slots]
		kept := c.deployments[version.Pattern]
		dropped := max(len(kept)+1-keptVersions, 0)
		c.deployments[version.Pattern] = append(kept[dropped:], version)
	}
	for _, task := range c.calls {
		if version := c.deployments.of(task.namespace); version != nil && version.command == cmd {
			delete(c.returns.lost, task.id) // its lost attempt has the old code
			task.hasFailedAttempt = false   // the new code can try a worker on which the old code has failed
		}
	}
}

// followUndeploy follows an accepted RemoveDeployment.
func (c *checker) followUndeploy(pattern string) {
	delete(c.deployments, pattern)
	for _, task := range c.calls {
		if covers(pattern, task.namespace) {
			task.call.endReason = "its deployment was removed"
		}
	}
}

// compareDeployments compares the versions in a state with the expected ones.
func (c *checker) compareDeployments(s *scheduler.State) {
	if got := len(s.Deployments()); got != len(c.deployments) {
		c.world.fail("version", "there are %d deployments, want %d", got, len(c.deployments))
	}
	isSame := func(d *record.Deployment, version *expectedVersion) bool {
		hasProgram := programOf(d) == programOf(&version.Deployment) && s.Part(programOf(d)) != nil
		return hasProgram && d.Version == version.Version && d.Type == version.Type && d.Slots == version.Slots
	}
	for _, pattern := range slices.Sorted(maps.Keys(c.deployments)) {
		if got, want := s.Versions(pattern), c.deployments[pattern]; !slices.EqualFunc(got, want, isSame) {
			c.world.fail("version", "the %d versions of %s differ from the %d deployed ones", len(got), pattern, len(want))
		}
	}
}

// programFor returns the program that must run a call now.
func (c *checker) programFor(task *expectedTask) chunk.Hash {
	if version := c.deployments.of(task.namespace); version != nil {
		return programOf(&version.Deployment)
	}
	return task.call.senderProgram
}

// isServed reports whether a deployment has the method of a call.
func (c *checker) isServed(task *expectedTask) bool {
	version := c.deployments.of(task.namespace)
	return version != nil && slices.Contains(version.Methods, task.call.method)
}

// checkCode checks the instruction with which a worker has run a call whose report farm accepts.
func (c *checker) checkCode(task *expectedTask, assign *api.Assign) {
	want, got := c.programFor(task), assign.GetAttached().GetProgram()
	if len(got) != 1 || !bytes.Equal(got[0].Content.GetHashes(), want[:]) {
		c.world.fail("version", "farm accepted attempt %d of call %s, which has not run the present program", assign.Attempt, task.id)
	}
	if assign.Deployment != "" && !c.isServed(task) {
		c.world.fail("version", "call %s has run %s, which the deployment of %s does not serve", task.id, task.call.method, task.namespace)
	}
}

// ---- slots ----

// poolFor returns the slots that a task uses, or nil for the ordinary slots.
func (c *checker) poolFor(task *expectedTask) *expectedPool {
	version := c.deployments.of(task.namespace)
	if task.call == nil || version == nil || version.Slots == 0 || task.hasRequirements() {
		return nil
	}
	return version.pool
}

// usedSlots returns the number of objects that have calls in the slots of a pool on a worker.
func (c *checker) usedSlots(worker string, pool *expectedPool) int {
	busy := map[string]bool{}
	for _, task := range c.tasks { // the order does not matter
		if task.pool == pool && task.attemptOn(worker) != nil {
			busy[task.namespace] = true
		}
	}
	return len(busy)
}

// checkSlot checks the slot of a task that has just been assigned, and the tasks that are ahead of
// it there.
func (c *checker) checkSlot(task *expectedTask, worker string) {
	version := c.deployments.of(task.namespace)
	if version == nil {
		return
	}
	actsOutside := task.call != nil && slices.Contains(version.Needs, networkNeed)
	for _, ahead := range c.tasks { // the order does not matter
		isAhead := ahead != task && ahead.current != nil && ahead.namespace == task.namespace
		if !isAhead {
			continue
		}
		switch {
		case actsOutside:
			c.world.fail("outside", "call %s can use the network, but starts on changes that have not committed", task.id)
		case ahead.pool != task.pool:
			c.world.fail("slots", "task %s shares a slot with a task that uses another kind of slot", task.id)
		}
	}
	if task.pool == nil {
		return
	}
	c.world.stats.pooled++
	if used := c.usedSlots(worker, task.pool); used > task.pool.slots && !task.pool.measured[worker] {
		c.world.fail("slots", "with call %s, %s uses %d of the %d slots of its deployment", task.id, worker, used, task.pool.slots)
	}
}

// checkFreeSlots checks after an entry that no new call waits while a worker has a free slot of its
// deployment.
func (c *checker) checkFreeSlots() {
	if c.hasPendingChanges() {
		return
	}
	// A task that has lost workers may have to run alone, which closes its worker to other tasks.
	hasLostWorkers := func(actual *record.Task) bool { return actual.Losses > 0 }
	for _, name := range objectNames {
		actual := c.state.Head(name)
		if actual == nil || actual.Attempt > 0 {
			continue
		}
		task := c.tasks[actual.ID]
		pool := c.poolFor(task)
		if pool == nil || c.queues.of(task.queue).paused || c.avoidsWorkers(task) {
			continue
		}
		for _, w := range c.state.Workers() {
			isOpen := c.couldRun(w, actual) && !slices.ContainsFunc(c.state.Assigned(w.ID), hasLostWorkers)
			if isOpen && c.usedSlots(w.ID, pool) < pool.slots {
				c.world.fail("slots", "call %s waits, although %s has a free slot of its deployment", task.id, w.ID)
			}
		}
	}
}
