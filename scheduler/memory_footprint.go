package scheduler

import "farm/internal/chunk"

// The bytes that objects count in the account of memory, without their texts and lists. They include the entries in the maps,
// heaps and indexes of a node. The figures are rules of the level CountedMemory, so they cannot follow the size of a struct.
// TestAccountFollowsTheHeap compares them with the real memory.
const (
	taskMemory      = 720
	optionsMemory   = 360
	partMemory      = 160 // an option or a history with an allocation of its own
	elementMemory   = 48  // an element of a list
	classMemory     = 500 // a task with namespaces can be the only one of its class in the census of package taskindex
	keyMemory       = 500
	namespaceMemory = 270
	keptMemory      = 240 // a finished task that stays for its object; from the level wantedFailures
	jobMemory       = 4 << 10
)

// footprint returns the bytes that a live task counts in the account of memory. It reads only what the task's record has.
func (t *TaskRecord) footprint() int {
	n := taskMemory + textMemory(t.ID, t.Namespace, t.Job, t.FoldOf, t.Parent, t.By, t.Worker) + allocated(len(t.Body)) + t.causeFootprint()
	for i := range t.Earlier {
		n += elementMemory + allocated(len(t.Earlier[i].Outcome))
	}
	if t.Namespace != "" || t.IsTransaction() {
		n += classMemory
	}
	if t.separate != nil {
		n += elementMemory
	}
	if t.history != nil {
		n += elementMemory
	}
	if !t.Options.None() {
		n += t.Options.footprint()
	}
	return n
}

// causeFootprint returns the part of the footprint that explains earlier attempts, see memoryOfWork.
func (t *TaskRecord) causeFootprint() int {
	if t.hasMemoryWait() {
		return listMemory(t.Causes) + elementMemory
	}
	return listMemory(t.Causes)
}

func (o *TaskOptions) footprint() int {
	n := optionsMemory + textMemory(o.Queue, o.Key, o.Trace, o.Work, o.origin, o.sentFrom) + listMemory(o.Needs)
	n += 3 * listMemory(o.After) // State.dependencies has two entries for each
	if o.Unique != nil {
		n += elementMemory + textMemory(o.Unique.Key)
	}
	if o.Sharing != nil {
		n += partMemory
	}
	for _, im := range o.imports() {
		n += 2*elementMemory + 2*textMemory(im.Name) // also in a line, and in the class
	}
	if o.Requires != nil {
		n += partMemory
	}
	if x := o.tie; x != nil {
		n += partMemory + textMemory(x.timer, x.request, x.reply, x.sender)
	}
	if o.step != nil { // the other figures leave room for o.sending, and a wave that has fitted must still fit
		n += partMemory + textMemory(o.step.id)
	}
	if f := o.remarks.get().ledger; f != nil {
		n += partMemory + textMemory(f.author, f.Variable, f.SetID)
	}
	if f := o.remarks.get().stage; f != nil {
		n += partMemory + len(f.batches)*elementMemory
	}
	if o.place != nil {
		n += elementMemory
	}
	if o.Fingerprint != nil {
		n += partMemory
	}
	if o.confined != nil {
		for _, token := range o.confined.tokens { // after Load, each task has its own copy
			n += 2*elementMemory + textMemory(token.name) + listMemory(token.namespaces)
		}
	}
	if o.setbacks != nil {
		n += partMemory + len(o.setbacks.list)*elementMemory
	}
	if o.Attached != nil {
		for _, m := range o.Attached.Manifests() {
			n += partMemory + len(m.Chunks)*chunk.HashBytes
		}
	}
	return n
}

// allocated returns the memory for a number of bytes. Go rounds an allocation up by at most an eighth.
func allocated(bytes int) int { return bytes + bytes/8 }

func textMemory(texts ...string) (n int) {
	for _, text := range texts {
		n += len(text)
	}
	return allocated(n)
}

func listMemory(list []string) int { return len(list)*elementMemory + textMemory(list...) }
