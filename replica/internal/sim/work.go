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

// work is the operation of a task with its number. Workers and the checker decode it
// separately from the body of the task.
type work struct {
	op string
	n  int

	reads, writes string // as in Event
}

func (e *Event) work() work { return work{e.Op, int(e.N), e.Reads, e.Writes} }

func (k work) body() []byte { return fmt.Appendf(nil, "%s %d %q %q", k.op, k.n, k.reads, k.writes) }

// body returns the body of a task that needs a worker. A call in a job names its handler, because
// it gets no program.
func (e *Event) body() []byte {
	handler := kinds.HandlerIn(splitList(e.Needs))
	if e.Job == "" || handler == "" {
		return e.work().body()
	}
	b, err := proto.Marshal(&api.Work{Source: string(e.work().body()), Handler: handler})
	if err != nil {
		panic(err)
	}
	return b
}

// readWork decodes the body of a task. The operation is the body itself, or lies in an api.Work: in
// its Source, or in the input of a method. Any other body means opAppend.
func readWork(body []byte) (k work) {
	var sent api.Work
	// The byte '\n' is the protobuf tag of Source. Such a body belongs to a task that another task
	// has submitted, or to a call in a job.
	if len(body) > 0 && body[0] == '\n' && proto.Unmarshal(body, &sent) == nil {
		body = []byte(sent.Source)
	} else if kinds.CallIn(body) != "" && proto.Unmarshal(body, &sent) == nil && len(sent.Inputs) == 1 {
		body = sent.Inputs[0]
	}
	if _, err := fmt.Sscanf(string(body), "%s %d %q %q", &k.op, &k.n, &k.reads, &k.writes); err != nil {
		return work{op: opAppend}
	}
	return k
}

func needsWorker(op string) bool {
	switch op {
	case opPatch, opDrop, opDropAll, opRestore, opFork, opCommit:
		return false
	}
	return true
}

// child is a task that another task submits.
type child struct {
	id, namespace, job string
	work               work
	delay              time.Duration
	queue, key         string
	unique             string // as in Event
	after              string // ID of another child of the same task
	when               record.When
}

// Limits for the IDs and namespaces of children.
const (
	childNamespaces = 5 // choices: the namespaces a, b and c, and twice no namespace
	sharedIDs       = 5 // number of IDs that several tasks submit
	maxDepth        = 3 // maximum depth of tasks that submit tasks
)

// children returns the tasks that a task submits. They depend only on its ID.
func children(op, name, job string) (list []child) {
	if op == opSend {
		return messages(name)
	}
	if op == opTick {
		return nextTick(name)
	}
	if op == opReceipt {
		return []child{mailOf(name + "/1"), mailOf(name + "/2")}
	}
	if op == opOverdraw {
		// Farm refuses this ID, because it is not derived from the ID of the parent.
		return []child{{id: "not/derived"}}
	}
	if op != opSpawn && op != opRefused {
		return nil
	}
	h := hashOf(name)
	for i := range 1 + h%3 {
		list = append(list, childOf(fmt.Sprintf("%s/%d", name, i+1)))
	}
	list[0].job = job
	for i := 1; i < len(list); i++ {
		if h := hashOf(list[i].id); h%3 == 0 {
			list[i].after, list[i].when = list[i-1].id, record.AllSucceeded+record.When(h/3%3)
		}
	}
	if h%2 == 0 {
		list = append(list, childOf(fmt.Sprint("s", h/2%sharedIDs)))
	}
	if op == opRefused {
		list = append(list, child{id: "not/derived"})
	}
	return list
}

func childOf(id string) child {
	h := hashOf(id)
	k := child{id: id, work: work{op: opAppend}}
	if i := h % childNamespaces; i < 3 {
		k.namespace = string(rune('a' + i))
	}
	if h%4 == 0 && strings.Count(id, "/") < maxDepth {
		k.work = work{op: opSpawn, n: int(h / 4 % 2)}
	}
	if h%7 == 0 {
		k.delay = time.Duration(h%2000) * time.Millisecond
	}
	k.queue, k.key = []string{"", "q1", "q2"}[h/5%3], []string{"", "x", "y"}[h/11%3]
	return k
}

