package worker

import (
	"slices"
	"time"

	"farm/internal/agent/attempts"
	"farm/internal/base/wire"
	"farm/internal/base/wire/changes"
	"farm/internal/base/wire/frame"
	"farm/internal/namespace"
	"farm/internal/value/arguments"
	"farm/internal/work/nsimport"
	"farm/internal/work/round"
	"farm/internal/worker/internal/outcome"
	"farm/internal/worker/internal/subprocess"
)

// The worker and a child exchange the frames of package frame. The worker sends a request and waits
// for its response. Before the response, the child can report progress and use its checkpoints, and
// the worker can cancel the request. Both sides are the same program, so the protocol has no
// version.

// maxResponse is the maximum size of a frame from a child, in bytes. Limits.DeltaBytes is added to
// it for the changes to the namespace.
const maxResponse = outcome.MaxLargeResults + 16<<20

// Types of frames to a child.
const (
	frameRequest         = 1
	frameCancel          = 2
	frameCheckpointReply = 3
	frameItem            = 4 // announces a large item, whose bytes follow
	frameHeapGoal        = 5 // answers framePhase
)

// Types of frames from a child.
const (
	frameReady             = 1
	frameResponse          = 2
	frameProgress          = 3
	frameNextInput         = 7  // the function is called with another input
	frameCheckpoint        = 8  // saves or loads a checkpoint
	framePhase             = 9  // the child begins to load, run or store, and needs a memory limit
	frameNextDirectMessage = 10 // the child begins a further message of the request
)

// delta is an encodable delta.
type delta namespace.Delta

func (d delta) append(b []byte) []byte {
	b = frame.AppendItems(b, d.Put)
	return frame.AppendStrings(b, d.Delete)
}

func readDelta(r *wire.Reader) delta {
	return delta{Put: frame.ReadItems(r), Delete: frame.ReadStrings(r)}
}

func appendItemNames(b []byte, list []namespace.ItemName) []byte {
	b = wire.AppendUint(b, uint64(len(list)))
	for _, x := range list {
		b = wire.AppendString(wire.AppendString(b, x.Namespace), x.Key)
	}
	return b
}

func readItemNames(r *wire.Reader) (list []namespace.ItemName) {
	for range r.Count() {
		list = append(list, namespace.ItemName{Namespace: r.String(), Key: r.String()})
	}
	return list
}

// loadMode is the way in which the namespace of a request comes into the child.
type loadMode byte

const (
	loadNothing loadMode = iota // the child already holds it
	loadAll                     // load it from request.items
	loadDelta                   // apply request.delta to the content that the child holds
)

// requestKind selects the work of a child. All kinds but runAttempt and encodeWorkingCopy leave its
// namespace alone.
type requestKind byte

const (
	runAttempt        requestKind = iota
	checkSubtask                  // check source and call, for a subtask of a program
	checkJob                      // answer the api.CheckCode in value
	bindFields                    // bind the schema.Receiver in value to items
	encodeWorkingCopy             // respond with the changes that the child has kept
)

// request asks a child to run an attempt, or to check code.
type request struct {
	kind  requestKind
	mode  loadMode
	items map[string][]byte
	delta delta
	large map[string]*attempts.LargeItem // further items of delta, which precede the frame

	mayPatch    bool // the worker has the large items, so a response can have patches
	omitsJSON   bool // as in changes.Storing
	mayKeep     bool // the changes can stay in the engine without being encoded
	mustCollect bool // if they do, the child collects its garbage, and measures itself

	receivers []string // the structs whose deployed methods the namespace runs

	imports namespace.Imports
	omitted []namespace.ItemName // large variables of which items, delta and imports have only the beginning

	allotment allotment
	heapGoal  int64               // memory limit of the Go runtime
	stored    int64               // size of the namespaces, in bytes
	units     map[string][]string // units of counted resources

	task        string
	namespace   string // empty if the namespace is private
	attempt     uint32
	job         string
	subtaskBase string // replaces task in the IDs of subtasks; usually empty
	runAt       int64  // time at which a user has run the task's schedule, or 0
	place       round.Place
	args        map[string]string
	files       map[string][]byte
	results     map[string][]byte // results of the tasks on which this one depends: JSON by task ID
	resultTypes map[string]string // as in api.Dependency, by task ID
	missing     map[string][]byte // reasons why such a task has no result, by task ID

	source string
	call   string
	inputs [][]byte
	// For a fold or message: the inputs in farm's own encoding, if JSON cannot represent all of
	// them, and their type.
	encoded       [][]byte
	inputType     string
	first         uint64 // position of the first input among all inputs of the job
	message       bool   // the inputs are the arguments of one call
	trial         bool   // a large batch that may get only mapjob.TrialTime; not sent
	forFold       bool   // the results will be inputs of a fold
	fit           bool   // no map has fitted the inputs to the function
	strict        bool   // refuse JSON with fields that a type does not have
	fold          bool   // this is a fold: load the source only if the namespace does not contain it
	engine        string // engine for the source and the call; a fold uses it only in an empty namespace
	defaultEngine string // see api.Work.DefaultEngine

	stage *arguments.Stage // nil unless the inputs are products of earlier jobs

	yieldAfter time.Duration // time after which a batch starts no further input; 0: never

	further   []directMessage // further messages that the child may run in this exchange
	announced int             // how many of them the child has announced; not sent

	set   string // name of the variable to set to value, instead of running source
	value []byte
}

