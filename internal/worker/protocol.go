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
	for _, name := range list {
		b = wire.AppendString(b, name.Namespace)
		b = wire.AppendString(b, name.Key)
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
	kind       requestKind
	mode       loadMode
	items      map[string][]byte              // the namespace, for loadAll and bindFields
	delta      delta                          // for loadDelta
	largeItems map[string]*attempts.LargeItem // further items of delta, which precede the frame

	mayPatch    bool // the worker has the large items, so a response can have patches
	omitsJSON   bool // the receivers of messages need no JSON of the arguments; see changes.Storing
	mayKeep     bool // the changes can stay in the engine without being encoded
	mustCollect bool // with mayKeep: the child collects its garbage, and measures itself

	receivers []string // the structs whose deployed methods the namespace runs

	imports namespace.Imports    // the other namespaces of a transaction
	omitted []namespace.ItemName // large variables of which items, delta and imports have only the beginning

	allotment   allotment
	heapGoal    int64               // memory limit of the Go runtime
	storedBytes int64               // size of the namespaces, in bytes
	units       map[string][]string // units of counted resources

	task           string
	namespace      string // empty if the namespace is private
	attempt        uint32
	job            string
	subtaskBase    string      // replaces task in the IDs of subtasks; usually empty
	runAt          int64       // time at which a user has run the task's schedule, or 0
	place          round.Place // round, position and group, for a task of a step
	args           map[string]string
	files          map[string][]byte
	results        map[string][]byte // results of the tasks on which this one depends: JSON by task ID
	resultTypes    map[string]string // as in api.Dependency, by task ID
	missingResults map[string][]byte // reasons why such a task has no result, by task ID

	source string
	call   string
	inputs [][]byte
	// For a fold or message: the inputs in farm's own encoding, if JSON cannot represent all of
	// them, and their type.
	encoded       [][]byte
	inputType     string
	firstInput    uint64 // position of the first input among all inputs of the job
	isMessage     bool   // the inputs are the arguments of one call
	isTrial       bool   // a large batch that may get only mapjob.TrialTime; not sent
	forFold       bool   // the results will be inputs of a fold
	fitInputs     bool   // adapt the JSON of the inputs to the function's types; see namespace.Run.Fit
	needsKeys     bool   // see namespace.Run.NeedsKeys
	resetsFold    bool   // run the whole source of the fold, which gives its variables their initial values
	strict        bool   // refuse JSON with fields that a type does not have
	isFold        bool   // this is a fold: load the source only if the namespace does not contain it
	engine        string // engine for the source and the call; a fold uses it only in an empty namespace
	defaultEngine string // see api.Work.DefaultEngine

	stage *arguments.Stage // nil unless the inputs are products of earlier jobs

	yieldAfter time.Duration // time after which a batch starts no further input; 0: never

	furtherMessages   []directMessage // further messages that the child may run in this exchange
	announcedMessages int             // how many of them the child has announced; not sent

	setVariable string // name of the variable to set to value, instead of running source
	value       []byte // JSON for setVariable, or the argument of checkJob and bindFields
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
	for _, item := range req.largeItems {
		n += item.Size()
	}
	return int64(n)
}

func itemBytes(items map[string][]byte) int { return namespace.Delta{Put: items}.Size() }

