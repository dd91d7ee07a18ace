package receipts

import (
	"bytes"
	"fmt"
	"slices"
	"strings"

	"farm/internal/base/wire"
	"farm/internal/chunk"
	"farm/internal/work/names"
	"farm/internal/work/source"
	"farm/scheduler/internal/access"
	"farm/scheduler/internal/active"
	"farm/scheduler/internal/blobs"
	"farm/scheduler/internal/ledger"
	"farm/scheduler/internal/loops"
	"farm/scheduler/internal/namespaces"
	"farm/scheduler/internal/retention"
	"farm/scheduler/record"
)

// An ID lives where its effect lives. A client's cell, call, set, step or loop with a chosen ID
// leaves a receipt in each namespace of its group, in the commit of its effect. Its task or record
// expires, but the receipt goes only with that effect. Package internal/ledger has the receipts of
// each namespace, and the checks for a script that starts again. The files here connect it to tasks
// and steps:
//
//	ledger.go         the work that has receipts, and their keys
//	follow.go  changes and successes leave receipts, and restores take them away
//	ledger.go   a receipt answers the submission of a task
//	steps.go   receipts answer or refuse the command of a step or loop
//	refusal.go the words and the advice of that refusal
//	scheduler/ledger.go  receipts travel with an export
//	scheduler/ledger.go  the advice for an edited command, and details of both
//	adopt.go   the work from before the first receipt
//
// The messages, timers and writes of a command count as its work. Outside its group they leave
// receipts too, by which the command knows whether an effect has outlived the removal of its own
// namespaces.

// passingPart divides the limit of the memory budget. Beyond that part, the ledgers displace the
// receipts of single tasks, so that a service with IDs never fills the memory budget.
const passingPart = 4

// Book is the part of the state with the receipts of namespaces. It changes finished tasks and
// steps, and only reads the other parts.
type Book struct {
	ledgers     *ledger.Store
	rec         record.Records
	tasks       active.Tasks
	steps       *loops.Store
	retention   *retention.Store
	namespaces  *namespaces.Store
	live        *active.OrderedTasks
	deployments *active.Deployments
	budget      *active.MemoryBudget
	gate        *loops.GroupGate
	counters    *record.Counters
	blobs       *blobs.Store
	access      *access.Control

	ending endingTask
}

// endingTask has the facts about a client's task that succeeds in the current command.
type endingTask struct {
	task    *record.Task
	receipt *ledger.Receipt // that its change has begun, or nil
	hasSent bool
	removes bool // its own namespace
}

func (b *Book) endingOf(t *record.Task) *endingTask {
	if b.ending.task != t {
		b.ending = endingTask{task: t}
	}
	return &b.ending
}

func (b *Book) isOn() bool { return b.steps.Adoption.HasBegun() }

func (b *Book) lacksMemory() bool {
	limit := b.budget.Limit().Bytes
	return limit > 0 && b.ledgers.Memory > limit/passingPart
}

// SplitSetID returns the two parts of the ID of a named set's task, or two empty texts. The first
// stands for the user's ID, the namespace and the variable, and the second for the value. A try can
// follow them.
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
	groupSuffix  = "/" // follows the ID of a loop, or of a step whose parts have numbers
	setSeparator = "=" // stands between the ID of a set and its variable
)

// TaskKey returns the key for the receipt of a client's task outside a step, or "" if it leaves
// none.
func (b *Book) taskKey(id, namespace string, kind record.Kind, o *record.TaskOptions, n record.Naming) string {
	if !b.isOn() || namespace == "" || n.NoReceipt {
		return ""
	}
	if request, _ := splitSetID(id); request != "" {
		if n.SetID != "" { // so that a fork finds it too
			return n.SetID + setSeparator + n.Variable
		}
		return request
	}
	isDeployed := record.CallsMethod(namespace, "", o) && b.deployments.Of(namespace) != nil
	beginsFold := strings.HasSuffix(id, names.BeginSuffix) // it must expire with its job
	if kind != record.Run || !record.IsChosen(id) || isDeployed || beginsFold {
		return ""
	}
	return id
}

// StepKey returns the key for the receipts of a step or loop, or "" if it leaves none.
func (b *Book) stepKey(x *loops.Step) string {
	isDeployedCall := x.IsSingle() && b.deployments.Of(x.Group[0]) != nil
	switch {
	case !b.isOn() || !record.IsChosen(x.ID) || isDeployedCall:
		return ""
	case x.Alone:
		return x.ID
	}
	return x.ID + groupSuffix
}

