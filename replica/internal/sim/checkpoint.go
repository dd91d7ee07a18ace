package sim

import (
	"bytes"
	"fmt"
	"maps"
	"slices"
	"time"

	"farm/internal/agent/attempts"
	"farm/internal/api"
	"farm/replica/internal/leases"
	"farm/scheduler"
	"farm/scheduler/record"
)

// This file covers checkpoints. The attempts of some tasks load their checkpoint, and then save new
// ones until they end. Each checkpoint begins with a description of everything that its attempt has
// read. So an attempt notices if it gets a checkpoint that is based on other data.

// savesPerAttempt is the greatest number of checkpoints that an attempt saves.
const savesPerAttempt = 3

// Checkpoint implements attempts.Outbox.
func (w *worker) Checkpoint(q *api.CheckpointRequest) {
	w.addMessage(func(m *api.FromWorker) { m.Checkpoints = append(m.Checkpoints, q) })
}

// useCheckpoints lets an attempt that has just started use checkpoints. The task ID decides whether
// it does.
func (w *worker) useCheckpoints(exec *execution) {
	if hashOf("checkpoint "+exec.Task)%3 > 0 || exec.OnFastPath {
		return
	}
	// After a round with a checkpoint, a loop stores the next round at once. So that the interval
	// loop still has store intervals, only few of its calls save a checkpoint.
	if exec.work.isOfIntervalLoop() && (w.world.plan.undisturbed || hashOf("rare "+exec.Task)%30 > 0) {
		return
	}
	reads := exec.describeReads()
	before := w.world.checker.checkpoints.newest[exec.Task]
	w.askCheckpoint(exec, nil, func(loaded []byte) { // nil data asks for a load
		w.checkLoaded(exec, loaded, reads, before)
		w.saveCheckpoint(exec, reads, 1, nil)
	})
}

// checkLoaded checks the checkpoint that an attempt has loaded, which is empty if it got none.
// before is the newest checkpoint at the time of the request.
func (w *worker) checkLoaded(exec *execution, loaded, reads []byte, before *record.SaveCheckpoint) {
	c, hasLoaded := w.world.checker, len(loaded) > 0
	if hasLoaded && !bytes.HasPrefix(loaded, reads) {
		w.world.fail("progress", "attempt %d of task %s has read %q, but gets the checkpoint %q", exec.Number, exec.Task, reads, loaded)
	}
	newest := c.checkpoints.newest[exec.Task]
	// If the checkpoint has changed meanwhile, or the attempt is void, any answer may be right.
	if newest != before || !c.isCurrent(exec.id()) {
		return
	}
	switch {
	case hasLoaded && (newest == nil || !bytes.Equal(loaded, newest.Data)):
		w.world.fail("progress", "attempt %d of task %s gets %q, which is not its newest checkpoint", exec.Number, exec.Task, loaded)
	case hasLoaded:
		w.world.stats.Resumed++
	// The attempt got nothing, although an earlier attempt has saved with the same reads. A task in
	// a namespace is exempt: its checkpoint also depends on the version of the namespace, which
	// describeReads leaves out.
	case newest != nil && newest.Attempt < exec.Number && exec.Namespace == nil && bytes.HasPrefix(newest.Data, reads):
		w.world.fail("progress", "attempt %d of task %s does not get the checkpoint %q", exec.Number, exec.Task, newest.Data)
	}
}

func (e *execution) id() attemptID {
	return attemptID{worker: e.worker.id, incarnation: e.worker.incarnation, task: e.Task, number: e.Number}
}

// describeReads describes what an attempt has received besides its body.
func (e *execution) describeReads() (b []byte) {
	if e.Namespace != nil {
		b = fmt.Append(b, e.cachedItems())
	}
	// For a transaction, the versions of its namespaces count, but not the times of these versions.
	// A transaction in a series does not know those times, because the leader has assigned it
	// before the earlier transactions with the same namespaces have committed.
	if e.Shared != nil {
		versions := map[string]uint64{}
		for _, n := range e.Shared.Namespaces {
			versions[n.Stamp.Namespace] = n.Stamp.Version
		}
		b = fmt.Append(b, versions, e.view.fingerprint())
	}
	for _, d := range e.Assign.After {
		b = fmt.Appendf(b, "%s=%s%x", d.Task, d.Value, d.LargeResult.GetHashes())
	}
	return append(b, '|')
}

// saveCheckpoint saves one checkpoint of an attempt, and then the further ones. After each save it
// sends the previous request again, as if a lost leader had delayed that request.
func (w *worker) saveCheckpoint(exec *execution, reads []byte, number int, previous *api.CheckpointRequest) {
	data := fmt.Appendf(slices.Clone(reads), "%s attempt %d step %d at %d", exec.Task, exec.Number, number, w.world.now)
	var call *attempts.CheckpointCall
	call = w.askCheckpoint(exec, data, func([]byte) {
		if !w.world.checker.checkpoints.committed[string(data)] {
			w.world.fail("progress", "farm has acknowledged the checkpoint %q, which the log has not stored", data)
		}
		if previous != nil {
			w.Checkpoint(previous)
		}
		if number < savesPerAttempt {
			w.after(exec.delay/savesPerAttempt, func() { w.saveCheckpoint(exec, reads, number+1, call.Request) })
		}
	})
}