// append encodes a request. It writes the fields in the order in which readRequest reads them.
func (req *request) append(b []byte, g *frame.Gather) []byte {
	b = append(b, byte(req.kind), byte(req.mode))
	switch {
	case req.mode == loadAll, req.kind == bindFields:
		b = frame.AppendItems(b, req.items)
	case req.mode == loadDelta:
		b = req.delta.append(b)
	}
	b = appendItemNames(b, req.omitted)
	b = wire.AppendUint(b, uint64(len(req.imports)))
	for name, items := range req.imports {
		b = wire.AppendString(b, name)
		b = frame.AppendItems(b, items)
	}
	b = wire.AppendString(b, req.task)
	b = wire.AppendString(b, req.namespace)
	b = wire.AppendUint(b, uint64(req.attempt))
	b = wire.AppendString(b, req.job)
	b = wire.AppendString(b, req.subtaskBase)
	b = wire.AppendInt(b, req.runAt)
	b = req.place.Append(b)
	b = frame.AppendMap(b, req.args, wire.AppendString)
	b = frame.AppendItems(b, req.files)
	b = wire.AppendString(b, req.source)
	b = wire.AppendString(b, req.call)
	b = frame.AppendBlobs(b, req.inputs)
	b = wire.AppendUint(b, req.firstInput)
	b = wire.AppendBool(b, req.isFold)
	b = wire.AppendBool(b, req.isMessage)
	b = wire.AppendString(b, req.setVariable)
	b = wire.AppendBytes(b, req.value)
	b = wire.AppendString(b, req.engine)
	b = wire.AppendString(b, req.defaultEngine)
	b = wire.AppendBool(b, req.forFold)
	b = wire.AppendBool(b, req.strict)
	b = wire.AppendBool(b, req.fitInputs)
	b = wire.AppendBool(b, req.needsKeys)
	b = wire.AppendBool(b, req.resetsFold)
	b = wire.AppendInt(b, int64(req.yieldAfter))
	b = g.AppendBlobs(b, req.encoded)
	b = wire.AppendString(b, req.inputType)
	b = wire.AppendInt(b, int64(req.allotment.cpus))
	b = wire.AppendInt(b, req.allotment.memory)
	b = wire.AppendInt(b, req.heapGoal)
	b = wire.AppendInt(b, req.storedBytes)
	b = wire.AppendBool(b, req.mayPatch)
	b = wire.AppendBool(b, req.mayKeep)
	b = wire.AppendBool(b, req.mustCollect)
	b = wire.AppendBool(b, req.omitsJSON)
	b = frame.AppendStrings(b, req.receivers)
	b = appendDirectMessages(b, req.furtherMessages, g)
	b = req.stage.Append(b)
	b = frame.AppendMap(b, req.units, frame.AppendStrings)
	b = frame.AppendMap(b, req.resultTypes, wire.AppendString)
	b = frame.AppendItems(b, req.results)
	return frame.AppendItems(b, req.missingResults)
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
	req.source, req.call, req.inputs, req.firstInput = r.String(), r.String(), frame.ReadBlobs(r), r.Uint()
	req.isFold, req.isMessage, req.setVariable, req.value = r.Bool(), r.Bool(), r.String(), r.Bytes()
	req.engine, req.defaultEngine = r.String(), r.String()
	req.forFold, req.strict, req.fitInputs = r.Bool(), r.Bool(), r.Bool()
	req.needsKeys, req.resetsFold = r.Bool(), r.Bool()
	req.yieldAfter = time.Duration(r.Int())
	req.encoded, req.inputType = frame.ReadBlobs(r), r.String()
	req.allotment = allotment{cpus: int(r.Int()), memory: r.Int()}
	req.heapGoal, req.storedBytes, req.mayPatch = r.Int(), r.Int(), r.Bool()
	req.mayKeep = r.Bool()
	req.mustCollect = r.Bool()
	req.omitsJSON = r.Bool()
	req.receivers, req.furtherMessages = frame.ReadStrings(r), readDirectMessages(r)
	req.stage = arguments.ReadStage(r)
	req.units = frame.ReadMap(r, func() []string { return frame.ReadStrings(r) })
	req.resultTypes = frame.ReadMap(r, r.String)
	req.results, req.missingResults = frame.ReadItems(r), frame.ReadItems(r)
	return req, r.Done()
}

// response contains the result of an attempt. After a failure, only the first group of
// fields and those about results have a meaning.
type response struct {
	failure      *outcome.Failure
	retireChild  bool               // the child must not be used again
	allocated    int64              // bytes that the child has allocated for the request
	heldBytes    int64              // memory that the child has measured for its namespace
	condition    nsimport.Condition // for what the code waits, and its use of channels
	slowSteps    []changes.Whole    // large variables that were loaded or stored as a whole
	keepsChanges bool               // the child has changes that it has not encoded
	mustEncode   bool               // the code has not started, because it needs these changes encoded
	// The code has not started because it lacks these namespaces or large values.
	neededImports []string
	neededValues  []namespace.ItemName

	value         []byte // JSON
	valueMissing  string // reason why the value is omitted
	valueShown    []byte // shortened form of an omitted value
	valueType     string
	results       outcome.Results // of the calls
	delta         delta
	patches       map[string]itemPatch       // further changed items
	trailingItems []itemSize                 // further items of delta, which follow the frame
	imported      map[string]namespace.Delta // changes of imported namespaces
	submitted     [][]byte                   // submitted tasks, as encoded api.Submit messages
	votesToStop   bool
	skipsLast     bool // the last announced direct message has not begun, because it lacks something

	patched       map[string]*attempts.LargeItem // results of the patches; not sent
	reservedBytes int64                          // bytes of the worker's responseMemory that the response uses; not sent
}

