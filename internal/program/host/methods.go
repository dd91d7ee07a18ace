package host

import (
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"time"

	"farm/internal/program/protocol"
	"farm/internal/value/codec"
	"farm/internal/value/gotypes"
	"farm/internal/value/valuejson"
)

// This file answers a request for a method. server.callMethod has the steps: load the fields of the
// object (state.go), call the method, wait for its goroutines, and send the changed fields.

const (
	// methodGrace is the time that the goroutines of a method have to end after it has returned.
	methodGrace = time.Second
	// maxResultWithJSON is the greatest size of an encoded result that also gets JSON, in bytes.
	maxResultWithJSON = 128 << 10
)

var (
	methods     = map[string]any{}           // by names such as Shard.Assign; the first parameter points to the receiver
	userTypes   []reflect.Type               // the user's types, which the interfaces in a receiver can hold
	globals     = map[string]reflect.Value{} // the pointers that package-level variables had after init, by their names
	packageVars = map[string]reflect.Value{} // the package-level variables of all packages of the user, by their names
	// answerMethod is nil in a program without methods, so that the linker leaves out their
	// runtime.
	answerMethod func(*server, *protocol.Request, *protocol.Response)
)

// RegisterMethod makes a method of the user's package available. Only init functions can call it.
func RegisterMethod(name string, method any) {
	// The symbol of Shard.Assign ends with (*Shard).Assign.
	recordPackage("(*"+strings.Replace(name, ".", ").", 1), method)
	methods[name] = method
	answerMethod = (*server).callMethod
}

// RegisterType makes the type T of the user's package known, given a []*T. Only init functions can
// call it.
func RegisterType(sample any) { userTypes = append(userTypes, reflect.TypeOf(sample).Elem().Elem()) }

// RegisterVariable records a package-level variable, and its pointer if it has one. The name is
// qualified, as in plans.Pro, if the variable belongs to another package than the methods. Only
// init functions can call it.
func RegisterVariable(name string, address any) {
	v := reflect.ValueOf(address).Elem()
	packageVars[name] = v
	if v.Kind() == reflect.Interface {
		v = v.Elem()
	}
	if v.Kind() == reflect.Pointer && !v.IsNil() {
		globals[name] = v.Elem().Addr()
	}
}

// callMethod answers a request with a namespace.
func (s *server) callMethod(req *protocol.Request, resp *protocol.Response) {
	if req.Method.Encode {
		resp.Results = []protocol.Result{s.objects.last.encodeKept(req)}
		return
	}
	s.enterFolder(req)
	c, err := s.prepareMethod(req)
	if err != nil {
		resp.Refusal = clipMessage(err.Error())
		return
	}
	object := s.objects.last
	object.gauge.BeforeRunning()
	last := s.deliverAll(req, resp, c)
	task, result, goroutinesEnded := last.task, last.result, last.isQuiet
	if last.caller.numResults == 0 {
		resp.Type = protocol.NoValue
	}
	resp.Answer = req.Method.Answers() && last.isAnswer
	isDeployed := req.Method.Object != 0 // the process serves the objects of a deployment
	resp.Lingering = isDeployed && !goroutinesEnded
	readHasWritten := req.Method.Read && goroutinesEnded && object.reportChanges()
	// A failed call stores nothing, and neither does a read. With Method.Keep, the changes stay in
	// this process as a working copy.
	if result.Error == "" {
		switch {
		case !goroutinesEnded:
			result = protocol.Result{Error: "a goroutine still runs after the method has returned, and could change its fields: wait for it in the method"}
		case task.removesNamespace():
			worker.send(protocol.FrameRemove, emptyBody)
		case !req.Method.Read && !req.Method.Keep:
			result = object.storeAfter(result)
		}
	}
	// In each of these cases, the fields in memory can differ from the stored ones.
	object.failed = result.Error != "" || task.removesNamespace() || readHasWritten
	resp.Lendable = isDeployed && !object.HasCaches()
	if req.Method.Collect {
		object.gauge.Keep(object.forgetOutlines)
		object.gauge.Collect()
	}
	object.measure()
	const isLastCall = true // of the request
	dirty := s.checkFolder(task, isLastCall)
	resp.Spent = !goroutinesEnded || s.mustEnd(dirty, isLastCall)
	if req.Method.Keep && resp.Spent && !object.failed { // the changes would end with the process
		result = object.storeAfter(result)
	}
	resp.Results = []protocol.Result{result}
	resp.Tidy = !dirty
}

// storeAfter stores the fields after a call. It returns the result of the call, or the error of
// storing.
func (s *state) storeAfter(r protocol.Result) protocol.Result {
	if err := s.store(); err != nil {
		return protocol.Result{Error: clipMessage(err.Error())}
	}
	return r
}

// encodeKept answers protocol.Method.Encode: it sends the changes that earlier calls have kept
// unencoded, and calls no method. After an error the worker ends the process.
func (s *state) encodeKept(req *protocol.Request) protocol.Result {
	current.Store(&Task{Request: req}) // a MarshalBinary method can use package farm
	s.beginMeasuring()
	r := s.storeAfter(protocol.Result{JSON: []byte("null")})
	s.measure()
	if s.gauge != nil {
		s.gauge.Tidy()
	}
	return r
}

