package chaos

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"farm/tasks"
)

// This file checks the scenario "objects". Each method appends a line to the variable Log of its
// object: its name, the number of the client's call, the edition of its code, and the present
// phase. An edition is a program with its settings. A new phase begins before and after each
// deployment. These logs and the recorded calls determine which methods, timers and replies must
// have run, and with which code.

// The methods that messages call: Ring by the named timer, Wake by a timer without a name, Serve by
// a request, and Hear by its reply.
const (
	methodRing  = objectType + "Ring"
	methodWake  = objectType + "Wake"
	methodServe = objectType + "Serve"
	methodHear  = objectType + "Hear"
)

// objectLog is the log of an object, from its first call to its removal or to the end of the run.
type objectLog struct {
	Namespace string   `json:"namespace"`
	Log       []string `json:"log"`
}

// invocation is a committed method, with the number of the client's call that has caused it.
type invocation struct {
	method   string
	opNumber int
}

// checkObjects waits for the last timer, and compares the logs of all objects with the history.
func (h *harness) checkObjects(ctx context.Context, client *tasks.Client, ops []*Op, finalStates map[string]*tasks.Info) error {
	if !h.scenario.deploys {
		return nil
	}
	err := h.waitUntil(ctx, "all timers, requests and replies have run", func() bool {
		q, err := client.Queue(ctx, tasks.DefaultQueue)
		return err == nil && q.Waiting+q.Running+q.Delayed == 0
	})
	if err != nil && ctx.Err() == nil { // the logs show which ones are missing
		h.violate(promiseLive, "%v", err)
	}
	succeeded := func(op *Op) bool { return hasSucceeded(finalStates[op.Task]) }
	objects, err := readObjectLogs(ctx, client)
	if err != nil {
		return err
	}
	removals := 0
	for _, op := range ops {
		if op.Kind != opClose || !succeeded(op) {
			continue
		}
		object := objectLog{Namespace: op.Namespace}
		// Close returns the log of the removed object.
		if err := finalStates[op.Task].Decode(&object.Log); err != nil {
			return err
		}
		objects = append(objects, object)
		removals++
	}
	audit := objectAudit{ops: ops, succeeded: succeeded, phases: h.service.phases, violate: h.violate}
	audit.check(objects)
	h.recordCheck("%d reads of objects ran the present version", audit.checkReads())
	h.recordCheck("%d versions and %d removals: %d timers and %d replies ran once, and no method of an old version committed",
		len(h.service.switches), removals, audit.counts[methodRing]+audit.counts[methodWake], audit.counts[methodHear])
	b, err := json.MarshalIndent(objects, "", " ")
	return errors.Join(err, writeFiles(h.dir, map[string][]byte{"objects.json": b}))
}

// readObjectLogs returns the logs of the objects that exist.
func readObjectLogs(ctx context.Context, client *tasks.Client) (objects []objectLog, err error) {
	for _, pattern := range []string{objectPattern, probePattern} {
		list, err := client.Namespaces(ctx, pattern)
		if err != nil {
			return nil, err
		}
		for _, ns := range list {
			object := objectLog{Namespace: ns.Name}
			if err := client.Namespace(ns.Name).Get(ctx, "Log", &object.Log); err != nil {
				return nil, err
			}
			objects = append(objects, object)
		}
	}
	return objects, nil
}

// objectAudit compares the logs of objects with the calls of the clients.
type objectAudit struct {
	ops       []*Op // by their numbers
	succeeded func(*Op) bool
	phases    [][]string // the editions that may run in each phase
	violate   func(promise, format string, args ...any)

	missing map[invocation]string // the namespace of each call or request that no log has had so far
	counts  map[string]int        // of the lines, by method
}