// authorOf returns the key and the home of the command whose work a live task does. The key is
// empty for other work.
func (b *Book) authorOf(t *record.Task) (key, home string) {
	if x := b.steps.StepOf(t); x != nil {
		return b.stepKey(x), x.Group[0]
	}
	facts := t.LedgerFacts()
	if t.Parent != "" {
		return ledger.SplitAuthor(facts.Author)
	}
	if from := t.Source(); from != source.Client && from != source.Delayed {
		return "", ""
	}
	return b.taskKey(t.ID, t.Namespace, t.Kind, t.Options, facts.Naming), t.Namespace
}

// title returns the words for the command of a receipt, or for the task of other work.
func title(kind ledger.Kind, key string) string {
	key, _ = ledger.SplitAuthor(key)
	id, variable, isSet := strings.Cut(key, setSeparator)
	id, hasGroup := strings.CutSuffix(id, groupSuffix)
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

// requestOf returns the identity of the work of a task. As for a task that exists, its options do
// not count.
func requestOf(id string, body []byte, o *record.TaskOptions) (q ledger.Request) {
	work := make([]byte, 0, len(body))
	var sorted [][]byte // the entries of maps, whose order is chance
	isValid := record.ReadFields(body, func(field uint64, content []byte, _ bool) {
		switch field {
		case fieldSource, fieldCall, fieldInputs, fieldArgv, fieldEnv:
			work = wire.AppendBytes(wire.AppendUint(work, field), content)
		case loops.FieldArgs, fieldFiles:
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
	if a := o.AttachedOrNil(); a != nil {
		for _, program := range a.Program {
			q.Programs = append(q.Programs, uint64(record.SumOfBytes(program.Content.AppendTo(nil))))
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

// AnswerTask lets the receipts decide about a client's submission. holder is the task with its
// ID, or nil. If isAnswered is false, the usual rules go on with the returned holder, which is nil
// if its ID is free again.
//
// A receipt revives its expired task, so that all calls which name the task find it as after its
// success. A set needs no task. The leader asks for its receipt by a submission without a body,
// because the variable may have another type by now. The code is Stale if it has taken the wrong
// one of these two ways.
func (b *Book) AnswerTask(c *record.Submit, holder *record.Task, by *record.Token, at record.Moment) (r record.Result, _ *record.Task, isAnswered bool) {
	key := b.submissionKey(c)
	if key == "" {
		return r, holder, false
	}
	request, _ := splitSetID(c.ID)
	receipt := b.findOfTask(c.Namespace, key, request)
	hasRun := receipt != nil && receipt.HasRun
	if request != "" && hasRun != (len(c.Body) == 0) {
		return record.Refuse(record.Stale, "the receipt of the set has changed meanwhile"), nil, true
	}
	if !hasRun {
		return r, b.holderWithoutReceipt(c, key, holder, at), false
	}
	isOriginal := holder != nil && holder.Namespace == c.Namespace && holder.State == record.Succeeded
	if (!isOriginal || request != "") && !receipt.Request.Equal(requestOf(c.ID, c.Body, c.Options)) {
		const text = "task %s exists and has succeeded, but with different work: use another ID only for new work, because the same work would then run twice"
		return record.Refuse(record.Conflict, text, c.ID), nil, true
	}
	isTaken := holder != nil && !isOriginal && request == "" && !b.retention.YieldsToReceipt(holder, c.Namespace, at)
	if isTaken {
		return r, holder, false
	}
	if c.Step == "" { // the command of a step has done that for all its parts
		b.skipTask(c.Namespace, receipt)
	}
	switch {
	case request != "":
		return record.Result{Code: record.Duplicate}, nil, true
	case isOriginal:
		return r, holder, false
	case holder != nil:
		b.retention.ForgetFinished(holder, at)
	}
	return r, b.revive(c, receipt, by, at), false
}

// skipTask follows the skip of a single task, also in the namespaces that its messages have
// changed.
func (b *Book) skipTask(home string, r *ledger.Receipt) {
	b.ledgers.Of(home).Skip(r, b.counters.Order)
	author := ledger.Author(r.Key, home)
	for _, name := range b.ledgers.Reach(author) {
		if outside := b.find(name, author); outside != nil {
			b.ledgers.Of(name).Skip(outside, b.counters.Order)
		}
	}
}

// submissionKey returns the key of the receipt that can answer a submission, or "".
func (b *Book) submissionKey(c *record.Submit) string {
	if !b.isOn() || c.Job != "" || c.Scheduled {
		return ""
	}
	if c.Step == "" {
		return b.taskKey(c.ID, c.Namespace, c.Kind, c.Options, c.Naming)
	}
	x := b.steps.Find(c.Step)
	if x == nil || x.IsLoop() || b.steps.PartAllowed(c).Code != record.OK {
		return ""
	}
	return b.stepKey(x)
}

// FindOfTask is find for a single task. request is that of a set, under which clients of release
// 0.11 keep it.
func (b *Book) findOfTask(namespace, key, request string) *ledger.Receipt {
	r := b.find(namespace, key)
	if r == nil && request != "" && request != key {
		return b.find(namespace, request)
	}
	return r
}

// holderWithoutReceipt removes the task with the ID of a submission if its effect is gone. It
// returns the task otherwise.
func (b *Book) holderWithoutReceipt(c *record.Submit, key string, holder *record.Task, at record.Moment) *record.Task {
	if holder == nil || c.Step != "" || !b.hasLostReceipt(holder) || b.retention.Needed(holder.ID, at) {
		return holder
	}
	author, x := ledger.Author(key, holder.Namespace), b.steps.Find(holder.ID)
	if holder.LedgerFacts().Escaped || b.outlives(author, x) {
		if l := b.ledgers.Of(holder.Namespace); l != nil {
			l.NoteLack(author)
		}
		return holder
	}
	b.retention.ForgetFinished(holder, at)
	return nil
}

// HasLostReceipt reports whether a removal, undo or restore has taken away the receipt of a single
// task.
func (b *Book) hasLostReceipt(t *record.Task) bool {
	isNumberedPart := t.Link() != nil && t.Link().ID != t.ID
	if !t.Facts.HasReceipt || isNumberedPart || b.ledgers.Of(t.Namespace).MayHaveDisplaced(t.Order) {
		return false
	}
	request, _ := splitSetID(t.ID)
	key := b.taskKey(t.ID, t.Namespace, t.Kind, t.Options, t.LedgerFacts().Naming)
	return key != "" && b.findOfTask(t.Namespace, key, request) == nil
}

// outlives reports whether work of a command has had an effect outside its group, or may still have
// one. x is its step, or nil.
func (b *Book) outlives(author string, x *loops.Step) bool {
	if x != nil && (x.Trace.Escaped || x.Kept > 0 || (x.Live > 0 && !x.IsLoop())) {
		return true
	}
	return b.live.HasAuthor(author) || len(b.ledgers.Outliving(author)) > 0
}

// revive creates the finished task that stands for a receipt. by is the token of the submission, or
// nil.
func (b *Book) revive(c *record.Submit, r *ledger.Receipt, by *record.Token, at record.Moment) *record.Task {
	b.counters.Order++
	t := &record.Task{ID: c.ID, Namespace: c.Namespace, Kind: record.Run, Body: bytes.Clone(c.Body), State: record.Succeeded,
		Order: b.counters.Order, Submitted: at.Now, Finished: at.Now, Outcome: r.Result.Outcome}
	t.Facts = record.TaskFacts{Source: source.Client, HasReceipt: true}
	revival := record.Revival{RanAt: max(r.At, 1), LacksResult: r.Result.IsLarge, LacksFiles: r.Result.HadFiles}
	if by != nil {
		t.By = by.ID
		if r.Result.Imports && !by.Unrestricted() && len(t.Outcome) > 0 { // it can show a namespace beyond the token's patterns
			t.Outcome, revival.LacksResult = nil, true
		}
	}
	o := t.EnsureOptions()
	if c.Options != nil { // for the comparison with a repeated submission
		o.Work, o.Queue, o.Attached, o.Released = c.Options.Work, c.Options.Queue, c.Options.Attached, c.Options.Attached != nil
	}
	o.SetLedgerFacts(&record.LedgerFacts{Revival: revival})
	record := t.Append(nil)
	b.rec.Put("t/"+t.ID, record)
	b.retention.RetainTask(t, t.RetainedBytes(len(record)), at)
	return t
}

// TakeReceipts takes the receipts out of the change of an import. The copy is nil if the change has
// none.
func (b *Book) TakeReceipts(c *record.Delta) (*ledger.Copy, record.Result) {
	isReceipts := func(it record.Item) bool { return it.Key == record.ReceiptsItem && it.Manifest != nil }
	if c.At != 1 || !b.isOn() || !slices.ContainsFunc(c.Put, isReceipts) {
		return nil, record.Result{Code: record.OK}
	}
	exported, _ := chunk.Join(*c.Put[slices.IndexFunc(c.Put, isReceipts)].Manifest, record.MaxReceiptsBytes, b.blobs.Chunks.Read) // nil does not decode
	c.Put = slices.DeleteFunc(c.Put, isReceipts)
	b.namespaces.CountChangedBytes(len(exported))
	return record.DecodeReceipts(exported)
}

// FollowImport gives a namespace the result of TakeReceipts, after the first change, which is that
// of t.
func (b *Book) FollowImport(n *record.Namespace, t *record.Task, receipts *ledger.Copy) {
	if receipts == nil || !n.Exists() {
		return
	}
	token := b.access.Tokens.Get(t.By)
	b.Clear(n.Name)
	b.ledgers.Import(n.Name, receipts, func(name string) bool {
		return t.By == "" || (token != nil && token.CoversNamespace(name).Code == record.OK)
	})
}

// missingParts returns the members in which a plain step has not succeeded yet.
func (p *Replay) missingParts() (names []string) {
	if p.isLoop() {
		return nil
	}
	hasRun := map[string]bool{}
	for _, name := range p.lost {
		hasRun[name] = true
	}
	if p.step != nil && !p.isInCopies() {
		for _, position := range p.step.PositionsWith(loops.PartSucceeded) {
			hasRun[p.step.Group[position]] = true
		}
	}
	isGone := p.isGone()
	for position, r := range p.receipts {
		name := p.command.Group[position]
		if isDone := isGone || hasRun[name] || (r != nil && r.HasRun); !isDone {
			names = append(names, name)
		}
	}
	return names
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

// workOf describes the work of a task for its ledger.
func workOf(body []byte, isMethod bool, variable string) (w ledger.Work) {
	if variable != "" {
		return ledger.Work{IsSet: true, Cell: ledger.Cell{Defines: []string{variable}, Uses: []ledger.Use{{By: variable}}}}
	}
	var code, call []byte
	record.ReadFields(body, func(field uint64, content []byte, _ bool) {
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

// workOfTask is workOf for a client's task or a part.
func workOfTask(t *record.Task) ledger.Work {
	variable := t.LedgerFacts().Variable
	if t.Kind != record.Run && variable == "" {
		return ledger.Work{}
	}
	return workOf(t.ReadBody(), t.CallsMethod(), variable)
}

// existsSince reports whether a namespace has existed since a log time.
func existsSince(n *record.Namespace, since int64) bool { return n.Exists() && n.Created <= since }

func setEscaped(t *record.Task) {
	facts := t.LedgerFacts()
	facts.Escaped = true
	t.EnsureOptions().SetLedgerFacts(&facts)
}

// Parts are the other components of the state that a Book uses.
type Parts struct {
	Tasks       active.Tasks
	Steps       *loops.Store
	Retention   *retention.Store
	Namespaces  *namespaces.Store
	Live        *active.OrderedTasks
	Deployments *active.Deployments
	Budget      *active.MemoryBudget
	Gate        *loops.GroupGate
	Counters    *record.Counters
	Blobs       *blobs.Store
	Access      *access.Control
}

// New returns a book that has loaded none of its records.
func New(rec record.Records, p Parts) Book {
	return Book{
		ledgers:     ledger.NewStore(rec),
		rec:         rec,
		tasks:       p.Tasks,
		steps:       p.Steps,
		retention:   p.Retention,
		namespaces:  p.Namespaces,
		live:        p.Live,
		deployments: p.Deployments,
		budget:      p.Budget,
		gate:        p.Gate,
		counters:    p.Counters,
		blobs:       p.Blobs,
		access:      p.Access,
	}
}

// LoadAdoption reads the progress of [Book.AdoptWork]. It precedes the loading of the steps. each
// calls its function for every record with a prefix.
func (b *Book) LoadAdoption(each func(prefix string, load func([]byte) error)) {
	each(adoptionKey, b.steps.Adoption.Load)
}

// Load reads the ledgers. An error wraps wire.ErrCorrupt.
func (b *Book) Load() error { return b.ledgers.Load() }

// Settle writes the changed ledgers to the records.
func (b *Book) Settle() { b.ledgers.Settle() }

// Unsettled returns the number of ledgers that the next Settle writes.
func (b *Book) Unsettled() int { return b.ledgers.Unsettled() }

// Memory returns the bytes that the ledgers count in the memory budget.
func (b *Book) Memory() uint64 { return b.ledgers.Memory }

// Clear removes the receipts of a namespace that is being removed. Sweep deletes their records.
func (b *Book) Clear(namespace string) { b.ledgers.Clear(namespace) }

// NeedsSweep reports whether records of removed ledgers remain.
func (b *Book) NeedsSweep() bool { return b.ledgers.NeedsSweep() }

// Sweep deletes a portion of the records of removed ledgers.
func (b *Book) Sweep() { b.ledgers.Sweep() }