// append encodes a response. It writes the fields in the order in which readResponse reads them.
func (resp *response) append(b []byte) []byte {
	b = wire.AppendBool(b, resp.retireChild)
	b = wire.AppendInt(b, resp.allocated)
	b = appendCondition(b, resp.condition)
	b = wire.AppendBool(b, resp.keepsChanges)
	b = wire.AppendBool(b, resp.mustEncode)
	b = wire.AppendUint(b, uint64(len(resp.slowSteps)))
	for _, w := range resp.slowSteps {
		b = w.Append(b)
	}
	b = frame.AppendBlobs(b, resp.results.Exact)
	b = wire.AppendInt(b, resp.heldBytes)
	b = wire.AppendBool(b, resp.failure != nil)
	if f := resp.failure; f != nil {
		b = wire.AppendString(b, f.Kind)
		b = wire.AppendString(b, f.Text())
		b = frame.AppendStrings(b, f.Stack)
		b = wire.AppendBool(b, f.Permanent)
		b = frame.AppendStrings(b, resp.neededImports)
		b = appendItemNames(b, resp.neededValues)
		b = appendInputErrors(b, resp.results.Failed)
		b = frame.AppendBlobs(b, resp.results.JSON)
		b = appendInputErrors(b, resp.results.Missing)
		b = frame.AppendBlobs(b, resp.results.Encoded)
		return wire.AppendString(b, resp.results.Type)
	}
	b = wire.AppendBool(b, resp.votesToStop)
	b = wire.AppendBool(b, resp.skipsLast)
	b = wire.AppendBytes(b, resp.value)
	b = wire.AppendString(b, resp.valueType)
	b = frame.AppendBlobs(b, resp.results.JSON)
	b = frame.AppendBlobs(b, resp.submitted)
	b = wire.AppendString(b, resp.valueMissing)
	b = wire.AppendBytes(b, resp.valueShown)
	b = appendInputErrors(b, resp.results.Missing)
	b = frame.AppendBlobs(b, resp.results.Encoded)
	b = wire.AppendString(b, resp.results.Type)
	b = slices.Grow(b, resp.changedBytes()) // growing step by step would leave much garbage
	b = resp.delta.append(b)
	b = wire.AppendUint(b, uint64(len(resp.imported)))
	for name, d := range resp.imported {
		b = wire.AppendString(b, name)
		b = delta(d).append(b)
	}
	b = wire.AppendUint(b, uint64(len(resp.trailingItems)))
	for _, announced := range resp.trailingItems {
		b = wire.AppendString(b, announced.key)
		b = wire.AppendUint(b, announced.bytes)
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
	resp.keepsChanges, resp.mustEncode = r.Bool(), r.Bool()
	for range min(r.Count(), changes.MaxWholes) {
		resp.slowSteps = append(resp.slowSteps, changes.ReadWhole(r))
	}
	resp.results.Exact = frame.ReadBlobs(r)
	resp.heldBytes = subprocess.ReadBytes(r)
	if hasFailed := r.Bool(); hasFailed {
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
			resp.trailingItems = append(resp.trailingItems, itemSize{key: r.String(), bytes: r.Uint()})
		}
		resp.patches = readItemPatches(r)
	}
	return resp, r.Done()
}

func appendCondition(b []byte, c nsimport.Condition) []byte {
	b = wire.AppendUint(b, c.Guard)
	b = wire.AppendString(b, c.GuardIn)
	b = wire.AppendBool(b, c.Channel)
	b = wire.AppendBool(b, c.Closes)
	b = wire.AppendBool(b, c.Room)
	return wire.AppendBool(b, c.Sent)
}

func readCondition(r *wire.Reader) nsimport.Condition {
	return nsimport.Condition{Guard: r.Uint(), GuardIn: r.String(), Channel: r.Bool(), Closes: r.Bool(), Room: r.Bool(), Sent: r.Bool()}
}

func appendInputErrors(b []byte, list []outcome.InputError) []byte {
	b = wire.AppendUint(b, uint64(len(list)))
	for _, inputErr := range list {
		b = wire.AppendUint(b, uint64(inputErr.Index))
		b = wire.AppendString(b, inputErr.Message)
	}
	return b
}

func readInputErrors(r *wire.Reader) (list []outcome.InputError) {
	for range r.Count() {
		list = append(list, outcome.InputError{Index: int(r.Uint()), Message: r.String()})
	}
	return list
}
