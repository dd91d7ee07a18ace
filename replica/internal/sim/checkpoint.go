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
func (k *worker) Checkpoint(q *api.CheckpointRequest) {
	k.addMessage(func(m *api.FromWorker) { m.Checkpoints = append(m.Checkpoints, q) })
}

// useCheckpoints lets an attempt that has just started use checkpoints. The task ID decides whether
// it does.
func (k *worker) useCheckpoints(x *execution) {
	if hashOf("checkpoint "+x.Task)%3 > 0 || x.OnFastPath {
		return
	}
	// After a round with a checkpoint, a loop stores the next round at once. So that the interval
	// loop still has store intervals, only few of its calls save a checkpoint.
	if x.work.isOfIntervalLoop() && (k.w.plan.undisturbed || hashOf("rare "+x.Task)%30 > 0) {
		return
	}
	seen, c := x.seen(), k.w.checker
	before := c.checkpoints.newest[x.Task]
	k.ask(x, nil, func(loaded []byte) { // nil data asks for a load
		switch now := c.checkpoints.newest[x.Task]; {
		case len(loaded) > 0 && !bytes.HasPrefix(loaded, seen):
			k.w.fail("progress", "attempt %d of task %s has read %q, but gets the checkpoint %q", x.Number, x.Task, seen, loaded)
		case now != before || !c.isCurrent(x.id()):
			// The checkpoint has changed meanwhile, or the attempt is void: any answer may be
			// right.
		case len(loaded) > 0 && (now == nil || !bytes.Equal(loaded, now.Data)):
			k.w.fail("progress", "attempt %d of task %s gets %q, which is not its newest checkpoint", x.Number, x.Task, loaded)
		case len(loaded) > 0:
			k.w.stats.Resumed++
		case now != nil && now.Attempt < x.Number && x.Namespace == nil && bytes.HasPrefix(now.Data, seen):
			k.w.fail("progress", "attempt %d of task %s does not get the checkpoint %q", x.Number, x.Task, now.Data)
		}
		k.save(x, seen, 1, nil)
	})
}

func (x *execution) id() attemptID {
	return attemptID{x.worker.id, x.worker.incarnation, x.Task, x.Number}
}

// seen describes what an attempt has received besides its body.
func (x *execution) seen() (b []byte) {
	if x.Namespace != nil {
		b = fmt.Append(b, x.cachedItems())
	}
	// For a transaction, the versions of its namespaces count, but not their times: a transaction
	// in a series does not know these.
	if x.Shared != nil {
		versions := map[string]uint64{}
		for _, n := range x.Shared.Namespaces {
			versions[n.Stamp.Namespace] = n.Stamp.Version
		}
		b = fmt.Append(b, versions, x.view.fingerprint())
	}
	for _, d := range x.Assign.After {
		b = fmt.Appendf(b, "%s=%s%x", d.Task, d.Value, d.LargeResult.GetHashes())
	}
	return append(b, '|')
}

// save saves checkpoint n of an attempt, and then the further ones. After each save it sends the
// previous request again, as if a lost leader had delayed that request.
func (k *worker) save(x *execution, seen []byte, n int, previous *api.CheckpointRequest) {
	data := fmt.Appendf(slices.Clone(seen), "%s attempt %d step %d at %d", x.Task, x.Number, n, k.w.now)
	var c *attempts.CheckpointCall
	c = k.ask(x, data, func([]byte) {
		if !k.w.checker.checkpoints.committed[string(data)] {
			k.w.fail("progress", "farm has acknowledged the checkpoint %q, which the log has not stored", data)
		}
		if previous != nil {
			k.Checkpoint(previous)
		}
		if n < savesPerAttempt {
			k.after(x.delay/savesPerAttempt, func() { k.save(x, seen, n+1, c.Request) })
		}
	})
}

// ask saves data as a checkpoint, or loads the checkpoint if data is nil. If that succeeds, it
// calls done in a later step of the simulation.
func (k *worker) ask(x *execution, data []byte, done func(loaded []byte)) *attempts.CheckpointCall {
	return k.tracker.AskCheckpoint(x.Attempt, 0, data, nil, func(r *api.CheckpointReply) {
		switch {
		case r.Error != nil: // the attempt does without further checkpoints
		case r.Wait > 0:
			k.after(time.Duration(r.Wait), func() { k.ask(x, data, done) })
		default:
			k.after(0, func() { done(r.Data) })
		}
	})
}