// check lists the invocations that the successful calls must have caused, and ticks them off in the
// logs. An invocation that is left over was lost.
func (a *objectAudit) check(objects []objectLog) {
	a.missing, a.counts = map[invocation]string{}, map[string]int{}
	for _, op := range a.ops {
		if !op.onObject() || !a.succeeded(op) {
			continue
		}
		a.missing[invocation{op.Kind, op.N}] = op.Namespace
		if op.Kind == opAsk && op.N%2 == 0 { // Serve declines the requests with odd numbers
			a.missing[invocation{methodServe, op.N}] = op.To
		}
	}
	for _, object := range objects {
		invocations := a.checkVersions(object)
		a.checkCalls(object.Namespace, invocations)
		a.checkMessages(object.Namespace, invocations)
	}
	for call, namespace := range a.missing {
		a.violate(promiseDurable, "%s lacks %s of call %d", namespace, call.method, call.opNumber)
	}
}

// checkVersions checks that each line comes from an edition of its phase, and returns the
// invocations.
func (a *objectAudit) checkVersions(object objectLog) (invocations []invocation) {
	for _, line := range object.Log {
		var call invocation
		var edition string
		var phase uint
		if _, err := fmt.Sscan(line, &call.method, &call.opNumber, &edition, &phase); err != nil || phase >= uint(len(a.phases)) {
			a.violate(promiseIntact, "%s has the line %q", object.Namespace, line)
			continue
		}
		call.method = objectType + call.method
		if !slices.Contains(a.phases[phase], edition) {
			a.violate(promiseVersion, "%s of call %d has committed in %s with the edition %s, want one of %v", call.method, call.opNumber, object.Namespace, edition, a.phases[phase])
		}
		a.counts[call.method]++
		invocations = append(invocations, call)
	}
	return invocations
}

// checkCalls checks that only successful calls and requests have lines, and that their places agree
// with what the clients saw.
func (a *objectAudit) checkCalls(namespace string, invocations []invocation) {
	var latestStart time.Duration // of the calls up to the present line
	for i, call := range invocations {
		if promiseOfMessage[call.method] != "" { // checkMessages checks timers and replies
			continue
		}
		if a.missing[call] != namespace {
			a.violate(promiseOnce, "%s has %s of call %d twice, or without a successful task", namespace, call.method, call.opNumber)
			continue
		}
		delete(a.missing, call)
		op := a.ops[call.opNumber]
		latestStart = max(latestStart, op.Call)
		if call.method == methodServe || op.Outcome != outcomeAnswered {
			continue // no client has seen an answer
		}
		switch {
		case op.Return < latestStart:
			a.violate(promiseOrder, "in %s, call %d follows a call that began after its answer", namespace, op.N)
		case op.Kind != opClose && op.Value != i+1: // a method returns the number of its line
			a.violate(promiseOnce, "call %d has line %d in %s, but its answer was %d", op.N, i+1, namespace, op.Value)
		}
	}
}

// promiseOfMessage has the lines of timers and replies, each with the promise that a wrong one
// breaks.
var promiseOfMessage = map[string]string{
	methodRing: promiseTimers, methodWake: promiseTimers, methodHear: promiseReplies,
	objectType + "Mishear": promiseReplies, // a reply with a wrong outcome
}

// checkMessages checks that exactly those timers and replies have arrived that the object was still
// expecting.
func (a *objectAudit) checkMessages(namespace string, invocations []invocation) {
	expected := map[invocation]bool{}
	// disarm cancels the named timer.
	disarm := func() {
		maps.DeleteFunc(expected, func(call invocation, _ bool) bool { return call.method == methodRing })
	}
	for _, call := range invocations {
		if promise := promiseOfMessage[call.method]; promise != "" && !expected[call] {
			a.violate(promise, "%s has run %s of call %d, which it did not expect", namespace, call.method, call.opNumber)
		}
		delete(expected, call)
		switch call.method {
		case opArm:
			disarm()
			expected[invocation{methodRing, call.opNumber}] = true
		case opDisarm:
			disarm()
		case opSleep:
			expected[invocation{methodWake, call.opNumber}] = true
		case opAsk:
			expected[invocation{methodHear, call.opNumber}] = true
		case opClose:
			clear(expected)
		}
	}
	for call := range expected {
		a.violate(promiseOfMessage[call.method], "%s has never run %s of call %d", namespace, call.method, call.opNumber)
	}
}
