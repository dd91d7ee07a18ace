package scheduler

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"slices"
	"strings"

	"farm/internal/base/wire"
	"farm/internal/chunk"
	"farm/internal/work/group"
	"farm/internal/work/names"
	"farm/internal/work/source"
	"farm/scheduler/internal/ledger"
)

// An ID lives where its effect lives. A client's cell, call, set, step or loop with a chosen ID leaves a
// receipt in each namespace of its group, in the commit of its effect. Its task or record expires, but the
// receipt goes only with that effect. Package internal/ledger has the receipts of each namespace, and the
// checks for a script that starts again. The files here connect it to tasks and steps:
//
//	ledger.go         the work that has receipts, and their keys
//	ledger_follow.go  changes and successes leave receipts, and restores take them away
//	ledger_tasks.go   a receipt answers the submission of a task
//	ledger_steps.go   receipts answer or refuse the command of a step or loop
//	ledger_refusal.go the words and the advice of that refusal
//	ledger_import.go  receipts travel with an export
//	ledger_advice.go  the advice for an edited command, and details of both
//	ledger_adopt.go   the work from before the first receipt
//
// The messages, timers and writes of a command count as its work. Outside its group they leave receipts
// too, by which the command knows whether an effect has outlived the removal of its own namespaces.

// Limits of the receipts of one namespace, see package internal/ledger.
const (
	MaxLastingReceipts = ledger.MaxLasting
	MaxPassingReceipts = ledger.MaxPassing
	MaxReceiptResult   = ledger.MaxOutcome
)

// passingPart divides the limit of the account of memory. Beyond that part, the ledgers displace the
// receipts of single tasks, so that a service with IDs never fills the account.
const passingPart = 4

// ledgers is the part of the state with the receipts of namespaces. It changes finished tasks and steps,
// and only reads the other parts.
type ledgers struct {
	*ledger.Store
	rec         Records
	tasks       taskTable
	steps       *stepStore
	retention   *retentionStore
	namespaces  *namespaceStore
	live        *liveList
	deployments *deploymentList
	memory      *memoryAccount
	gate        *groupGate
	counters    *counters

	ending endingTask
}

// endingTask has the facts about a client's task that succeeds in the current command.
type endingTask struct {
	task    *TaskRecord
	receipt *ledger.Receipt // that its change has begun, or nil
	hasSent bool
	removes bool // its own namespace
}

func (b *ledgers) endingOf(t *TaskRecord) *endingTask {
	if b.ending.task != t {
		b.ending = endingTask{task: t}
	}
	return &b.ending
}

func (b *ledgers) isOn() bool { return b.steps.adoption.hasBegun() }

func (b *ledgers) lacksMemory() bool {
	limit := b.memory.limit.Bytes
	return limit > 0 && b.Memory > limit/passingPart
}

// Naming tells how the task of a client relates to receipts. The zero value suits all cells and calls.
type Naming struct {
	NoReceipt bool   // its ID is only an idempotency key
	Variable  string // the variable of a set
	SetID     string // the ID that the user has given a set, whose task has one that is derived from it
}

func (n *Naming) append(b []byte) []byte {
	return wire.AppendString(wire.AppendString(wire.AppendBool(b, n.NoReceipt), n.Variable), n.SetID)
}

func readNaming(r *wire.Reader) Naming {
	return Naming{NoReceipt: r.Bool(), Variable: r.String(), SetID: r.String()}
}

// ledgerFacts has the rare facts about a task that concern receipts.
type ledgerFacts struct {
	Naming
	author  string // of a subtask outside a step, see ledger.Author
	escaped bool   // its work has had an effect outside all namespaces
	Revival
}

// Revival describes a finished task that stands for a receipt, because the original task has expired.
type Revival struct {
	RanAt       int64 // log time at which the original has succeeded; 0 in all other tasks
	LacksResult bool  // its value and output were too large for the receipt
	LacksFiles  bool
}

func (f *ledgerFacts) append(b []byte) []byte {
	b = wire.AppendBool(wire.AppendString(f.Naming.append(b), f.author), f.escaped)
	return wire.AppendBool(wire.AppendBool(wire.AppendInt(b, f.RanAt), f.LacksResult), f.LacksFiles)
}

func readLedgerFacts(r *wire.Reader) *ledgerFacts {
	f := &ledgerFacts{Naming: readNaming(r), author: r.String(), escaped: r.Bool()}
	f.Revival = Revival{RanAt: r.Int(), LacksResult: r.Bool(), LacksFiles: r.Bool()}
	return f
}