// valueBytes returns the size of the values in the frame of the request.
func (req *request) valueBytes() int {
	n := len(req.value) + subprocess.BlobBytes(req.inputs...) + frame.CopiedBytes(req.encoded)
	return n + req.stage.Size() + req.smallItemBytes() + itemBytes(req.files) + itemBytes(req.results)
}

// smallItemBytes returns the size of the items in the frame of the request.
func (req *request) smallItemBytes() int {
	n := itemBytes(req.items) + itemBytes(req.delta.Put)
	for _, items := range req.imports {
		n += itemBytes(items)
	}
	return n
}

// itemBytes returns the size of all items that the child gets with the request.
func (req *request) itemBytes() int64 {
	n := req.smallItemBytes()
	for _, item := range req.large {
		n += item.Size()
	}
	return int64(n)
}

func itemBytes(items map[string][]byte) int { return namespace.Delta{Put: items}.Size() }

func (req *request) append(b []byte, g *frame.Gather) []byte {
	b = append(b, byte(req.kind), byte(req.mode))
	switch {
	case req.mode == loadAll, req.kind == bindFields:
		b = frame.AppendItems(b, req.items)
	case req.mode == loadDelta:
		b = req.delta.append(b)
	}
	b = wire.AppendUint(appendItemNames(b, req.omitted), uint64(len(req.imports)))
	for name, items := range req.imports {
		b = frame.AppendItems(wire.AppendString(b, name), items)
	}
	b = wire.AppendString(b, req.task)
	b = wire.AppendString(b, req.namespace)
	b = wire.AppendUint(b, uint64(req.attempt))
	b = wire.AppendString(b, req.job)
	b = wire.AppendInt(wire.AppendString(b, req.subtaskBase), req.runAt)
	b = req.place.Append(b)
	b = frame.AppendMap(b, req.args, wire.AppendString)
	b = frame.AppendItems(b, req.files)
	b = wire.AppendString(b, req.source)
	b = wire.AppendString(b, req.call)
	b = frame.AppendBlobs(b, req.inputs)
	b = wire.AppendUint(b, req.first)
	b = wire.AppendBool(wire.AppendBool(b, req.fold), req.message)
	b = wire.AppendString(b, req.set)
	b = wire.AppendBytes(b, req.value)
	b = wire.AppendString(wire.AppendString(b, req.engine), req.defaultEngine)
	b = wire.AppendBool(wire.AppendBool(b, req.forFold), req.strict)
	b = wire.AppendBool(b, req.fit)
	b = wire.AppendInt(b, int64(req.yieldAfter))
	b = wire.AppendString(g.AppendBlobs(b, req.encoded), req.inputType)
	b = wire.AppendInt(wire.AppendInt(b, int64(req.allotment.cpus)), req.allotment.memory)
	b = wire.AppendBool(wire.AppendInt(wire.AppendInt(b, req.heapGoal), req.stored), req.mayPatch)
	b = wire.AppendBool(b, req.mayKeep)
	b = wire.AppendBool(b, req.mustCollect)
	b = wire.AppendBool(b, req.omitsJSON)
	b = appendDirectMessages(frame.AppendStrings(b, req.receivers), req.further, g)
	b = frame.AppendMap(req.stage.Append(b), req.units, frame.AppendStrings)
	b = frame.AppendMap(b, req.resultTypes, wire.AppendString)
	return frame.AppendItems(frame.AppendItems(b, req.results), req.missing)
}

