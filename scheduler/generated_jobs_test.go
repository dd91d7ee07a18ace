package scheduler_test

import (
	"fmt"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	"farm/internal/api"
	"farm/internal/chunk"
	"farm/internal/work/kinds"
	"farm/internal/work/names"
	"farm/replica/apiconv"
	. "farm/scheduler"
	. "farm/scheduler/record"
)

var jobSubject = subject{
	name:     "jobs",
	features: []string{"map", "batches", "fold", "yield", "failure", "retry a job", "speculate", "second attempt wins", "reuse"},
	actions: []action{
		{"map", 6, (*history).mapInputs},
		{"add a task to a job", 2, (*history).addToJob},
		{"seal a job", 1, onJob(sealOf)},
		{"cancel a job", 2, onJob(func(_ *history, j *Job) Command { return &CancelJob{ID: j.ID} })},
		{"retry a job", 4, func(h *history) bool { return h.retryJob(h.pickJob(), false) }},
		{"remove a job", 2, onJob(func(_ *history, j *Job) Command { return &RemoveJob{ID: j.ID} })},
		{"limit a job", 1, onJob(func(h *history, j *Job) Command { return &LimitJob{ID: j.ID, Concurrency: uint32(h.roll("to", 3))} })},
		{"limit failures", 1, onJob(func(h *history, j *Job) Command { return &LimitFailures{ID: j.ID, StopAfter: uint32(h.roll("to", 3))} })},
		{"raise retries", 1, onJob(func(_ *history, j *Job) Command { return &RaiseRetries{ID: j.ID, Retries: 2} })},
		{"attend a job", 1, onJob(func(h *history, j *Job) Command {
			return &AttendJob{ID: j.ID, Attendance: oneOf(h, "attendance", Attended, Detached, Held)}
		})},
		{"speculate", 4, (*history).speculate},
	},
}

// turnSubject lets several users compete for few slots, without much else that would decide.
var turnSubject = subject{
	name:     "turns",
	features: []string{"map of a colleague", "submit with keys", "secured farm", "batches", "yield"},
	frequent: []string{"one at a time", "large batch"},
	without:  []string{"resources", "label", "transaction", "delay", "start time", "dependency", "unfit worker", "short attempt"},
	actions: []action{
		{"map of a colleague", 3, func(h *history) bool { return h.mapAs(oneOf(h, "colleague", "ann", "bob")) }},
		{"submit with keys", 2, (*history).submitWithKeys},
	},
}

// The jobs j and k are maps. Clients add single tasks to the job p.
var jobIDs = []string{"j", "k", "p", "ann", "bob"}

// pickJob returns a job, or nil.
func (h *history) pickJob() *Job {
	isUnknown := func(id string) bool { return h.s.Job(id) == nil }
	return h.s.Job(h.pick("job", slices.DeleteFunc(slices.Clone(jobIDs), isUnknown)))
}

// onJob returns an action that requests a command for one job.
func onJob(command func(*history, *Job) Command) func(*history) bool {
	return func(h *history) bool {
		j := h.pickJob()
		return j != nil && h.request(command(h, j))
	}
}

func sealOf(_ *history, j *Job) Command {
	return &SealJob{ID: j.ID, Total: j.Total - j.Spawned, Inputs: j.Inputs}
}

func (h *history) mapInputs() bool { return h.runMap(oneOf(h, "job", "j", "j", "k")) }

func (h *history) mapAs(user string) bool {
	h.actor = h.tokens[user]
	return h.runMap(user)
}

// runMap opens or continues a map, and sends some batches.
func (h *history) runMap(id string) (sent bool) {
	if j := h.s.Job(id); j != nil && j.Finished != 0 && h.roll("anew", 2) == 0 {
		h.request(&RemoveJob{ID: id})
	}
	switch j := h.s.Job(id); {
	case j == nil:
		h.openMap(id)
	case j.Cancelled:
		h.retryJob(j, true)
	}
	h.repeat(1+h.roll("batches", 4), func() {
		if j := h.s.Job(id); j != nil {
			sent = h.request(h.batch(j)) || sent
		}
	})
	if j := h.s.Job(id); j != nil && !h.happens("killed client", 3) {
		h.request(sealOf(h, j))
	}
	return sent
}