// ledgerFacts returns a copy of the task's facts.
func (t *TaskRecord) ledgerFacts() ledgerFacts {
	if t.Options == nil || t.Options.remarks.get().ledger == nil {
		return ledgerFacts{}
	}
	return *t.Options.remarks.ledger
}

// Revival returns the zero value unless the task stands for a receipt.
func (t *TaskRecord) Revival() Revival { return t.ledgerFacts().Revival }

// isChosen reports whether a user has chosen the ID of a task or step.
func isChosen(id string) bool { return !group.IsGenerated(id) && !group.IsGeneratedStep(id) }

// splitSetID returns the two parts of the ID of a named set's task, or two empty texts. The first stands
// for the user's ID, the namespace and the variable, and the second for the value. A try can follow them.
func splitSetID(id string) (request, value string) {
	const prefix, hashLength = "set-", 24
	id, _, _ = strings.Cut(id, ".")
	hashes, hasPrefix := strings.CutPrefix(id, prefix)
	if !hasPrefix || len(hashes) != 2*hashLength+1 || hashes[hashLength] != '-' {
		return "", ""
	}
	return id[:len(prefix)+hashLength+1], hashes[hashLength+1:]
}

// Marks in the keys of receipts. No ID has them.
const (
	groupMark = "/" // follows the ID of a loop, or of a step whose parts have numbers
	setMark   = "=" // stands between the ID of a set and its variable
)

// taskKey returns the key for the receipt of a client's task outside a step, or "" if it leaves none.
func (b *ledgers) taskKey(id, namespace string, kind Kind, o *TaskOptions, n Naming) string {
	if !b.isOn() || namespace == "" || n.NoReceipt {
		return ""
	}
	if request, _ := splitSetID(id); request != "" {
		if n.SetID != "" { // so that a fork finds it too
			return n.SetID + setMark + n.Variable
		}
		return request
	}
	isDeployed := callsMethod(namespace, "", o) && b.deployments.of(namespace) != nil
	beginsFold := strings.HasSuffix(id, names.BeginSuffix) // it must expire with its job
	if kind != Run || !isChosen(id) || isDeployed || beginsFold {
		return ""
	}
	return id
}

// stepKey returns the key for the receipts of a step or loop, or "" if it leaves none.
func (b *ledgers) stepKey(x *stepRecord) string {
	isDeployedCall := x.isSingle() && b.deployments.of(x.group[0]) != nil
	switch {
	case !b.isOn() || !isChosen(x.id) || isDeployedCall:
		return ""
	case x.alone:
		return x.id
	}
	return x.id + groupMark
}

// isSingle reports whether a step counts as a single task.
func (x *stepRecord) isSingle() bool { return len(x.group) == 1 && !x.isLoop() }

// authorOf returns the key and the home of the command whose work a live task does. The key is empty for other work.
func (b *ledgers) authorOf(t *TaskRecord) (key, home string) {
	if x := b.steps.of(t); x != nil {
		return b.stepKey(x), x.group[0]
	}
	facts := t.ledgerFacts()
	if t.Parent != "" {
		return ledger.SplitAuthor(facts.author)
	}
	if from := t.Source(); from != source.Client && from != source.Delayed {
		return "", ""
	}
	return b.taskKey(t.ID, t.Namespace, t.Kind, t.Options, facts.Naming), t.Namespace
}

// title returns the words for the command of a receipt, or for the task of other work.
func title(kind ledger.Kind, key string) string {
	key, _ = ledger.SplitAuthor(key)
	id, variable, isSet := strings.Cut(key, setMark)
	id, hasGroup := strings.CutSuffix(id, groupMark)
	switch {
	case isSet:
		return fmt.Sprintf("the set of %s with the ID %s", variable, id)
	case key == "":
		return "another task"
	case kind == ledger.Loop:
		return "loop " + id
	case hasGroup:
		return "step " + id
	}
	return "task " + id
}

// Numbers of the fields of an api.Work that identify it.
const (
	fieldSource = 1
	fieldCall   = 2
	fieldInputs = 3
	fieldFiles  = 7
	fieldArgv   = 500
	fieldEnv    = 501
)

