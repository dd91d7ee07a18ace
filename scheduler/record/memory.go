package record

import (
	"math"
	"slices"

	"farm/internal/base/wire"
	"farm/internal/chunk"
)

// Each node keeps all live tasks in memory. The memory budget is an estimate of that memory, on
// which all nodes agree, and beyond whose limit the farm refuses work. This file computes the
// footprint of a task, which is the number of bytes that it counts in the budget.

// SetMemory sets the limit of the memory budget. It needs the level CountedMemory.
type SetMemory struct {
	Bytes uint64 // 0: no limit
	Node  string // the node whose memory decides the limit
}

// AppendTo implements Command.
func (c *SetMemory) AppendTo(b []byte) []byte {
	b = append(b, cmdSetMemory)
	b = wire.AppendUint(b, c.Bytes)
	return wire.AppendString(b, c.Node)
}

// The bytes that objects count in the memory budget, without their texts and lists. They include
// the entries in the maps, heaps and indexes of a node. The figures are rules of the level
// CountedMemory, so they cannot follow the size of a struct. TestMemoryBudgetFollowsTheHeap
// compares them with the real memory.
const (
	TaskMemory       = 720
	optionsMemory    = 360
	allocationMemory = 160 // an option or a history with an allocation of its own
	ElementMemory    = 48  // an element of a list
	// A task with namespaces can need an entry of its own in the index of package taskindex.
	indexEntryMemory = 500
	KeyMemory        = 500 // a key of a queue
	NamespaceMemory  = 270
	KeptMemory       = 240 // a finished task that stays for its object; from the level WantedFailures
	JobMemory        = 4 << 10
)

// Footprint returns the bytes that a live task counts in the memory budget. It reads only what the
// task's record has.
func (t *Task) Footprint() int {
	n := TaskMemory + TextMemory(t.ID, t.Namespace, t.Job, t.FoldOf, t.Parent, t.By, t.Worker)
	n += Allocated(len(t.Body)) + t.CauseFootprint()
	for i := range t.Earlier {
		n += ElementMemory + Allocated(len(t.Earlier[i].Outcome))
	}
	if t.Namespace != "" || t.IsTransaction() {
		n += indexEntryMemory
	}
	if t.Separate != nil { // its large body has a record of its own
		n += ElementMemory
	}
	if t.History != nil {
		n += ElementMemory
	}
	if !t.Options.None() {
		n += t.Options.Footprint()
	}
	return n
}

// CauseFootprint returns the part of the footprint that explains earlier attempts. It does not
// count against the reserve, the extra memory above the limit for the subtasks of accepted tasks.
// An outage would otherwise use up that reserve with causes.
func (t *Task) CauseFootprint() int {
	if t.HasMemoryWait() {
		return ListMemory(t.Causes) + ElementMemory
	}
	return ListMemory(t.Causes)
}

// Footprint returns the part of [Task.Footprint] for the options.
func (o *TaskOptions) Footprint() int {
	n := optionsMemory + TextMemory(o.Queue, o.Key, o.Trace, o.Work, o.Origin, o.SentFrom) + ListMemory(o.Needs)
	n += 3 * ListMemory(o.After) // the list itself, and two entries in State.dependencies for each
	if o.Unique != nil {
		n += ElementMemory + TextMemory(o.Unique.Key)
	}
	if o.Sharing != nil {
		n += allocationMemory
	}
	for _, im := range o.Imports() {
		// The name is also in a namespace queue, and in the index of package taskindex.
		n += 2*ElementMemory + 2*TextMemory(im.Name)
	}
	if o.Requires != nil {
		n += allocationMemory
	}
	if binding := o.Binding; binding != nil {
		n += allocationMemory + TextMemory(binding.Timer, binding.Request, binding.Reply, binding.Sender)
	}
	// o.Sending is not counted. The other figures cover it, and the messages of a superstep that
	// have fitted into the budget must still fit.
	if o.Step != nil {
		n += allocationMemory + TextMemory(o.Step.ID)
	}
	if facts := o.Remarks.Get().ledger; facts != nil {
		n += allocationMemory + TextMemory(facts.Author, facts.Variable, facts.SetID)
	}
	n += o.Members().SpanCount() * ElementMemory
	if facts := o.Remarks.Get().stage; facts != nil {
		n += allocationMemory + len(facts.Batches)*ElementMemory
	}
	if o.Place != nil {
		n += ElementMemory
	}
	if o.Fingerprint != nil {
		n += allocationMemory
	}
	if o.Confined != nil {
		for _, token := range o.Confined.Tokens { // after Load, each task has its own copy
			n += 2*ElementMemory + TextMemory(token.name) + ListMemory(token.Namespaces)
		}
	}
	if o.failedAttempts != nil {
		n += allocationMemory + len(o.failedAttempts.List)*ElementMemory
	}
	if o.Attached != nil {
		for _, m := range o.Attached.Manifests() {
			n += allocationMemory + len(m.Chunks)*chunk.HashBytes
		}
	}
	return n
}

// Allocated returns the memory for a number of bytes. Go rounds an allocation up by at most an
// eighth.
func Allocated(bytes int) int { return bytes + bytes/8 }

// TextMemory returns the memory for the bytes of strings.
func TextMemory(texts ...string) (n int) {
	for _, text := range texts {
		n += len(text)
	}
	return Allocated(n)
}

// ListMemory returns the memory for a list of strings.
func ListMemory(list []string) int { return len(list)*ElementMemory + TextMemory(list...) }

// MustKeepOrder reports whether a task cannot wait for memory, because later tasks would overtake
// it: a transaction leaves its namespace queues during a backoff.
func (t *Task) MustKeepOrder() bool {
	if !t.IsTransaction() {
		return false
	}
	// The task must run in the order of submission in its own namespace, and in some imports.
	return t.Namespace != "" || slices.ContainsFunc(t.Options.Imports(), t.isOrderedIn)
}

// HurrySubtasks returns the subtasks of a report with the priority that they get. While the memory
// is full, the subtasks of a task that has several start before the siblings of that task.
// Otherwise a backlog of such parents would multiply before any subtask ends.
func (t *Task) HurrySubtasks(subtasks []*Submit, isMemoryFull bool) []*Submit {
	if len(subtasks) < 2 || !isMemoryFull || t.Priority == math.MaxInt32 {
		return subtasks
	}
	hurried := make([]*Submit, len(subtasks))
	for i, subtask := range subtasks {
		hurried[i] = new(*subtask)
		hurried[i].Priority = max(subtask.Priority, t.Priority+1)
	}
	return hurried
}
