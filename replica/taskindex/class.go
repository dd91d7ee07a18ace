package taskindex

import (
	"hash/maphash"
	"slices"

	"farm/internal/base/wire"
	"farm/internal/work/kinds"
	"farm/internal/work/source"
	"farm/internal/work/warning"
	"farm/scheduler/record"
)

// The index describes a task in two parts. The properties that many tasks share are its traits, and
// all tasks with the same traits form a class. The properties that can differ for each task, such
// as its key, are stored as hashes in its row.

// traits are the properties that many tasks have in common.
type traits struct {
	scope        record.Scope // the facts that decide who may see the task
	state        record.TaskState
	hasErrorText bool            // the task has an error or a cause, in which a search can find text
	cause        string          // of a failed or retrying task, without details; a result of generalize
	retrying     bool            // the task is unfinished, and an attempt has failed or several of its workers have ended
	answered     bool            // the error is a result for which a caller has waited, and no problem
	skipped      bool            // the task has failed only because an earlier job lacks results, and that job has the problem
	source       source.Source   // why the task exists, such as a client or a schedule
	hearing      source.Hearing  // whether a client knows of the failure
	caveat       caveat          // what an operator must know beyond the state
	handling     record.Handling // whether a retry or a user has dealt with the failure
	pooled       bool            // the scope has "*" in place of the names of the namespaces; see pool.go
	wait         record.WaitReason
}

// anyNamespace is a name that only a pattern for all namespaces matches.
var anyNamespace = []string{"*"}

// scopeOf returns the scope of a task. For a private cell it leaves out the names of the imports,
// which would give almost each transaction its own class. They make no difference, because only the
// cell's own token and tokens for all namespaces see it.
func scopeOf(t *record.Task) record.Scope {
	scope := t.Scope()
	if t.IsTransaction() && scope.PrivateCell() {
		scope.Imports = anyNamespace
	}
	return scope
}

func traitsOf(t *record.Task, wait record.WaitReason) traits {
	tr := traits{scope: scopeOf(t), state: t.State, hasErrorText: len(t.Causes) > 0, wait: wait}
	tr.retrying = !t.State.Final() && (t.Failures > 0 || t.Losses >= record.SuspectLosses || t.IsOftenCutShort())
	if t.State == record.Failed || tr.retrying {
		tr.hasErrorText = true
		tr.answered = t.Answered()
		tr.cause = generalize(lastCause(t))
	}
	tr.source, tr.hearing = t.Source(), t.Hearing()
	tr.handling, tr.skipped = t.Handling, t.OnlySkipped()
	if tr.answered { // the many texts of such errors would use up the classes
		tr.cause = kinds.ReturnedError
	}
	return tr
}

// appendKey appends an encoding of the traits, which identifies their class.
func (tr *traits) appendKey(b []byte) []byte {
	b = tr.scope.AppendKey(b)
	b = append(b, byte(tr.state), byte(tr.source), byte(tr.hearing), byte(tr.caveat), byte(tr.handling))
	for _, flag := range [...]bool{tr.hasErrorText, tr.skipped, tr.answered, tr.retrying, tr.pooled} {
		b = wire.AppendBool(b, flag)
	}
	b = wire.AppendString(b, tr.cause)
	b = wire.AppendString(b, string(tr.wait.Code))
	return append(b, tr.wait.Text...)
}

// class counts the tasks that have the same traits.
type class struct {
	traits
	key   string
	id    uint32
	tasks uint64
}

// maxCauses is the number of classes with a cause. Further failed tasks are in classes without
// one. They belong to no group of the overview, but a search for their cause finds them.
const maxCauses = 20_000

// classes is a set of classes. The zero value is empty.
type classes struct {
	byID      []*class // nil for the IDs in free
	byKey     map[string]*class
	free      []uint32
	withCause int    // number of classes with a cause
	named     int    // number of classes that name namespaces
	key       []byte // reused memory
}