func (h *history) openMap(id string) {
	c := &OpenJob{ID: id}
	if h.uses("fold", 2) {
		c.Fold, c.Ordered = "n0", h.uses("ordered fold", 2)
		if h.uses("guarded fold", 1) {
			c.Guarded, c.Variables = true, []string{"a"}
		}
		if h.uses("fresh fold", 2) {
			h.request(cell(names.BeginID(id), c.Fold))
		}
	}
	if h.uses("map of a program", 2) {
		c.Work, c.Attached = string(kinds.Program), h.attachments()
	}
	if h.uses("reuse", 2) { // all such maps have the same program
		h.do(UploadOf(chunkTexts[0]))
		c.Work, c.Attached = string(kinds.Program), ProgramOf(chunkTexts[0])
	}
	if !h.request(c) {
		return
	}
	h.maps[id] = h.dice
	if h.uses("stop after failures", 3) {
		h.request(&LimitFailures{ID: id, StopAfter: uint32(1 + h.roll("failures", 2))})
	}
	if h.uses("one at a time", 3) {
		h.request(&LimitJob{ID: id, Concurrency: 1})
	}
}

// batch returns the next task of a map. All its tasks have the same options.
func (h *history) batch(j *Job) *Submit {
	inputs := 1
	if h.uses("batches", 1) {
		inputs = oneOf(h, "inputs", 1, 3, 6)
	}
	if h.uses("large batch", 8) { // its parts can yield again
		inputs = 20
	}
	reuses := false
	h.using(h.maps[j.ID], func() { reuses = h.uses("reuse", 2) })
	if reuses {
		inputs = 1
	}
	body, _ := proto.Marshal(&api.Work{First: j.Inputs, Divisible: true, Inputs: slices.Repeat([][]byte{[]byte("1")}, inputs)})
	c := cell(fmt.Sprint(j.ID, ".", j.Inputs), "")
	c.Job, c.Inputs, c.Body = j.ID, uint64(inputs), body
	h.using(h.maps[j.ID], func() {
		if j.Attached != nil {
			c.Options = WorkOptions(kinds.Program, nil)
		} else if h.uses("transaction", 4) {
			c.Options.Sharing = &Sharing{Imports: []Import{{Name: oneOf(h, "import", cellNamespaces...)}}}
		}
		if reuses {
			c.Options.Fingerprint = &WorkFingerprint{Sum: sumOfInput(j.Inputs), Reuse: h.roll("reuses", 4) > 0, KeepsFiles: true, ForFold: j.Fold != ""}
		}
		h.with(c, taskOptions, timeOptions)
	})
	c.Options.Span = Span{First: j.Inputs, Count: c.Inputs}
	c.Options.Requires = c.Options.Requires.ForInputs(c.Inputs)
	return c
}

// sumOfInput returns the hash that a client sends for an input of a map. Every third input is the
// same.
func sumOfInput(position uint64) chunk.Hash { return chunk.Hash{byte(position % 3)} }

func (h *history) addToJob() bool {
	if h.s.Job("p") == nil {
		h.request(&OpenJob{ID: "p", Fold: oneOf(h, "fold", "", "n0")})
	}
	c := cell(h.taskID(), oneOf(h, "namespace", "", "n2"))
	c.Job, c.Inputs = "p", 1
	isAdded := h.request(h.with(c, taskOptions, timeOptions, relationOptions))
	if isAdded && h.uses("ID of a removed task", 2) {
		h.submitAfterRemoval(c.ID)
	}
	return isAdded
}

