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

// A command is a client's task, step or loop with a chosen ID. Its receipt has a key, which finds
// the receipt, and a request, which tells whether a repeated command is the same work. This file
// computes both, and describes the work for the ledger. The key comes from the chosen ID:
//
//	setup     the task setup, or a step in one namespace
//	grow/     the loop grow, or a step with several parts
//	rate=x    the set of the variable x with the ID rate
//
// Outside the group of its command, the key also names the home of that command, which is the first
// namespace of the group. Key and home together are the author (ledger.Author).

// Characters in the keys of receipts. No chosen ID has them.
const (
	groupSuffix  = "/" // follows the ID of a loop, or of a step whose parts have numbers
	setSeparator = "=" // stands between the ID of a set and its variable
)

// Arguments for work that belongs to no job, and for the part of a step without rounds.
const (
	noJob   = ""
	noRound = 0
)

// taskKey returns the key for the receipt of a client's task outside a step, or "" if it leaves
// none. The options can be nil.
func (b *Book) taskKey(id, namespace string, kind record.Kind, options *record.TaskOptions, naming record.Naming) string {
	if !b.keepsReceipts() || namespace == "" || naming.NoReceipt {
		return ""
	}
	// The task sets a variable under a chosen ID.
	if setRequest, _ := splitSetID(id); setRequest != "" {
		if naming.SetID != "" { // unlike setRequest, this key also fits a fork with another name
			return naming.SetID + setSeparator + naming.Variable
		}
		return setRequest
	}
	// The calls of a deployment belong to a service, and not to a script.
	isDeployed := record.CallsMethod(namespace, noJob, options) && b.deployments.Of(namespace) != nil
	beginsFold := strings.HasSuffix(id, names.BeginSuffix) // it must expire with its job
	if kind != record.Run || !record.IsChosen(id) || isDeployed || beginsFold {
		return ""
	}
	return id
}

// stepKey returns the key for the receipts of a step or loop, or "" if it leaves none.
func (b *Book) stepKey(step *loops.Step) string {
	isDeployedCall := step.IsSingle() && b.deployments.Of(step.Group[0]) != nil
	switch {
	case !b.keepsReceipts() || !record.IsChosen(step.ID) || isDeployedCall:
		return ""
	// The step has begun in one namespace, so it has the key of a single task.
	case step.Alone:
		return step.ID
	}
	return step.ID + groupSuffix
}

// submissionKey returns the key of the receipt that can answer a submission, or "".
func (b *Book) submissionKey(submit *record.Submit) string {
	if !b.keepsReceipts() || submit.Job != "" || submit.Scheduled {
		return ""
	}
	if submit.Step == "" {
		return b.taskKey(submit.ID, submit.Namespace, submit.Kind, submit.Options, submit.Naming)
	}
	step := b.steps.Find(submit.Step) // the submission is a part of this step
	if step == nil || step.IsLoop() || b.steps.PartAllowed(submit).Code != record.OK {
		return ""
	}
	return b.stepKey(step)
}

// authorOf returns the command whose work a live task does: the key of its receipts, and its home,
// which is the first namespace of its group. The key is empty for other work.
func (b *Book) authorOf(task *record.Task) (key, home string) {
	if step := b.steps.StepOf(task); step != nil {
		return b.stepKey(step), step.Group[0]
	}
	facts := task.LedgerFacts()
	if task.Parent != "" {
		return ledger.SplitAuthor(facts.Author)
	}
	if from := task.Source(); from != source.Client && from != source.Delayed {
		return "", "" // no client has chosen its ID
	}
	return b.taskKey(task.ID, task.Namespace, task.Kind, task.Options, facts.Naming), task.Namespace
}

// splitSetID splits the ID of the task that sets a variable under a chosen ID. For any other ID, it
// returns two empty strings. Such an ID has the form "set-<hash>-<hash>", and a dot and the number
// of a try can follow. The first hash stands for the chosen ID, the namespace and the variable, and
// the second one for the new value. setRequest is all that comes before the second hash.
func splitSetID(id string) (setRequest, valueHash string) {
	const (
		prefix     = "set-"
		hashLength = 24
	)
	id, _, _ = strings.Cut(id, ".")
	hashes, hasPrefix := strings.CutPrefix(id, prefix)
	if !hasPrefix || len(hashes) != 2*hashLength+len("-") || hashes[hashLength] != '-' {
		return "", ""
	}
	valueStart := len(id) - hashLength
	return id[:valueStart], id[valueStart:]
}

// describeWork names for people the command with a key or an author, or the task of other work.
func describeWork(kind ledger.Kind, key string) string {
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

// The body of a task is the protobuf message api.Work. These are the numbers of the fields that
// identify the work.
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
func requestOf(id string, body []byte, options *record.TaskOptions) (request ledger.Request) {
	identity, isValid := identifyingFields(body)
	if _, valueHash := splitSetID(id); valueHash != "" {
		identity = []byte(valueHash) // a repeated set comes without its body
	} else if !isValid {
		identity = slices.Clone(body)
	}
	if attached := options.AttachedOrNil(); attached != nil {
		for _, program := range attached.Program {
			request.Programs = append(request.Programs, uint64(record.SumOfBytes(program.Content.AppendTo(nil))))
		}
		for _, bundle := range []*chunk.Manifest{attached.Shared, attached.Input} {
			if bundle != nil {
				identity = bundle.AppendTo(identity)
			}
		}
	}
	hash := chunk.HashOf(identity)
	copy(request.Digest[:], hash[:])
	return request
}

// requestOfLoop is requestOf for the task that a loop runs in each round.
func requestOfLoop(loop *loops.Step) ledger.Request {
	return requestOf(loop.ID, loop.Task.Body, loop.Task.Options)
}

// identifyingFields returns the fields of a body that identify its work, in a form that is the same
// for equal work. isValid is false if the body is no protobuf message.
func identifyingFields(body []byte) (fields []byte, isValid bool) {
	fields = make([]byte, 0, len(body))
	var mapEntries [][]byte // protobuf encodes them in a random order
	isValid = record.ReadFields(body, func(field uint64, content []byte, _ bool) {
		switch field {
		case fieldSource, fieldCall, fieldInputs, fieldArgv, fieldEnv:
			fields = wire.AppendBytes(wire.AppendUint(fields, field), content)
		case loops.FieldArgs, fieldFiles:
			mapEntries = append(mapEntries, wire.AppendBytes(wire.AppendUint(nil, field), content))
		}
	})
	slices.SortFunc(mapEntries, bytes.Compare)
	return append(fields, bytes.Join(mapEntries, nil)...), isValid
}

// workOfTask tells the ledger which names a client's task or a part defines and uses.
func workOfTask(task *record.Task) ledger.Work {
	if variable := task.LedgerFacts().Variable; variable != "" { // the task sets this variable
		return ledger.Work{IsSet: true, Cell: ledger.Cell{Defines: []string{variable}, Uses: []ledger.Use{{By: variable}}}}
	}
	if task.Kind != record.Run {
		return ledger.Work{}
	}
	return workOfCode(task.ReadBody(), task.CallsMethod())
}

// workOfCode is workOfTask for the body of a cell, or of the call of a method.
func workOfCode(body []byte, isMethod bool) ledger.Work {
	var code, call []byte
	record.ReadFields(body, func(field uint64, content []byte, _ bool) {
		switch field {
		case fieldSource:
			code = content
		case fieldCall:
			call = content
		}
	})
	if isMethod {
		return ledger.Work{Method: string(call)}
	}
	return ledger.Work{Cell: ledger.ReadCell(string(code) + "\n" + string(call))}
}