// handleCheckpoints answers or proposes the requests of a worker.
func (n *node) handleCheckpoints(l *link, requests []*api.CheckpointRequest) {
	answer := func(r *api.CheckpointReply) {
		l.Push(&api.Instruction{Do: &api.Instruction_Checkpoint{Checkpoint: r}})
		n.sendInstructions()
	}
	for _, q := range requests {
		var reply *api.CheckpointReply
		var c *record.SaveCheckpoint
		n.machine.View(func(s *scheduler.State) { reply, c = l.session.Checkpoint(s, q, n.logTime()) })
		if c == nil { // the request needs no log entry
			answer(reply)
			continue
		}
		n.propose(c, func(r record.Result, err error) {
			if err == nil {
				answer(leases.CheckpointReply(q.Number, r))
			} else if !l.ended {
				l.End(err)
			}
		})
	}
}

// expectedCheckpoints has the checkpoints according to the log.
type expectedCheckpoints struct {
	newest    map[string]*record.SaveCheckpoint // by task
	committed map[string]bool                   // data of all that were accepted
	// The next two maps count progress: the number of saves that have led to a checkpoint. An
	// attempt starts with the progress of the stored checkpoint.
	stored  map[string]int       // progress of the stored checkpoint, by task
	reached map[attemptID]int    // progress of each attempt
	numbers map[attemptID]uint64 // of the last accepted command
}

func newExpectedCheckpoints() expectedCheckpoints {
	return expectedCheckpoints{
		newest:    map[string]*record.SaveCheckpoint{},
		committed: map[string]bool{},
		stored:    map[string]int{},
		reached:   map[attemptID]int{},
		numbers:   map[attemptID]uint64{},
	}
}

// follow records an accepted save of one of the attempts of a task. The checkpoint with the
// greatest progress must stay.
func (e *expectedCheckpoints) follow(k *expectedTask, saver attemptID, x *record.SaveCheckpoint) {
	for _, a := range k.attempts() {
		if _, known := e.reached[*a]; !known {
			e.reached[*a] = e.stored[k.id]
		}
	}
	e.reached[saver]++
	e.committed[string(x.Data)], e.numbers[saver] = true, x.Number
	if e.reached[saver] > e.stored[k.id] {
		e.newest[k.id], e.stored[k.id] = x, e.reached[saver]
	}
}

func (c *checker) isCurrent(a attemptID) bool {
	k := c.tasks[a.task]
	return k != nil && k.has(a) && c.workers[a.worker] == a.incarnation
}

// followCheckpoint checks an accepted command that stores or removes a checkpoint.
func (c *checker) followCheckpoint(cmd record.Command) {
	switch x := cmd.(type) {
	case *record.SaveCheckpoint:
		k, saver := c.tasks[x.Task], attemptID{x.Worker, x.Incarnation, x.Task, x.Attempt}
		if !c.isCurrent(saver) || (k.home() != "" && c.version(k.namespace) != x.BaseVersion) {
			c.w.fail("progress", "farm accepted a checkpoint of task %s attempt %d with base %d; the current attempt is %s", x.Task, x.Attempt, x.BaseVersion, c.describeCurrent(x.Task))
		}
		if last := c.checkpoints.numbers[saver]; last >= x.Number {
			c.w.fail("progress", "farm accepted the checkpoint %q after the newer one with the number %d", x.Data, last)
		}
		c.checkpoints.follow(k, saver, x)
	case *record.Replace:
		// The replacement takes over the checkpoint.
		if old := c.checkpoints.newest[x.Task]; old != nil && len(x.Checkpoints) > 0 {
			c.checkpoints.newest[x.Items[0].ID] = &record.SaveCheckpoint{Data: old.Data}
		}
		if t := c.state.Task(x.Task); x.Last && t != nil && t.State.Final() {
			delete(c.checkpoints.newest, x.Task)
		}
	}
}

// checkCheckpoints checks that the state has exactly the newest checkpoints of the tasks that can
// run again.
func (c *checker) checkCheckpoints() {
	for _, id := range slices.Sorted(maps.Keys(c.checkpoints.newest)) {
		want := c.checkpoints.newest[id].Data
		if c.tasks[id].final == record.Succeeded || c.state.Task(id) == nil {
			delete(c.checkpoints.newest, id)
			want = nil
		}
		// Read the scheduler's record of the checkpoint directly. Its key is
		// record.CheckpointDataPrefix, the task ID and eight zero bytes. The data follow the first
		// byte of its value.
		stored := c.records["d/"+id+"/\x00\x00\x00\x00\x00\x00\x00\x00"]
		if size, _ := c.state.CheckpointsOf(id); size != uint64(len(want)) || !bytes.Equal(stored[min(len(stored), 1):], want) {
			c.w.fail("progress", "task %s has the checkpoint %q and counts %d bytes, want %q", id, stored, size, want)
		}
	}
}