// requestOf returns the identity of the work of a task. As for a task that exists, its options do not count.
func requestOf(id string, body []byte, o *TaskOptions) (q ledger.Request) {
	work := make([]byte, 0, len(body))
	var sorted [][]byte // the entries of maps, whose order is chance
	isValid := readFields(body, func(field uint64, content []byte, _ bool) {
		switch field {
		case fieldSource, fieldCall, fieldInputs, fieldArgv, fieldEnv:
			work = wire.AppendBytes(wire.AppendUint(work, field), content)
		case fieldArgs, fieldFiles:
			sorted = append(sorted, wire.AppendBytes(wire.AppendUint(nil, field), content))
		}
	})
	slices.SortFunc(sorted, bytes.Compare)
	work = append(work, bytes.Join(sorted, nil)...)
	if _, value := splitSetID(id); value != "" {
		work = []byte(value)
	} else if !isValid {
		work = slices.Clone(body)
	}
	if a := o.attached(); a != nil {
		for _, program := range a.Program {
			q.Programs = append(q.Programs, uint64(sumOfBytes(program.Content.AppendTo(nil))))
		}
		for _, bundle := range []*chunk.Manifest{a.Shared, a.Input} {
			if bundle != nil {
				work = bundle.AppendTo(work)
			}
		}
	}
	hash := chunk.HashOf(work)
	copy(q.Digest[:], hash[:])
	return q
}

// ledgerWork describes the work of a task for its ledger.
func ledgerWork(body []byte, isMethod bool, variable string) (w ledger.Work) {
	if variable != "" {
		return ledger.Work{IsSet: true, Cell: ledger.Cell{Defines: []string{variable}, Uses: []ledger.Use{{By: variable}}}}
	}
	var code, call []byte
	readFields(body, func(field uint64, content []byte, _ bool) {
		if field == fieldSource {
			code = content
		} else if field == fieldCall {
			call = content
		}
	})
	if isMethod {
		return ledger.Work{Method: string(call)}
	}
	return ledger.Work{Cell: ledger.ReadCell(string(code) + "\n" + string(call))}
}

// ledgerWork is the function of that name for a client's task or a part.
func (t *TaskRecord) ledgerWork() ledger.Work {
	variable := t.ledgerFacts().Variable
	if t.Kind != Run && variable == "" {
		return ledger.Work{}
	}
	return ledgerWork(t.ReadBody(), t.callsMethod(), variable)
}

// nameIn returns the name of a variable or declaration in the key of an item, or "".
func nameIn(key string) (name string, isDeclaration bool) {
	name, isDeclaration = strings.CutPrefix(key, "d/")
	if isDeclaration {
		return name, true
	}
	name, isVariable := strings.CutPrefix(key, variablePrefix)
	if !isVariable {
		return "", false
	}
	return name, false
}

// namesOf returns the variables and declarations of a namespace.
func (d *namespaceStore) namesOf(n *NamespaceRecord) (list []string) {
	if n.Items == 0 {
		return nil
	}
	prefix := itemKey(n.Name, "")
	d.rec.Scan(prefix, "", func(key string, _ []byte) bool {
		if name, _ := nameIn(key[len(prefix):]); name != "" {
			list = append(list, name)
		}
		return true
	})
	return list
}

// changesOf returns the variables and declarations to which a delta gives another content.
func (d *namespaceStore) changesOf(n *NamespaceRecord, c *Delta) (list []ledger.Change) {
	add := func(key string, now *Item) {
		name, isDeclaration := nameIn(key)
		if name == "" {
			return
		}
		var before *Item
		if it, _, exists := d.item(n.Name, key); exists {
			before = &it
		}
		isSame := before == now || (before != nil && now != nil && before.same(now))
		if !isSame {
			sums := func() (uint64, uint64) { return uint64(sumOf(before)), uint64(sumOf(now)) }
			list = append(list, ledger.Change{Name: name, Existed: before != nil, IsDeclaration: isDeclaration, Sums: sums})
		}
	}
	for _, key := range c.Delete {
		add(key, nil)
	}
	for i := range c.Put {
		add(c.Put[i].Key, &c.Put[i])
	}
	return list
}

// contentSum identifies the stored value of an item. It is 0 for an item that does not exist.
type contentSum uint64

// sumOf returns the sum of an item, which can be nil.
func sumOf(it *Item) contentSum {
	if it == nil {
		return 0
	}
	if it.Manifest != nil {
		return sumOfBytes(it.Manifest.AppendTo(nil))
	}
	return sumOfBytes(it.Value)
}

func sumOfBytes(b []byte) contentSum {
	hash := chunk.HashOf(b)
	return contentSum(binary.BigEndian.Uint64(hash[:]) | 1)
}
