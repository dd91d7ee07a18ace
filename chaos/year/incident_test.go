package year

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"farm/tasks"
)

// incident is an outage of the carrier, and a batch of reports that nobody waits for.
type incident struct{ parcels, reports int }

// troubledTasks are the IDs of the tasks of an incident. The input of each task is its position.
type troubledTasks struct{ parcels, reports []string }

// samples is the greatest number of parcels, and of reports, that the test reads after an incident.
const samples = 10

// beginIncident returns at the height of an incident: all reports are stored, and each parcel has
// failed in each step.
func (r *run) beginIncident(size incident) troubledTasks {
	r.shop.carrierDown.Store(true)
	backoff := r.shop.calendar.delayOf(1)
	ids := troubledTasks{
		parcels: r.submit(numbered(ship.With(tasks.Task{Backoff: backoff, BackoffMax: backoff}), size.parcels)),
		reports: r.submit(numbered(render, size.reports)),
	}
	r.awaitIdle(carrierQueue)
	for range outageSteps - 1 {
		r.liveStep()
		r.awaitIdle(carrierQueue)
	}
	r.awaitIdle(reportQueue)
	return ids
}

// numbered returns the tasks with the inputs 0 to n-1.
func numbered[Out any](h tasks.Handler[int, Out], n int) []tasks.Task {
	list := make([]tasks.Task, n)
	for i := range list {
		list[i] = h.Task(i)
	}
	return list
}

// endIncident repairs the carrier, and checks samples of the results. It returns the IDs of the
// samples.
func (r *run) endIncident(ids troubledTasks) (checked []string) {
	r.shop.carrierDown.Store(false)
	r.liveStep()
	r.awaitIdle(carrierQueue)
	r.model.succeeded += len(ids.parcels) + len(ids.reports)
	for range samples {
		parcel, number := r.model.random.IntN(len(ids.parcels)), r.model.random.IntN(len(ids.reports))
		r.checkParcel(parcel, ids.parcels[parcel])
		r.checkReport(number, ids.reports[number])
		checked = append(checked, ids.parcels[parcel], ids.reports[number])
	}
	return checked
}

func (r *run) checkParcel(parcel int, id string) {
	task, err := r.Get(r.life, id)
	r.must(err)
	got, err := ship.Decode(task)
	r.must(err)
	if got != label(parcel) {
		r.t.Fatalf("parcel %d has the result %q", parcel, got)
	}
	if len(task.Earlier) != outageSteps {
		r.t.Fatalf("parcel %d has %d earlier attempts, want %d", parcel, len(task.Earlier), outageSteps)
	}
	for _, a := range task.Earlier {
		if a.Error == nil || a.Error.Message != carrierError(parcel, a.Number) {
			r.t.Fatalf("attempt %d of parcel %d has the error %.80v", a.Number, parcel, a.Error)
		}
	}
}

func (r *run) checkReport(number int, id string) {
	got, err := render.Result(r.life, r.Client, id)
	r.must(err)
	if got != report(number) {
		r.t.Fatalf("report %d is wrong: it has %d bytes, and begins with %.20q", number, len(got), got)
	}
}

// checkForgotten checks that tasks have ended their retention.
func (r *run) checkForgotten(ids []string) {
	for _, id := range ids {
		if _, err := r.Get(r.life, id); !errors.Is(err, tasks.ErrNotFound) {
			r.t.Fatalf("reading task %s after its retention returns %v, want %v", id, err, tasks.ErrNotFound)
		}
	}
}

// checkNoProblems waits until the farm asks nothing of its operator. A node can lag for a moment.
func (r *run) checkNoProblems() {
	r.await(func() error {
		if problems := r.status().Problems; len(problems) > 0 {
			return fmt.Errorf("the farm has problems: %+v", problems)
		}
		return nil
	})
}

func (r *run) liveUsualIncident() (checked []string) {
	return r.endIncident(r.beginIncident(usualIncident))
}

// liveWorstIncident lives through an incident that must not fill the memory. A node misses it, and
// returns at its height.
func (r *run) liveWorstIncident() (checked []string) {
	away := r.follower()
	r.must(r.nodes.Kill(away))
	segments := r.logSegments(away)
	ids := r.beginIncident(worstIncident)
	limits := sameLimits(troubledLimits(worstIncident))
	delete(limits, away)
	r.awaitUsage("in the worst trouble", limits)
	r.awaitRemoved(segments) // a leader holds the entries for a silent follower for some seconds
	logged := len(r.nodeLog(away))
	r.must(r.nodes.Restart(r.life, away))
	checked = r.endIncident(ids)
	r.awaitEqualNodes()
	if !strings.Contains(r.nodeLog(away)[logged:], "this node receives a copy of the state") {
		r.t.Fatalf("node %d has caught up without a snapshot", away+1)
	}
	return checked
}

// logSegments returns the files of the logs of all nodes except one.
func (r *run) logSegments(except int) (all []string) {
	for node := range r.nodes.Nodes() {
		if node == except {
			continue
		}
		files, err := filepath.Glob(filepath.Join(r.folder(node), "raft", "wal", "*.wal"))
		r.must(err)
		all = append(all, files...)
	}
	return all
}

func (r *run) awaitRemoved(files []string) {
	r.await(func() error {
		for _, file := range files {
			if _, err := os.Stat(file); err == nil {
				return fmt.Errorf("the log still has the segment %s", file)
			}
		}
		return nil
	})
}

// pauseAudits submits an audit of each customer, and pauses their queue. One audit has begun by
// then, and meets a conflict. It reserves its namespace for the next attempt, which must not block
// the orders of that customer.
func (r *run) pauseAudits() {
	hasRead, mayCommit := make(chan none), make(chan none)
	r.shop.nextAudit.Store(new(func() {
		close(hasRead)
		select {
		case <-mayCommit:
		case <-r.life.Done():
		}
	}))
	audits := numbered(audit, customers)
	r.submit(audits[:1])
	select {
	case <-hasRead:
	case <-r.life.Done():
		r.must(errors.New("no audit has begun"))
	}
	r.must(r.PauseQueue(r.life, auditQueue))
	r.submit(audits[1:])
	r.must(noteVar.Set(r.life, r.Namespace(customerNamespace(0)), fmt.Sprint("audited in step ", r.step)))
	r.model.succeeded++ // a Set counts as a task
	close(mayCommit)
}

func (r *run) resumeAudits() {
	r.must(r.ResumeQueue(r.life, auditQueue))
	r.awaitIdle(auditQueue)
	r.model.auditAll()
}
