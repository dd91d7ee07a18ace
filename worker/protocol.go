package worker

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"

	"farm/internal/attempts"
	"farm/internal/nsimport"
	"farm/internal/resources"
	"farm/internal/wire"
	"farm/namespace"
)

// The worker and a child exchange frames. A frame consists of its length without this field
// (4 bytes, little endian), a type byte, and a body in the encoding of package wire. The
// worker sends a request and waits for its response. Before the response, the child can
// report progress and use its checkpoints, and the worker can cancel the request. Both sides are the same program,
// so the protocol has no version.
const (
	frameHeader = 5 // bytes of the length and the type
	// maxResponse is the maximum size of a frame from a child, in bytes. Limits.DeltaBytes
	// is added to it for the changes to the namespace.
	maxResponse = maxLargeResults + 16<<20
	maxRequest  = 1<<31 - 1 // maximum size of a frame to a child; a namespace has at most half of it
	readAhead   = 4 << 10   // bytes that one read requests, enough for most frames
	firstRead   = 64 << 10  // bytes that are allocated before more than the header has arrived
)

// Types of frames to a child.
const (
	frameRequest         = 1
	frameCancel          = 2
	frameCheckpointReply = 3
)

// Types of frames from a child.
const (
	frameReady      = 1
	frameResponse   = 2
	frameProgress   = 3
	frameNextInput  = 7 // the function is called with another input, see inputs.go
	frameCheckpoint = 8 // see checkpoint.go
)

var errFrame = errors.New("worker: invalid frame")

// startFrame appends the header of a frame of type t to b. endFrame sets its length.
func startFrame(b []byte, t byte) []byte { return append(b, 0, 0, 0, 0, t) }

func endFrame(b []byte) ([]byte, error) {
	n := len(b) - frameHeader + 1
	if n > maxRequest {
		return nil, fmt.Errorf("%w: %d bytes", errFrame, n)
	}
	binary.LittleEndian.PutUint32(b, uint32(n))
	return b, nil
}

// readFrame reads a frame of at most limit bytes. The caller owns the body. An invalid
// length gives an error that wraps errFrame.
func readFrame(r io.Reader, limit uint32) (t byte, body []byte, err error) {
	return readFrameWith(r, limit, func(int) {})
}

// readFrameWith is like readFrame, but calls reserve with the length of the body before it
// reads the body.
func readFrameWith(r io.Reader, limit uint32, reserve func(n int)) (t byte, body []byte, err error) {
	var head [frameHeader]byte
	if _, err := io.ReadFull(r, head[:]); err != nil {
		return 0, nil, err
	}
	n := binary.LittleEndian.Uint32(head[:])
	if n == 0 || n > limit {
		return 0, nil, fmt.Errorf("%w: %d bytes", errFrame, n)
	}
	length := int(n - 1)
	reserve(length)
	body = make([]byte, min(length, firstRead))
	if _, err := io.ReadFull(r, body); err != nil {
		return 0, nil, err
	}
	for len(body) < length {
		have := len(body)
		body = slices.Grow(body, min(length-have, have))
		body = body[:min(length, cap(body))]
		if _, err := io.ReadFull(r, body[have:]); err != nil {
			return 0, nil, err
		}
	}
	return head[4], body, nil
}

// delta is an encodable delta.
type delta attempts.ItemDelta

func (d delta) append(b []byte) []byte {
	b = appendItems(b, d.Put)
	return appendStrings(b, d.Delete)
}

func readDelta(r *wire.Reader) delta {
	return delta{Put: readItems(r), Delete: readStrings(r)}
}

// appendItems appends items in any order, because the reader puts them into a map.
func appendItems(b []byte, items map[string][]byte) []byte {
	b = wire.AppendUint(b, uint64(len(items)))
	for k, v := range items {
		b = wire.AppendBytes(wire.AppendString(b, k), v)
	}
	return b
}

func readItems(r *wire.Reader) map[string][]byte { return readMap(r, r.Bytes) }