func readRequest(body []byte) (*request, error) {
	r := wire.NewReader(body)
	req := &request{kind: requestKind(r.Byte()), mode: loadMode(r.Byte())}
	switch {
	case req.mode == loadAll, req.kind == bindFields:
		req.items = frame.ReadItems(r)
	case req.mode == loadDelta:
		req.delta = readDelta(r)
	}
	req.omitted = readItemNames(r)
	req.imports = frame.ReadMap(r, func() namespace.Items { return frame.ReadItems(r) })
	req.task, req.namespace, req.attempt, req.job = r.String(), r.String(), uint32(r.Uint()), r.String()
	req.subtaskBase, req.runAt = r.String(), r.Int()
	req.place = round.Read(r)
	req.args = frame.ReadMap(r, r.String)
	req.files = frame.ReadItems(r)
	req.source, req.call, req.inputs, req.first = r.String(), r.String(), frame.ReadBlobs(r), r.Uint()
	req.fold, req.message, req.set, req.value = r.Bool(), r.Bool(), r.String(), r.Bytes()
	req.engine, req.defaultEngine = r.String(), r.String()
	req.forFold, req.strict, req.fit = r.Bool(), r.Bool(), r.Bool()
	req.yieldAfter = time.Duration(r.Int())
	req.encoded, req.inputType = frame.ReadBlobs(r), r.String()
	req.allotment = allotment{int(r.Int()), r.Int()}
	req.heapGoal, req.stored, req.mayPatch = r.Int(), r.Int(), r.Bool()
	req.mayKeep = r.Bool()
	req.mustCollect = r.Bool()
	req.omitsJSON = r.Bool()
	req.receivers, req.further = frame.ReadStrings(r), readDirectMessages(r)
	req.stage = arguments.ReadStage(r)
	req.units = frame.ReadMap(r, func() []string { return frame.ReadStrings(r) })
	req.resultTypes = frame.ReadMap(r, r.String)
	req.results, req.missing = frame.ReadItems(r), frame.ReadItems(r)
	return req, r.Done()
}

// response contains the result of an attempt. After a failure, only the first group of
// fields and those about results have a meaning.
type response struct {
	failure     *outcome.Failure
	retireChild bool               // the child must not be used again
	allocated   int64              // bytes that the child has allocated for the request
	held        int64              // memory that the child has measured for its namespace
	condition   nsimport.Condition // for what the code waits, and its use of channels
	whole       []changes.Whole    // large variables that were loaded or stored as a whole
	keeps       bool               // the child has changes that it has not encoded
	mustEncode  bool               // the code has not started, because it needs these changes encoded
	// The code has not started because it lacks these namespaces or large values.
	neededImports []string
	neededValues  []namespace.ItemName

	value        []byte // JSON
	valueMissing string // reason why the value is omitted
	valueShown   []byte // shortened form of an omitted value
	valueType    string
	results      outcome.Results // of the calls
	delta        delta
	patches      map[string]itemPatch       // further changed items
	following    []itemSize                 // further items of delta, which follow the frame
	imported     map[string]namespace.Delta // changes of imported namespaces
	submitted    [][]byte                   // submitted tasks, as encoded api.Submit messages
	votesToStop  bool
	skipsLast    bool // the last announced direct message has not begun, because it lacks something

	patched       map[string]*attempts.LargeItem // results of the patches; not sent
	reservedBytes int64                          // bytes of the worker's responseMemory that the response uses; not sent
}

func (resp *response) append(b []byte) []byte {
	b = appendCondition(wire.AppendInt(wire.AppendBool(b, resp.retireChild), resp.allocated), resp.condition)
	b = wire.AppendBool(wire.AppendBool(b, resp.keeps), resp.mustEncode)
	b = wire.AppendUint(b, uint64(len(resp.whole)))
	for _, w := range resp.whole {
		b = w.Append(b)
	}
	b = frame.AppendBlobs(b, resp.results.Exact)
	b = wire.AppendBool(wire.AppendInt(b, resp.held), resp.failure != nil)
	if f := resp.failure; f != nil {
		b = wire.AppendString(b, f.Kind)
		b = wire.AppendString(b, f.Text())
		b = frame.AppendStrings(b, f.Stack)
		b = wire.AppendBool(b, f.Permanent)
		b = appendItemNames(frame.AppendStrings(b, resp.neededImports), resp.neededValues)
		b = frame.AppendBlobs(appendInputErrors(b, resp.results.Failed), resp.results.JSON)
		return wire.AppendString(frame.AppendBlobs(appendInputErrors(b, resp.results.Missing), resp.results.Encoded), resp.results.Type)
	}
	b = wire.AppendBool(wire.AppendBool(b, resp.votesToStop), resp.skipsLast)
	b = wire.AppendBytes(b, resp.value)
	b = wire.AppendString(b, resp.valueType)
	b = frame.AppendBlobs(b, resp.results.JSON)
	b = frame.AppendBlobs(b, resp.submitted)
	b = wire.AppendBytes(wire.AppendString(b, resp.valueMissing), resp.valueShown)
	b = appendInputErrors(b, resp.results.Missing)
	b = wire.AppendString(frame.AppendBlobs(b, resp.results.Encoded), resp.results.Type)
	b = slices.Grow(b, resp.changedBytes()) // growing step by step would leave much garbage
	b = wire.AppendUint(resp.delta.append(b), uint64(len(resp.imported)))
	for name, d := range resp.imported {
		b = delta(d).append(wire.AppendString(b, name))
	}
	b = wire.AppendUint(b, uint64(len(resp.following)))
	for _, x := range resp.following {
		b = wire.AppendUint(wire.AppendString(b, x.key), x.bytes)
	}
	return frame.AppendMap(b, resp.patches, appendItemPatch)
}

