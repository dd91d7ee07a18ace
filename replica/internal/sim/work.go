package sim

import (
	"fmt"
	"hash/fnv"
	"maps"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"

	"farm/internal/api"
	"farm/internal/work/kinds"
	"farm/scheduler/record"
)

// This file defines what a simulated task does. Its body is no code but the name of an operation.
// Its changes and subtasks follow from that operation and a hash of the task's ID, so a worker and
// the checker can compute them independently.

// work is the operation of a task with its argument. Workers and the checker decode it separately
// from the body of the task.
type work struct {
	op string
	n  int // its meaning depends on op, as that of Event.N

	reads, writes string // as in Event
}

func (e *Event) work() work { return work{op: e.Op, n: int(e.N), reads: e.Reads, writes: e.Writes} }

func (w work) body() []byte { return fmt.Appendf(nil, "%s %d %q %q", w.op, w.n, w.reads, w.writes) }

// body returns the body of a task that needs a worker. A call in a job names its handler, because
// it gets no program.
func (e *Event) body() []byte {
	handler := kinds.HandlerIn(splitList(e.Needs))
	if e.Job == "" || handler == "" {
		return e.work().body()
	}
	return mustMarshal(&api.Work{Source: string(e.work().body()), Handler: handler})
}

// readWork decodes the body of a task. The operation is the body itself, or lies in an api.Work: in
// its Source, or in the input of a method. Any other body means opAppend.
func readWork(body []byte) (w work) {
	var sent api.Work
	// The byte '\n' is the protobuf tag of Source. Such a body belongs to a task that another task
	// has submitted, or to a call in a job.
	if len(body) > 0 && body[0] == '\n' && proto.Unmarshal(body, &sent) == nil {
		body = []byte(sent.Source)
	} else if kinds.CallIn(body) != "" && proto.Unmarshal(body, &sent) == nil && len(sent.Inputs) == 1 {
		body = sent.Inputs[0]
	}
	if _, err := fmt.Sscanf(string(body), "%s %d %q %q", &w.op, &w.n, &w.reads, &w.writes); err != nil {
		return work{op: opAppend}
	}
	return w
}

func needsWorker(op string) bool {
	switch op {
	case opPatch, opDrop, opDropAll, opRestore, opFork, opCommit:
		return false
	}
	return true
}

// subtask is a task that another task submits.
type subtask struct {
	id, namespace, job string
	work               work
	delay              time.Duration
	queue, key         string
	unique             string // as in Event
	after              string // ID of another subtask of the same parent
	when               record.When
}

// Limits for the IDs and namespaces of subtasks.
const (
	subtaskNamespaces = 5 // choices: the namespaces a, b and c, and twice no namespace
	sharedIDs         = 5 // number of IDs that several tasks submit
	maxDepth          = 3 // maximum depth of tasks that submit tasks
)

// invalidSubtaskID is an ID that farm refuses, because it is not derived from the parent's ID.
const invalidSubtaskID = "not/derived"

// subtasksOf returns the tasks that a task submits. They depend only on its operation and ID.
func subtasksOf(op, parent, job string) []subtask {
	switch op {
	case opSend:
		return transferMessages(parent)
	case opTick:
		return nextTick(parent)
	case opReceipt:
		return []subtask{mailOf(parent + "/1"), mailOf(parent + "/2")}
	case opOverdraw:
		return []subtask{{id: invalidSubtaskID}}
	case opSpawn:
		return spawnedBy(parent, job)
	case opRefused:
		return append(spawnedBy(parent, job), subtask{id: invalidSubtaskID})
	}
	return nil
}

// spawnedBy returns the subtasks of opSpawn. The first belongs to the parent's job, and some depend
// on the one before. Half of the parents add a subtask whose ID other parents submit too.
func spawnedBy(parent, job string) (list []subtask) {
	h := hashOf(parent)
	for i := range 1 + h%3 {
		list = append(list, subtaskWithID(fmt.Sprintf("%s/%d", parent, i+1)))
	}
	list[0].job = job
	for i := 1; i < len(list); i++ {
		if h := hashOf(list[i].id); h%3 == 0 {
			list[i].after = list[i-1].id
			list[i].when = record.AllSucceeded + record.When(h/3%3) // or one of the other two
		}
	}
	if h%2 == 0 {
		list = append(list, subtaskWithID(fmt.Sprint("s", h/2%sharedIDs)))
	}
	return list
}

// subtaskWithID returns a subtask whose properties are pseudo-random functions of its ID.
func subtaskWithID(id string) subtask {
	h := hashOf(id)
	sub := subtask{id: id, work: work{op: opAppend}}
	if i := h % subtaskNamespaces; i < 3 {
		sub.namespace = string(rune('a' + i))
	}
	if h%4 == 0 && strings.Count(id, "/") < maxDepth {
		sub.work = work{op: opSpawn, n: int(h / 4 % 2)}
	}
	if h%7 == 0 {
		sub.delay = time.Duration(h%2000) * time.Millisecond
	}
	sub.queue, sub.key = []string{"", "q1", "q2"}[h/5%3], []string{"", "x", "y"}[h/11%3]
	return sub
}

