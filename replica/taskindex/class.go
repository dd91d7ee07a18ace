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

// traits are the properties that many tasks have in common.
type traits struct {
	scope    record.Scope
	state    record.TaskState
	troubled bool           // the task has an error or a cause, in which a search can find text
	cause    string         // of a failed or retrying task, without details; a result of generalize
	retrying bool           // the task is unfinished, and an attempt has failed or several of its workers have ended
	answered bool           // the error is a result for which a caller has waited, and no problem
	skipped  bool           // the task has failed only because an earlier job lacks results, and that job has the problem
	source   source.Source  // why the task exists, such as a client or a schedule
	hearing  source.Hearing // whether a client knows of the failure
	caveat   caveat
	handling record.Handling
	pooled   bool // the scope has "*" in place of the names of the namespaces
	wait     record.WaitReason
}

// anyNamespace is a name that only a pattern for all namespaces matches.
var anyNamespace = []string{"*"}

// scopeOf returns the scope of a task. For a private cell it leaves out the names of the imports,
// which would give almost each transaction its own class. They make no difference, because only the
// cell's own token and tokens for all namespaces see it.
func scopeOf(t *record.Task) record.Scope {
	x := t.Scope()
	if t.IsTransaction() && x.PrivateCell() {
		x.Imports = anyNamespace
	}
	return x
}

func traitsOf(t *record.Task, wait record.WaitReason) traits {
	x := traits{scope: scopeOf(t), state: t.State, troubled: len(t.Causes) > 0, wait: wait}
	x.retrying = !t.State.Final() && (t.Failures > 0 || t.Losses >= record.SuspectLosses || t.Circling())
	if t.State == record.Failed || x.retrying {
		x.troubled, x.answered, x.cause = true, t.Answered(), generalize(lastCause(t))
	}
	x.source, x.hearing = t.Source(), t.Hearing()
	x.handling, x.skipped = t.Handling, t.OnlySkipped()
	if x.answered { // the many texts of such errors would use up the classes
		x.cause = kinds.ReturnedError
	}
	return x
}

func (x *traits) appendKey(b []byte) []byte {
	b = wire.AppendBool(append(x.scope.AppendKey(b), byte(x.state), byte(x.source), byte(x.hearing), byte(x.caveat), byte(x.handling)), x.troubled)
	b = wire.AppendBool(b, x.skipped)
	b = wire.AppendString(wire.AppendBool(wire.AppendBool(wire.AppendBool(b, x.answered), x.retrying), x.pooled), x.cause)
	return append(wire.AppendString(b, string(x.wait.Code)), x.wait.Text...)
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
	byID   []*class // nil for the IDs in free
	byKey  map[string]*class
	free   []uint32
	causes int    // number of classes with a cause
	named  int    // number of classes that name namespaces
	key    []byte // reused memory
}

// find returns the class with these traits, or nil. It leaves their key in cs.key.
func (cs *classes) find(x *traits) *class {
	cs.key = x.appendKey(cs.key[:0])
	return cs.byKey[string(cs.key)]
}

// add counts a task, and returns its class.
func (cs *classes) add(x *traits) *class {
	c := cs.find(x)
	switch {
	case c != nil: // the class exists
	case x.cause != "" && cs.causes == maxCauses:
		x.cause = ""
		return cs.add(x)
	default:
		c = &class{traits: *x, key: string(cs.key)}
		cs.register(c)
	}
	c.tasks++
	return c
}

func (cs *classes) register(c *class) {
	if cs.byKey == nil {
		cs.byKey = map[string]*class{}
	}
	if last := len(cs.free) - 1; last >= 0 {
		c.id, cs.free = cs.free[last], cs.free[:last]
	} else {
		c.id, cs.byID = uint32(len(cs.byID)), append(cs.byID, nil)
	}
	cs.byID[c.id], cs.byKey[c.key] = c, c
	if c.cause != "" {
		cs.causes++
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
	cs.byID[id], cs.free = nil, append(cs.free, id)
	if c.cause != "" {
		cs.causes--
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

// name is the hash of a property that can differ for each task, such as its key. With 64 bits and
// a secret seed, a query over a million tasks meets a collision less than once in 10^12 times.
type name uint64

// The properties that are stored as names.
const (
	jobName name = iota
	keyName
	parentName
	workerName
	causeName
	methodName
	concernName // a namespace whose activity lists the task as a failed or undelivered message

	maxNames = 9 // names of one task at most; a failed task has two causeNames, and can have two concernNames
)

var nameSeed = maphash.MakeSeed()

// appendName appends the name for the value of a property, unless the value is empty.
func appendName(names []name, property name, value string) []name {
	if value == "" {
		return names
	}
	return append(names, nameOf(property, value))
}

func nameOf(property name, value string) name {
	return name(maphash.String(nameSeed, value)) + property
}

// appendNames appends the names of a task.
func appendNames(names []name, t *record.Task, cause string) []name {
	names = appendName(appendName(names, jobName, t.Job), parentName, t.Parent)
	if t.Options != nil {
		names = appendName(names, keyName, t.Options.Key)
		names = appendName(names, methodName, t.Method())
	}
	names = appendConcerns(names, t)
	if t.State != record.Queued {
		names = appendName(names, workerName, t.Worker)
	}
	if cause != "" {
		names = appendName(appendName(names, causeName, cause), causeName, warning.KindOfCause(cause))
	}
	return names
}

func containsAll[T comparable](list, wanted []T) bool {
	for _, x := range wanted {
		if !slices.Contains(list, x) {
			return false
		}
	}
	return true
}