// changedBytes estimates the encoded size of the delta and the patches.
func (resp *response) changedBytes() int {
	const lengthBytes = 16 // enough for the numbers of an item or an edit
	n := namespace.Delta(resp.delta).Size() + lengthBytes*len(resp.delta.Put)
	for key, p := range resp.patches {
		n += len(key) + lengthBytes
		for _, e := range p.edits {
			n += len(e.Bytes) + lengthBytes
		}
	}
	return n
}

func readResponse(body []byte) (*response, error) {
	r := wire.NewReader(body)
	resp := &response{retireChild: r.Bool(), allocated: subprocess.ReadBytes(r), condition: readCondition(r)}
	resp.keeps, resp.mustEncode = r.Bool(), r.Bool()
	for range min(r.Count(), changes.MaxWholes) {
		resp.whole = append(resp.whole, changes.ReadWhole(r))
	}
	resp.results.Exact = frame.ReadBlobs(r)
	resp.held = subprocess.ReadBytes(r)
	if r.Bool() {
		resp.failure = &outcome.Failure{Kind: r.String(), Message: r.String(), Stack: frame.ReadStrings(r), Permanent: r.Bool()}
		resp.neededImports, resp.neededValues = frame.ReadStrings(r), readItemNames(r)
		resp.results.Failed, resp.results.JSON = readInputErrors(r), frame.ReadBlobs(r)
		resp.results.Missing, resp.results.Encoded, resp.results.Type = readInputErrors(r), frame.ReadBlobs(r), r.String()
	} else {
		resp.votesToStop, resp.skipsLast = r.Bool(), r.Bool()
		resp.value, resp.valueType, resp.results.JSON, resp.submitted = r.Bytes(), r.String(), frame.ReadBlobs(r), frame.ReadBlobs(r)
		resp.valueMissing, resp.valueShown, resp.results.Missing = r.String(), r.Bytes(), readInputErrors(r)
		resp.results.Encoded, resp.results.Type, resp.delta = frame.ReadBlobs(r), r.String(), readDelta(r)
		resp.imported = frame.ReadMap(r, func() namespace.Delta { return namespace.Delta(readDelta(r)) })
		for range r.Count() {
			resp.following = append(resp.following, itemSize{r.String(), r.Uint()})
		}
		resp.patches = readItemPatches(r)
	}
	return resp, r.Done()
}

func appendCondition(b []byte, c nsimport.Condition) []byte {
	b = wire.AppendString(wire.AppendUint(b, c.Guard), c.GuardIn)
	return wire.AppendBool(wire.AppendBool(wire.AppendBool(wire.AppendBool(b, c.Channel), c.Closes), c.Room), c.Sent)
}

func readCondition(r *wire.Reader) nsimport.Condition {
	return nsimport.Condition{Guard: r.Uint(), GuardIn: r.String(), Channel: r.Bool(), Closes: r.Bool(), Room: r.Bool(), Sent: r.Bool()}
}

func appendInputErrors(b []byte, list []outcome.InputError) []byte {
	b = wire.AppendUint(b, uint64(len(list)))
	for _, x := range list {
		b = wire.AppendString(wire.AppendUint(b, uint64(x.Index)), x.Message)
	}
	return b
}

func readInputErrors(r *wire.Reader) (list []outcome.InputError) {
	for range r.Count() {
		list = append(list, outcome.InputError{Index: int(r.Uint()), Message: r.String()})
	}
	return list
}