// readMap reads a number of keys with their values. It returns nil if there are none.
func readMap[V any](r *wire.Reader, value func() V) map[string]V {
	n := r.Count()
	if n == 0 {
		return nil
	}
	m := make(map[string]V, n)
	for range n {
		k := r.String()
		m[k] = value()
	}
	return m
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

func appendStrings(b []byte, list []string) []byte {
	b = wire.AppendUint(b, uint64(len(list)))
	for _, s := range list {
		b = wire.AppendString(b, s)
	}
	return b
}

func readStrings(r *wire.Reader) []string {
	n := r.Count()
	var list []string
	for range n {
		list = append(list, r.String())
	}
	return list
}

func appendBlobs(b []byte, list [][]byte) []byte {
	b = wire.AppendUint(b, uint64(len(list)))
	for _, p := range list {
		b = wire.AppendBytes(b, p)
	}
	return b
}

func readBlobs(r *wire.Reader) [][]byte {
	n := r.Count()
	var list [][]byte
	for range n {
		list = append(list, r.Bytes())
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

// request asks a child to run an attempt.
type request struct {
	mode  loadMode
	items map[string][]byte
	delta delta

	imports namespace.Imports
	omitted []namespace.ItemName // large variables of which items and imports have only the beginning

	allotment allotment
	units     map[string][]string // units of counted resources

	task      string
	namespace string // empty if the namespace is private
	attempt   uint32
	job       string
	args      map[string]string
	files     map[string][]byte
	results   map[string][]byte // results of the tasks on which this one depends: JSON by task ID
	missing   map[string][]byte // reasons why such a task has no result, by task ID

	source string
	call   string
	inputs [][]byte
	// For a fold or message: the inputs in farm's own encoding, if JSON cannot represent all of
	// them, and their type.
	encoded   [][]byte
	inputType string
	first     uint64 // position of the first input among all inputs of the job
	message   bool   // the inputs are the arguments of one call
	forFold   bool   // the results will be inputs of a fold
	strict    bool   // refuse JSON with fields that a type does not have
	fold      bool   // this is a fold: load the source only if the namespace does not contain it
	engine    string // engine for the source and the call; a fold uses it only in an empty namespace

	set   string // name of the variable to set to value, instead of running source
	value []byte
}

func (req *request) append(b []byte) []byte {
	b = append(b, byte(req.mode))
	switch req.mode {
	case loadAll:
		b = appendItems(b, req.items)
	case loadDelta:
		b = req.delta.append(b)
	}
	b = wire.AppendUint(appendItemNames(b, req.omitted), uint64(len(req.imports)))
	for name, items := range req.imports {
		b = appendItems(wire.AppendString(b, name), items)
	}
	b = wire.AppendString(b, req.task)
	b = wire.AppendString(b, req.namespace)
	b = wire.AppendUint(b, uint64(req.attempt))
	b = wire.AppendString(b, req.job)
	b = wire.AppendUint(b, uint64(len(req.args)))
	for _, k := range slices.Sorted(maps.Keys(req.args)) {
		b = wire.AppendString(wire.AppendString(b, k), req.args[k])
	}
	b = appendItems(b, req.files)
	b = wire.AppendString(b, req.source)
	b = wire.AppendString(b, req.call)
	b = appendBlobs(b, req.inputs)
	b = wire.AppendUint(b, req.first)
	b = wire.AppendBool(wire.AppendBool(b, req.fold), req.message)
	b = wire.AppendString(b, req.set)
	b = wire.AppendBytes(b, req.value)
	b = wire.AppendString(b, req.engine)
	b = wire.AppendBool(wire.AppendBool(b, req.forFold), req.strict)
	b = wire.AppendString(appendBlobs(b, req.encoded), req.inputType)
	b = wire.AppendInt(wire.AppendInt(b, int64(req.allotment.cpus)), req.allotment.memory)
	b = wire.AppendUint(b, uint64(len(req.units)))
	for name, units := range req.units {
		b = appendStrings(wire.AppendString(b, name), units)
	}
	return appendItems(appendItems(b, req.results), req.missing)
}

func readRequest(body []byte) (*request, error) {
	r := wire.NewReader(body)
	req := &request{mode: loadMode(r.Byte())}
	switch req.mode {
	case loadAll:
		req.items = readItems(r)
	case loadDelta:
		req.delta = readDelta(r)
	}
	req.omitted = readItemNames(r)
	req.imports = readMap(r, func() namespace.Items { return readItems(r) })
	req.task, req.namespace, req.attempt, req.job = r.String(), r.String(), uint32(r.Uint()), r.String()
	req.args = readMap(r, r.String)
	req.files = readItems(r)
	req.source, req.call, req.inputs, req.first = r.String(), r.String(), readBlobs(r), r.Uint()
	req.fold, req.message, req.set, req.value = r.Bool(), r.Bool(), r.String(), r.Bytes()
	req.engine, req.forFold, req.strict = r.String(), r.Bool(), r.Bool()
	req.encoded, req.inputType = readBlobs(r), r.String()
	req.allotment = allotment{int(r.Int()), r.Int()}
	req.units = readMap(r, func() []string { return readStrings(r) })
	req.results, req.missing = readItems(r), readItems(r)
	return req, r.Done()
}

// inputError is the error of one input of a request.
type inputError struct {
	index   int
	message string
}

// failure is the reason why an attempt failed. The kinds are those of api.TaskError.
type failure struct {
	kind      string
	message   string
	stack     []string
	permanent bool // a retry would fail in the same way
}

// response contains the result of an attempt. After a failure, only the first group of
// fields and those about results have a meaning.
type response struct {
	failure     *failure
	failed      []inputError // errors of single inputs; results has the results of the others
	retireChild bool         // the child must not be used again
	allocated   int64        // bytes that the child has allocated for the request
	condition   nsimport.Condition
	// The code has not started because it lacks these namespaces or large values.
	neededImports []string
	neededValues  []namespace.ItemName

	value          []byte // JSON
	valueMissing   string // reason why the value is omitted
	valueShown     []byte // shortened form of an omitted value
	valueType      string
	results        [][]byte
	missingResults []inputError // reasons why results are null: JSON cannot represent them
	encoded        [][]byte     // results for a fold in farm's own encoding, if JSON cannot represent all of them
	resultType     string       // type of the results for a fold
	delta          delta
	imported       map[string]namespace.Delta // changes of imported namespaces
	submitted      [][]byte                   // submitted tasks, as encoded api.Submit messages

	reservedBytes int64 // bytes of the worker's responseMemory that the response uses; not sent
}

func (resp *response) append(b []byte) []byte {
	b = appendCondition(wire.AppendInt(wire.AppendBool(b, resp.retireChild), resp.allocated), resp.condition)
	b = wire.AppendBool(b, resp.failure != nil)
	if f := resp.failure; f != nil {
		b = wire.AppendString(b, f.kind)
		b = wire.AppendString(b, f.message)
		b = appendStrings(b, f.stack)
		b = wire.AppendBool(b, f.permanent)
		b = appendItemNames(appendStrings(b, resp.neededImports), resp.neededValues)
		b = appendBlobs(appendInputErrors(b, resp.failed), resp.results)
		return wire.AppendString(appendBlobs(appendInputErrors(b, resp.missingResults), resp.encoded), resp.resultType)
	}
	b = wire.AppendBytes(b, resp.value)
	b = wire.AppendString(b, resp.valueType)
	b = appendBlobs(b, resp.results)
	b = appendBlobs(b, resp.submitted)
	b = wire.AppendBytes(wire.AppendString(b, resp.valueMissing), resp.valueShown)
	b = appendInputErrors(b, resp.missingResults)
	b = wire.AppendString(appendBlobs(b, resp.encoded), resp.resultType)
	b = wire.AppendUint(resp.delta.append(b), uint64(len(resp.imported)))
	for name, d := range resp.imported {
		b = delta(d).append(wire.AppendString(b, name))
	}
	return b
}

func readResponse(body []byte) (*response, error) {
	r := wire.NewReader(body)
	resp := &response{retireChild: r.Bool(), allocated: min(max(r.Int(), 0), resources.MaxMemory), condition: readCondition(r)}
	if r.Bool() {
		resp.failure = &failure{kind: r.String(), message: r.String(), stack: readStrings(r), permanent: r.Bool()}
		resp.neededImports, resp.neededValues = readStrings(r), readItemNames(r)
		resp.failed, resp.results = readInputErrors(r), readBlobs(r)
		resp.missingResults, resp.encoded, resp.resultType = readInputErrors(r), readBlobs(r), r.String()
	} else {
		resp.value, resp.valueType, resp.results, resp.submitted = r.Bytes(), r.String(), readBlobs(r), readBlobs(r)
		resp.valueMissing, resp.valueShown, resp.missingResults = r.String(), r.Bytes(), readInputErrors(r)
		resp.encoded, resp.resultType, resp.delta = readBlobs(r), r.String(), readDelta(r)
		resp.imported = readMap(r, func() namespace.Delta { return namespace.Delta(readDelta(r)) })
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

func appendInputErrors(b []byte, list []inputError) []byte {
	b = wire.AppendUint(b, uint64(len(list)))
	for _, x := range list {
		b = wire.AppendString(wire.AppendUint(b, uint64(x.index)), x.message)
	}
	return b
}

func readInputErrors(r *wire.Reader) (list []inputError) {
	for range r.Count() {
		list = append(list, inputError{int(r.Uint()), r.String()})
	}
	return list
}
