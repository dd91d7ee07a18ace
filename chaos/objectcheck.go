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
	lineRing  = objectType + "Ring"
	lineWake  = objectType + "Wake"
	lineServe = objectType + "Serve"
	lineHear  = objectType + "Hear"
)

// life is the log of an object, from its first call to its removal or to the end of the run.
type life struct {
	Namespace string   `json:"namespace"`
	Log       []string `json:"log"`
}

// invocation is a committed method, with the number of the client's call that has caused it.
type invocation struct {
	method string
	op     int
}

// checkObjects waits for the last timer, and compares the logs of all objects with the history.
func (x *run) checkObjects(ctx context.Context, cl *tasks.Client, ops []*Op, ends map[string]*tasks.Info) error {
	if !x.scenario.deploys {
		return nil
	}
	err := x.waitUntil(ctx, "all timers, requests and replies have run", func() bool {
		q, err := cl.Queue(ctx, tasks.DefaultQueue)
		return err == nil && q.Waiting+q.Running+q.Delayed == 0
	})
	if err != nil && ctx.Err() == nil { // the logs show which ones are missing
		x.violate(promiseLive, "%v", err)
	}
	succeeded := func(o *Op) bool { return ends[o.Task] != nil && ends[o.Task].State == tasks.Succeeded }
	lives, err := readLiving(ctx, cl)
	if err != nil {
		return err
	}
	removals := 0
	for _, o := range ops {
		if o.Kind != opClose || !succeeded(o) {
			continue
		}
		l := life{Namespace: o.Namespace}
		// Close returns the log of the removed object.
		if err := ends[o.Task].Decode(&l.Log); err != nil {
			return err
		}
		lives = append(lives, l)
		removals++
	}
	a := objectAudit{ops: ops, succeeded: succeeded, phases: x.service.phases, violate: x.violate}
	a.check(lives)
	x.checked("%d reads of objects ran the present version", a.checkReads())
	x.checked("%d versions and %d removals: %d timers and %d replies ran once, and no method of an old version committed",
		len(x.service.switches), removals, a.counts[lineRing]+a.counts[lineWake], a.counts[lineHear])
	b, err := json.MarshalIndent(lives, "", " ")
	return errors.Join(err, writeFiles(x.dir, map[string][]byte{"objects.json": b}))
}

// readLiving returns the logs of the objects that exist.
func readLiving(ctx context.Context, cl *tasks.Client) (lives []life, err error) {
	for _, pattern := range []string{objectPattern, probePattern} {
		list, err := cl.Namespaces(ctx, pattern)
		if err != nil {
			return nil, err
		}
		for _, ns := range list {
			l := life{Namespace: ns.Name}
			if err := cl.Namespace(ns.Name).Get(ctx, "Log", &l.Log); err != nil {
				return nil, err
			}
			lives = append(lives, l)
		}
	}
	return lives, nil
}

// objectAudit compares the logs of objects with the calls of the clients.
type objectAudit struct {
	ops       []*Op // by their numbers
	succeeded func(*Op) bool
	phases    [][]string // the editions that may run in each phase
	violate   func(promise, format string, args ...any)

	missing map[invocation]string // the calls and requests that no log has had so far, with their namespaces
	counts  map[string]int        // of the lines, by method
}

func (a *objectAudit) check(lives []life) {
	a.missing, a.counts = map[invocation]string{}, map[string]int{}
	for _, o := range a.ops {
		if !o.onObject() || !a.succeeded(o) {
			continue
		}
		a.missing[invocation{o.Kind, o.N}] = o.Namespace
		if o.Kind == opAsk && o.N%2 == 0 { // Serve declines the requests with odd numbers
			a.missing[invocation{lineServe, o.N}] = o.To
		}
	}
	for _, l := range lives {
		invocations := a.checkVersions(l)
		a.checkCalls(l.Namespace, invocations)
		a.checkMessages(l.Namespace, invocations)
	}
	for e, namespace := range a.missing {
		a.violate(promiseDurable, "%s lacks %s of call %d", namespace, e.method, e.op)
	}
}

// checkVersions checks that each line comes from an edition of its phase, and returns the
// invocations.
func (a *objectAudit) checkVersions(l life) (invocations []invocation) {
	for _, line := range l.Log {
		var e invocation
		var edition string
		var phase uint
		if _, err := fmt.Sscan(line, &e.method, &e.op, &edition, &phase); err != nil || phase >= uint(len(a.phases)) {
			a.violate(promiseIntact, "%s has the line %q", l.Namespace, line)
			continue
		}
		e.method = objectType + e.method
		if !slices.Contains(a.phases[phase], edition) {
			a.violate(promiseVersion, "%s of call %d has committed in %s with the edition %s, want one of %v", e.method, e.op, l.Namespace, edition, a.phases[phase])
		}
		a.counts[e.method]++
		invocations = append(invocations, e)
	}
	return invocations
}

// checkCalls checks that only successful calls and requests have lines, and that their places agree
// with what the clients saw.
func (a *objectAudit) checkCalls(namespace string, invocations []invocation) {
	var latestStart time.Duration
	for i, e := range invocations {
		if promiseOfMessage[e.method] != "" { // checkMessages checks timers and replies
			continue
		}
		if a.missing[e] != namespace {
			a.violate(promiseOnce, "%s has %s of call %d twice, or without a successful task", namespace, e.method, e.op)
			continue
		}
		delete(a.missing, e)
		o := a.ops[e.op]
		latestStart = max(latestStart, o.Call)
		switch {
		case e.method == lineServe || o.Outcome != answered: // no client has seen an answer
		case o.Return < latestStart:
			a.violate(promiseOrder, "in %s, call %d follows a call that began after its answer", namespace, o.N)
		case o.Kind != opClose && o.Value != i+1: // a method returns the number of its line
			a.violate(promiseOnce, "call %d has line %d in %s, but its answer was %d", o.N, i+1, namespace, o.Value)
		}
	}
}

// promiseOfMessage has the lines of timers and replies, each with the promise that a wrong one
// breaks.
var promiseOfMessage = map[string]string{
	lineRing: promiseTimers, lineWake: promiseTimers, lineHear: promiseReplies,
	objectType + "Mishear": promiseReplies, // a reply with a wrong outcome
}

// checkMessages checks that exactly those timers and replies have arrived that the object was still
// expecting.
func (a *objectAudit) checkMessages(namespace string, invocations []invocation) {
	expected := map[invocation]bool{}
	disarm := func() { maps.DeleteFunc(expected, func(e invocation, _ bool) bool { return e.method == lineRing }) }
	for _, e := range invocations {
		if promise := promiseOfMessage[e.method]; promise != "" && !expected[e] {
			a.violate(promise, "%s has run %s of call %d, which it did not expect", namespace, e.method, e.op)
		}
		delete(expected, e)
		switch e.method {
		case opArm:
			disarm()
			expected[invocation{lineRing, e.op}] = true
		case opDisarm:
			disarm()
		case opSleep:
			expected[invocation{lineWake, e.op}] = true
		case opAsk:
			expected[invocation{lineHear, e.op}] = true
		case opClose:
			clear(expected)
		}
	}
	for e := range expected {
		a.violate(promiseOfMessage[e.method], "%s has never run %s of call %d", namespace, e.method, e.op)
	}
}