// submit returns the subtask as a worker reports it.
func (s *subtask) submit() *api.Submit {
	submit := &api.Submit{Id: s.id, Namespace: s.namespace, Job: s.job, Delay: int64(s.delay), Retries: 1,
		Queue: s.queue, Key: s.key, Work: &api.Work{Source: string(s.work.body())}}
	if u := parseUnique(s.unique); u != nil {
		whileNames := []string{"", "queued", "running", ""} // by record.While
		submit.Unique = &api.Unique{Key: u.Key, While: whileNames[u.While], Period: u.Period}
	}
	if s.after != "" {
		whenNames := []string{"", "all", "any", "finished"} // by record.When
		submit.After, submit.AfterWhen = []string{s.after}, whenNames[s.when]
	}
	return submit
}

func hashOf(text string) uint32 {
	h := fnv.New32a()
	h.Write([]byte(text))
	return h.Sum32()
}

// changeOf returns the change that a successful task makes to its namespace. The task appends
// its ID to item "log", and writes or removes one of four other items. The log shows which
// tasks took effect, how often, and in which order.
func changeOf(op, name string, items map[string]string) record.Delta {
	var delta record.Delta
	if op == opReadOnly {
		return delta
	}
	h := hashOf(name)
	key := fmt.Sprint("k", h%4)
	if _, exists := items[key]; exists && h%3 == 0 {
		delta.Delete = []string{key}
	} else {
		delta.Put = append(delta.Put, record.Item{Key: key, Value: []byte(name)})
	}
	delta.Put = append(delta.Put, record.Item{Key: "log", Value: []byte(items["log"] + name + " ")})
	if op == opPart && items[farmImportKey] == "" {
		delta.Put = append(delta.Put, record.Item{Key: farmImportKey, Value: []byte("farm")})
	}
	delta.Sort()
	return delta
}

// applyChange returns the items after a change.
func applyChange(items map[string]string, delta *record.Delta) map[string]string {
	next := maps.Clone(items)
	if next == nil {
		next = map[string]string{}
	}
	for _, key := range delta.Delete {
		delete(next, key)
	}
	for _, it := range delta.Put {
		next[it.Key] = string(it.Value)
	}
	return next
}

// submitCommand returns the command of a submit event. version is the present version of the
// namespace, from which a restore counts back.
func (e *Event) submitCommand(version uint64) *record.Submit {
	submit := &record.Submit{ID: e.ID, Namespace: e.NS, Job: e.Job, Kind: record.Run, Retries: uint32(e.Try), Delay: int64(e.For), Options: e.submitOptions()}
	submit.Priority = int32(e.Priority)
	if e.Job != "" {
		submit.Inputs = 1
	}
	if position, ok := mapPosition(e.ID, e.Job); ok {
		submit.Options = &record.TaskOptions{Span: record.Span{First: position, Count: 1}}
	}
	switch e.Op {
	case opPatch:
		patch := record.Delta{Put: []record.Item{{Key: e.Arg, Value: []byte(e.ID)}}}
		if e.N == 1 {
			patch.Require = []record.Item{{Key: e.Arg}} // a nil value requires that the item is absent
		}
		submit.Kind, submit.Body = record.Patch, patch.Encode()
	case opBatch:
		e.makeBatch(submit)
	case opDrop:
		submit.Kind = record.Drop
	case opDropAll:
		submit.Kind, submit.Body = record.Drop, []byte{1} // with this body, a drop also cancels the timers
	case opRestore:
		submit.Kind, submit.Body = record.Restore, record.RestoreBody(version-min(version, uint64(e.N)))
	case opFork:
		submit.Kind, submit.Body = record.Fork, record.ForkBody(e.Arg)
	default:
		submit.Body = e.body()
	}
	return submit
}

// retryCommand returns the command of a retry event. A failed task is replaced by one that
// succeeds. A successful task is only folded.
func (e *Event) retryCommand(end record.TaskState) *record.Replace {
	c := &record.Replace{Job: e.ID, Round: uint64(e.N), Task: e.Arg, Last: true}
	if end == record.Succeeded {
		return c
	}
	it := record.Replacement{ID: fmt.Sprintf("%s/r%d", e.Arg, e.N), Body: work{op: opAppend}.body()}
	c.Items = []record.Replacement{it}
	c.Checkpoints = []uint32{0} // the replacement takes over the checkpoint of input 0
	return c
}

// successOutcome returns the outcome of a successful attempt.
func successOutcome(task string) *api.Outcome { return &api.Outcome{Results: [][]byte{[]byte(task)}} }

// resultOf returns the result of a finished task as text.
func resultOf(actual *record.Task) string {
	if actual.LargeResult != nil {
		return fmt.Sprintf("large %x", actual.LargeResult.Chunks)
	}
	var o api.Outcome
	if proto.Unmarshal(actual.Outcome, &o) != nil {
		return "unreadable"
	}
	var parts []string
	for _, r := range o.Results {
		parts = append(parts, string(r))
	}
	return strings.Join(parts, " ")
}