// submitAfterRemoval ends and removes a task of the job p. A client or a subtask can then use its
// ID.
func (h *history) submitAfterRemoval(id string) {
	h.request(&Cancel{ID: id})
	h.reportAll()
	if h.request(&RemoveTask{ID: id}) && h.roll("at once", 2) == 0 {
		c := cell(id, "")
		if h.roll("in the job", 2) == 0 {
			c.Job, c.Inputs = "p", 1
		}
		h.request(c)
	}
}

// pickRemovedID returns the ID of a removed task that its job keeps, or "". No code can choose a
// derived ID.
func (h *history) pickRemovedID() string {
	isOther := func(t *Task) bool { return t.Handling != Dismissed || strings.Contains(t.ID, "/") }
	return h.pick("removed", idsOf(slices.DeleteFunc(h.finished(), isOther)))
}

// removedBy returns the ID of the task that a command asks to remove, or "".
func removedBy(command Command) string {
	switch c := command.(type) {
	case *RemoveTask:
		return c.ID
	case *PurgeTask:
		return c.ID
	}
	return ""
}

// retryJob sends the commands that the leader derives from a retry. The job can be nil.
func (h *history) retryJob(j *Job, resume bool) (retried bool) {
	if j == nil {
		return false
	}
	q := &api.RetryJob{Id: j.ID, Round: j.Round + 1, Resume: resume}
	if h.uses("retry with more time", 4) {
		q.Timeout = 99 * second
	}
	if h.uses("retry with more CPUs", 4) {
		q.Cpus = 2
	}
	retry := &apiconv.Retry{Request: q}
	const maxPasses = 100
	for range maxPasses {
		steps, over, _ := retry.NextSteps(h.s)
		for i, c := range steps {
			if !h.request(c) {
				return retried
			}
			retried = true
			if i == h.roll("last command", 3) && h.happens("killed client", 4) {
				return true
			}
			h.using(h.nth(i), h.meanwhile)
		}
		if over {
			return retried
		}
	}
	h.abort(endless, "the retry of job %s does not end", j.ID)
	return false
}

// speculate lets the attempts of a job become stragglers, beside an idle worker.
func (h *history) speculate() bool {
	inputs := slices.DeleteFunc(h.running(), func(t *Task) bool { return t.InputSpan().Count == 0 })
	t := h.pickTask(inputs)
	if t == nil {
		return false
	}
	mode := oneOf(h, "mode", SpeculateAlways, SpeculateAlways, SpeculateAlways, SpeculateNever)
	h.send(h.s.Job(t.Job).By, &SpeculateJob{ID: t.Job, Mode: mode})
	if name := oneOf(h, "idle worker", "w1", "w2"); h.s.Worker(name) == nil {
		h.startWorker(name)
	}
	h.wait(200 * second)
	return h.s.SpeculationDue(h.s.Clock) && h.send("", &Speculate{})
}

func (h *history) submitWithKeys() (accepted bool) {
	key := oneOf(h, "key", "k0", "k1", "k2")
	h.repeat(1+h.roll("tasks", 4), func() {
		c := cell(h.freshID(), "")
		c.Options.Key = key
		accepted = h.request(c)
	})
	return accepted
}

const lostFailure faultKind = "a removal takes inputs and results from a job"

// jobFailures checks that no removal of a task deletes a failure of a job that counts its inputs.
// It has the jobs of the failed and cancelled tasks, by the ID of the task.
type jobFailures map[string]*Job

func (f jobFailures) follow(h *history, e *event) {
	for _, x := range e.effects {
		if x.Kind != TaskEnded {
			continue
		}
		delete(f, x.Task.ID)
		if x.Task.State != Succeeded {
			f[x.Task.ID] = h.s.Job(x.Task.Job)
		}
	}
	id := removedBy(e.command)
	if f[id] == nil || e.result.Code != OK {
		return
	}
	j := h.s.Job(f[id].ID)
	isKept := j != nil && j.Created == f[id].Created && j.Inputs > 0
	if isKept && h.s.Task(id) == nil {
		h.fail(lostFailure, "job %s lacks task %s", j.ID, id)
	}
}