// askCheckpoint saves data as a checkpoint, or loads the checkpoint if data is nil. If that
// succeeds, it calls done in a later step of the simulation.
func (w *worker) askCheckpoint(exec *execution, data []byte, done func(loaded []byte)) *attempts.CheckpointCall {
	return w.tracker.AskCheckpoint(exec.Attempt, 0, data, nil, func(r *api.CheckpointReply) {
		switch {
		case r.Error != nil: // the attempt does without further checkpoints
		case r.Wait > 0:
			w.after(time.Duration(r.Wait), func() { w.askCheckpoint(exec, data, done) })
		default:
			w.after(0, func() { done(r.Data) })
		}
	})
}

// handleCheckpoints answers or proposes the requests of a worker.
func (n *node) handleCheckpoints(l *link, requests []*api.CheckpointRequest) {
	answer := func(r *api.CheckpointReply) {
		l.Push(&api.Instruction{Do: &api.Instruction_Checkpoint{Checkpoint: r}})
		n.sendInstructions()
	}
	for _, request := range requests {
		var reply *api.CheckpointReply
		var save *record.SaveCheckpoint
		n.machine.View(func(s *scheduler.State) { reply, save = l.session.Checkpoint(s, request, n.logTime()) })
		if save == nil { // the request needs no log entry
			answer(reply)
			continue
		}
		n.propose(save, func(result record.Result, err error) {
			if err == nil {
				answer(leases.CheckpointReply(request.Number, result))
			} else if !l.ended {
				l.End(err)
			}
		})
	}
}

// expectedCheckpoints has the checkpoints according to the log.
type expectedCheckpoints struct {
	newest    map[string]*record.SaveCheckpoint // by task
	committed map[string]bool                   // data of all accepted saves
	// The next two maps count progress: the number of saves that have led to a checkpoint. An
	// attempt starts with the progress of the stored checkpoint.
	storedProgress  map[string]int       // progress of the stored checkpoint, by task
	attemptProgress map[attemptID]int    // progress of each attempt
	lastSaveNumber  map[attemptID]uint64 // SaveCheckpoint.Number of the last accepted save
}

func newExpectedCheckpoints() expectedCheckpoints {
	return expectedCheckpoints{
		newest:          map[string]*record.SaveCheckpoint{},
		committed:       map[string]bool{},
		storedProgress:  map[string]int{},
		attemptProgress: map[attemptID]int{},
		lastSaveNumber:  map[attemptID]uint64{},
	}
}

// follow records an accepted save of one of the attempts of a task. The checkpoint with the
// greatest progress must stay.
func (e *expectedCheckpoints) follow(task *expectedTask, saver attemptID, save *record.SaveCheckpoint) {
	for _, a := range task.attempts() {
		if _, known := e.attemptProgress[*a]; !known {
			e.attemptProgress[*a] = e.storedProgress[task.id]
		}
	}
	e.attemptProgress[saver]++
	e.committed[string(save.Data)] = true
	e.lastSaveNumber[saver] = save.Number
	if e.attemptProgress[saver] > e.storedProgress[task.id] {
		e.newest[task.id], e.storedProgress[task.id] = save, e.attemptProgress[saver]
	}
}

// isCurrent reports whether an attempt may report: its task and its worker still have it.
func (c *checker) isCurrent(a attemptID) bool {
	task := c.tasks[a.task]
	return task != nil && task.hasAttempt(a) && c.incarnations[a.worker] == a.incarnation
}

// followCheckpoint checks an accepted command that stores or removes a checkpoint.
func (c *checker) followCheckpoint(cmd record.Command) {
	switch cmd := cmd.(type) {
	case *record.SaveCheckpoint:
		task, saver := c.tasks[cmd.Task], attemptID{worker: cmd.Worker, incarnation: cmd.Incarnation, task: cmd.Task, number: cmd.Attempt}
		if !c.isCurrent(saver) || (task.home() != "" && c.version(task.namespace) != cmd.BaseVersion) {
			c.world.fail("progress", "farm accepted a checkpoint of task %s attempt %d with base %d; the current attempt is %s", cmd.Task, cmd.Attempt, cmd.BaseVersion, c.describeCurrent(cmd.Task))
		}
		if last := c.checkpoints.lastSaveNumber[saver]; last >= cmd.Number {
			c.world.fail("progress", "farm accepted the checkpoint %q after the newer one with the number %d", cmd.Data, last)
		}
		c.checkpoints.follow(task, saver, cmd)
	case *record.Replace:
		// The replacement takes over the checkpoint.
		if old := c.checkpoints.newest[cmd.Task]; old != nil && len(cmd.Checkpoints) > 0 {
			c.checkpoints.newest[cmd.Items[0].ID] = &record.SaveCheckpoint{Data: old.Data}
		}
		if actual := c.state.Task(cmd.Task); cmd.Last && actual != nil && actual.State.Final() {
			delete(c.checkpoints.newest, cmd.Task)
		}
	}
}

// checkCheckpoints checks that the state has exactly the newest checkpoints of the tasks that can
// run again.
func (c *checker) checkCheckpoints() {
	for _, id := range slices.Sorted(maps.Keys(c.checkpoints.newest)) {
		want := c.checkpoints.newest[id].Data
		if c.tasks[id].finalState == record.Succeeded || c.state.Task(id) == nil {
			delete(c.checkpoints.newest, id)
			want = nil
		}
		// The key of the scheduler's record ends with eight zero bytes. The data follow the first
		// byte of its value.
		stored := c.records["d/"+id+"/\x00\x00\x00\x00\x00\x00\x00\x00"] // "d/" is for checkpoint data
		data := stored[min(len(stored), 1):]
		if size, _ := c.state.CheckpointsOf(id); size != uint64(len(want)) || !bytes.Equal(data, want) {
			c.world.fail("progress", "task %s has the checkpoint %q and counts %d bytes, want %q", id, stored, size, want)
		}
	}
}