// submit returns the child as a worker reports it.
func (c *child) submit() *api.Submit {
	s := &api.Submit{Id: c.id, Namespace: c.namespace, Job: c.job, Delay: int64(c.delay), Retries: 1, Queue: c.queue, Key: c.key, Work: &api.Work{Source: string(c.work.body())}}
	if u := parseUnique(c.unique); u != nil {
		s.Unique = &api.Unique{Key: u.Key, While: []string{"", "queued", "running", ""}[u.While], Period: u.Period}
	}
	if c.after != "" {
		s.After, s.AfterWhen = []string{c.after}, []string{"", "all", "any", "finished"}[c.when]
	}
	return s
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
	var c record.Delta
	if op == opLook {
		return c
	}
	h := hashOf(name)
	key := fmt.Sprint("k", h%4)
	if _, there := items[key]; there && h%3 == 0 {
		c.Delete = []string{key}
	} else {
		c.Put = append(c.Put, record.Item{Key: key, Value: []byte(name)})
	}
	c.Put = append(c.Put, record.Item{Key: "log", Value: []byte(items["log"] + name + " ")})
	c.Sort()
	return c
}

// applyChange returns the items after a change.
func applyChange(items map[string]string, c *record.Delta) map[string]string {
	next := maps.Clone(items)
	if next == nil {
		next = map[string]string{}
	}
	for _, k := range c.Delete {
		delete(next, k)
	}
	for _, it := range c.Put {
		next[it.Key] = string(it.Value)
	}
	return next
}

// submitCommand returns the command of a submit event. version is the present version of the
// namespace, from which a restore counts back.
func (e *Event) submitCommand(version uint64) *record.Submit {
	c := &record.Submit{ID: e.ID, Namespace: e.NS, Job: e.Job, Kind: record.Run, Retries: uint32(e.Try), Delay: int64(e.For), Options: e.submitOptions()}
	c.Priority = int32(e.Priority)
	if e.Job != "" {
		c.Inputs = 1
	}
	if position, ok := mapPosition(e.ID, e.Job); ok {
		c.Options = &record.TaskOptions{Span: record.Span{First: position, Count: 1}}
	}
	switch e.Op {
	case opPatch:
		p := record.Delta{Put: []record.Item{{Key: e.Arg, Value: []byte(e.ID)}}}
		if e.N == 1 {
			p.Require = []record.Item{{Key: e.Arg}} // a nil value requires that the item is absent
		}
		c.Kind, c.Body = record.Patch, p.Encode()
	case opBatch:
		e.makeBatch(c)
	case opDrop:
		c.Kind = record.Drop
	case opDropAll:
		c.Kind, c.Body = record.Drop, []byte{1} // with this body, a drop also cancels the timers
	case opRestore:
		c.Kind, c.Body = record.Restore, record.RestoreBody(version-min(version, uint64(e.N)))
	case opFork:
		c.Kind, c.Body = record.Fork, record.ForkBody(e.Arg)
	default:
		c.Body = e.body()
	}
	return c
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

// outcome returns the outcome of a successful attempt.
func outcome(task string) *api.Outcome { return &api.Outcome{Results: [][]byte{[]byte(task)}} }

// resultOf returns the result of a finished task as text.
func resultOf(t *record.Task) string {
	if t.LargeResult != nil {
		return fmt.Sprintf("large %x", t.LargeResult.Chunks)
	}
	var o api.Outcome
	if proto.Unmarshal(t.Outcome, &o) != nil {
		return "unreadable"
	}
	var parts []string
	for _, r := range o.Results {
		parts = append(parts, string(r))
	}
	return strings.Join(parts, " ")
}
