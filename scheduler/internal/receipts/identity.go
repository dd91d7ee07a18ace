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
	"farm/scheduler/internal/ledger"
	"farm/scheduler/internal/loops"
	"farm/scheduler/record"
)

// A receipt has a key, which finds it, and a request, which tells whether a repeated command is the
// same work. The key comes from the chosen ID:
//
//	setup     the task setup, or a step in one namespace
//	grow/     the loop grow, or a step with several parts
//	rate=x    the set of the variable x with the ID rate
//
// Outside the group of its command, the key also names the home of that command (ledger.Author).

// Characters in the keys of receipts. No chosen ID has them.
const (
	groupSuffix  = "/" // follows the ID of a loop, or of a step whose parts have numbers
	setSeparator = "=" // stands between the ID of a set and its variable
)

// taskKey returns the key for the receipt of a client's task outside a step, or "" if it leaves
// none.
func (b *Book) taskKey(id, namespace string, kind record.Kind, o *record.TaskOptions, n record.Naming) string {
	if !b.isOn() || namespace == "" || n.NoReceipt {
		return ""
	}
	// The task sets a variable under a chosen ID.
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

// stepKey returns the key for the receipts of a step or loop, or "" if it leaves none.
func (b *Book) stepKey(x *loops.Step) string {
	isDeployedCall := x.IsSingle() && b.deployments.Of(x.Group[0]) != nil
	switch {
	case !b.isOn() || !record.IsChosen(x.ID) || isDeployedCall:
		return ""
	// The step has begun in one namespace, so it has the key of a single task.
	case x.Alone:
		return x.ID
	}
	return x.ID + groupSuffix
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

// authorOf returns the command whose work a live task does: the key of its receipts, and its home,
// which is the first namespace of its group. The key is empty for other work.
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

// splitSetID splits the ID of the task that sets a variable under a chosen ID, or returns two empty
// texts. Such an ID has the form "set-<request>-<value>". The hash request stands for the chosen
// ID, the namespace and the variable, and the hash value for the new value. A dot and the number of
// a try can follow.
func splitSetID(id string) (request, value string) {
	const prefix, hashLength = "set-", 24
	id, _, _ = strings.Cut(id, ".")
	hashes, hasPrefix := strings.CutPrefix(id, prefix)
	if !hasPrefix || len(hashes) != 2*hashLength+1 || hashes[hashLength] != '-' {
		return "", ""
	}
	return id[:len(prefix)+hashLength+1], hashes[hashLength+1:]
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

// Numbers of the fields of an api.Work that identify it.
const (
	fieldSource = 1
	fieldCall   = 2
	fieldInputs = 3
	fieldFiles  = 7
	fieldArgv   = 500
	fieldEnv    = 501
)

// requestOf returns the identity of the work of a task. Of the options only the program and the
// attached files count, as in the comparison with a task that still exists.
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

// workOfTask is workOf for a client's task or a part.
func workOfTask(t *record.Task) ledger.Work {
	variable := t.LedgerFacts().Variable
	if t.Kind != record.Run && variable == "" {
		return ledger.Work{}
	}
	return workOf(t.ReadBody(), t.CallsMethod(), variable)
}

// workOf describes the body of a task for its ledger. variable is empty unless the task sets one.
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