// prepareMethod gives the receiver the state of the namespace, and returns the caller of the
// method.
func (s *server) prepareMethod(req *protocol.Request) (c *caller, err error) {
	method := reflect.ValueOf(methods[req.Call])
	if !method.IsValid() {
		return nil, notAMethod(req.Call)
	}
	if s.objects == nil {
		s.objects = newObjects()
	}
	object, err := s.objects.enter(method.Type().In(0).Elem(), req.Method)
	if err != nil {
		return nil, err
	}
	if c, err = object.callerFor(method, req); err != nil {
		return nil, err
	}
	if err := object.load(req.Method); err != nil {
		return nil, err
	}
	object.switchCaches(req.Method.Read)
	return c, object.prepareComparison(req.Method.Read)
}

func notAMethod(call string) error {
	return fmt.Errorf("%.100s is not a method of the program: call an exported method of a struct without type parameters", call)
}

// callerFor returns the caller of a method of the receiver.
func (s *state) callerFor(method reflect.Value, req *protocol.Request) (*caller, error) {
	if !method.IsValid() {
		return nil, notAMethod(req.Call)
	}
	c, err := callerOf(method, []reflect.Value{s.Pointer}, req)
	if err != nil {
		return nil, err
	}
	if c.numResults > 1 {
		return nil, fmt.Errorf("%s returns %d values, but a method can return one value and an error: return a struct", req.Call, c.numResults)
	}
	c.options.Strict = true // a misspelled key would otherwise store a zero for good
	if req.Method.Exact {
		c.encodeResult = encodeExactly
	} else if req.Method.Object != 0 { // a deployed method
		c.encodeResult = c.encodeForCaller
	}
	return c, nil
}

// isQuiet reports whether all other goroutines belong to Go or to this package.
func isQuiet() bool {
	stacks, complete := allStacks()
	isForeign := func(stack string) bool {
		if strings.HasPrefix(stack, "goroutine 1 ") { // it has started the runtime
			return false
		}
		creators := []string{"runtime.", "os/signal.", reflect.TypeFor[server]().PkgPath() + "."}
		return !slices.ContainsFunc(creators, func(creator string) bool { return strings.Contains(stack, "\ncreated by "+creator) })
	}
	return complete && !slices.ContainsFunc(stacks[1:], isForeign) // the first stack is the caller's
}

// awaitEnd reports whether the goroutines with the user's code end within methodGrace.
func (g *goroutines) awaitEnd() bool {
	const step = 5 * time.Millisecond
	g.update(true /* exact */)
	for waited := time.Duration(0); g.lingering && waited < methodGrace; waited += step {
		time.Sleep(step)
		g.update(true /* exact */)
	}
	return !g.lingering
}

// setMethodArgs sets the parameters of a method: the farm.Reply if the call is a reply, and then
// the arguments.
func (c *caller) setMethodArgs(req *protocol.Request) error {
	outcome := req.Method.RepliesTo
	isReply := outcome.Request != ""
	reply, err := c.takeReply(isReply)
	if reply.IsValid() {
		err = setReply(reply, outcome, req.After[outcome.Request])
	}
	if err != nil {
		return err
	}
	return c.setSentArgs(req)
}

// setSentArgs sets the parameters that the caller has chosen, from its JSON input or from its
// encoded arguments. An input for a method without parameters counts as one argument too many.
func (c *caller) setSentArgs(req *protocol.Request) error {
	if len(req.Inputs) > 0 && len(c.args) > 0 {
		return c.setArgs(req.Inputs[0])
	}
	given := len(req.Inputs) + len(req.Method.Arguments)
	fixed := len(c.args) // without a variadic parameter
	variadic := c.function.Type().IsVariadic()
	if variadic {
		fixed--
	}
	if given < fixed || (given > fixed && !variadic) {
		return fmt.Errorf("it takes %d, and the call has %d", fixed, given)
	}
	// Make the whole slice of variadic arguments at once, because a decoded value must stay at its
	// address.
	if extra := len(req.Method.Arguments) - fixed; extra > 0 {
		c.args[fixed].Set(reflect.MakeSlice(c.args[fixed].Type(), extra, extra))
	}
	for i, encoded := range req.Method.Arguments {
		param := c.args[min(i, fixed)]
		if i >= fixed {
			param = param.Index(i - fixed)
		}
		if err := gotypes.Exact.DecodeAndWarn(codec.Codec{}, encoded, 0, codec.Root{Value: param}, warnOfType); err != nil {
			return fmt.Errorf("argument %d: %w", i+1, err)
		}
	}
	return nil
}

// encodeExactly encodes the result for a caller in Go. A small result also gets JSON, for people.
func encodeExactly(v reflect.Value) protocol.Result {
	encoded, err := gotypes.Exact.Encode(v)
	if e, ok := errors.AsType[*codec.UnserializableError](err); ok {
		e.Variable = "result"
	}
	warnOfUnsent("the result", v)
	switch {
	case err != nil:
		return protocol.Result{Error: clipMessage(withoutCellAdvice(err).Error())}
	case len(encoded) > protocol.MaxResult:
		return protocol.Result{Error: fmt.Sprintf("the result has %d bytes, the limit is %d: keep it in a field", len(encoded), protocol.MaxResult)}
	case len(encoded) > maxResultWithJSON:
		return protocol.Result{Encoded: encoded, Missing: "a large result of a method has no JSON: read it in Go with Info.Decode"}
	}
	if j, isBasic := valuejson.MarshalBasic(nil, v, protocol.MaxResult); isBasic {
		return protocol.Result{JSON: j, Encoded: encoded}
	}
	result := jsonResult(marshal(v)) // this JSON may lack data, because the caller reads the exact value
	result.Encoded = encoded
	return result
}

// Namespace returns the namespace of the running method, or "".
func Namespace() string {
	if t := current.Load(); t != nil && t.Method != nil {
		return t.Method.Namespace
	}
	return ""
}