// find returns the class with these traits, or nil. It leaves their key in cs.key.
func (cs *classes) find(tr *traits) *class {
	cs.key = tr.appendKey(cs.key[:0])
	return cs.byKey[string(cs.key)]
}

// add counts a task, and returns its class. It clears tr.cause if a new class would exceed
// maxCauses.
func (cs *classes) add(tr *traits) *class {
	c := cs.find(tr)
	if c == nil {
		if tr.cause != "" && cs.withCause == maxCauses {
			tr.cause = ""
			return cs.add(tr)
		}
		c = &class{traits: *tr, key: string(cs.key)}
		cs.register(c)
	}
	c.tasks++
	return c
}

// register gives a new class an ID, and adds it to the set.
func (cs *classes) register(c *class) {
	if cs.byKey == nil {
		cs.byKey = map[string]*class{}
	}
	if last := len(cs.free) - 1; last >= 0 {
		c.id = cs.free[last]
		cs.free = cs.free[:last]
	} else {
		c.id = uint32(len(cs.byID))
		cs.byID = append(cs.byID, nil)
	}
	cs.byID[c.id], cs.byKey[c.key] = c, c
	if c.cause != "" {
		cs.withCause++
	}
	if c.namesNamespaces() {
		cs.named++
	}
}

// remove undoes one call of add.
func (cs *classes) remove(id uint32) {
	c := cs.byID[id]
	c.tasks--
	if c.tasks > 0 {
		return
	}
	delete(cs.byKey, c.key)
	cs.byID[id] = nil
	cs.free = append(cs.free, id)
	if c.cause != "" {
		cs.withCause--
	}
	if c.namesNamespaces() {
		cs.named--
	}
}

// eachClass calls fn for each class of finished tasks.
func (r *reader) eachClass(fn func(*class)) {
	eachInSteps(r, &r.data.classes.byID, func(c **class) {
		if *c != nil {
			fn(*c)
		}
	})
}

// propertyHash is the hash of a property that can differ for each task, such as its key. With 64
// bits and a secret seed, a query over a million tasks meets a collision less than once in 10^12
// times.
type propertyHash uint64

// The properties that are stored as hashes. hashProperty adds these numbers, so that the
// same value has a different hash for each property.
const (
	jobProperty propertyHash = iota
	keyProperty
	parentProperty
	workerProperty
	causeProperty
	methodProperty
	concernProperty // a namespace whose activity lists the task as a failed or undelivered message

	// maxHashes is the greatest number of hashes of one task. A failed task has two for its cause,
	// and can have two for concernProperty.
	maxHashes = 9
)

var hashSeed = maphash.MakeSeed()

// appendHash appends the hash for the value of a property, unless the value is empty.
func appendHash(hashes []propertyHash, property propertyHash, value string) []propertyHash {
	if value == "" {
		return hashes
	}
	return append(hashes, hashProperty(property, value))
}

func hashProperty(property propertyHash, value string) propertyHash {
	return propertyHash(maphash.String(hashSeed, value)) + property
}

// appendHashes appends the hashes of a task. That of its job comes first, on which row.size relies.
// The cause can be empty.
func appendHashes(hashes []propertyHash, t *record.Task, cause string) []propertyHash {
	hashes = appendHash(hashes, jobProperty, t.Job)
	hashes = appendHash(hashes, parentProperty, t.Parent)
	if t.Options != nil {
		hashes = appendHash(hashes, keyProperty, t.Options.Key)
		hashes = appendHash(hashes, methodProperty, t.Method())
	}
	hashes = appendConcerns(hashes, t)
	if t.State != record.Queued {
		hashes = appendHash(hashes, workerProperty, t.Worker)
	}
	if cause != "" {
		hashes = appendHash(hashes, causeProperty, cause)
		hashes = appendHash(hashes, causeProperty, warning.KindOfCause(cause))
	}
	return hashes
}

func containsAll[T comparable](list, wanted []T) bool {
	for _, x := range wanted {
		if !slices.Contains(list, x) {
			return false
		}
	}
	return true
}
