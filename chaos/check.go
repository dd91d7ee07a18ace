package chaos

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"farm/tasks"
)

// This file has the checks that run after the last fault. They compare the recorded calls (ops)
// with the final state of each call's task (finalStates, by task ID), and with the variables of the
// namespaces.

const (
	lastCallsPerNode = 20 // calls through each node after the last fault
	parallelCalls    = 32 // calls that a check makes at once
	maxWorkerLosses  = 5  // lost workers after which farm may park a task
)

// check runs all checks after the last fault.
func (h *harness) check(ctx context.Context) error {
	if err := h.cluster.awaitHealthy(ctx); err != nil {
		return h.reportUnhealthy(ctx, "after the last fault", err)
	}
	client, err := h.cluster.dial(ctx, callTimeout)
	if err != nil {
		return err
	}
	defer client.Close()
	if err := h.checkLastCalls(ctx); err != nil {
		return err
	}
	ops := h.history.calls()
	finalStates, err := h.awaitFinalStates(ctx, client, ops)
	if err != nil {
		return err
	}
	h.countCalls(ops)
	h.checkTasks(ops, finalStates)
	h.checkReplays(finalStates)
	if err := h.checkValues(ctx, client, ops, finalStates); err != nil {
		return err
	}
	if err := h.checkPayments(ctx, client, ops, finalStates); err != nil {
		return err
	}
	if err := h.checkLateCounters(ctx, client); err != nil {
		return err
	}
	if err := h.checkQueueTasks(ctx, client, ops, finalStates); err != nil {
		return err
	}
	if err := h.checkLedgers(ctx, client, ops, finalStates); err != nil {
		return err
	}
	if err := h.checkObjects(ctx, client, ops, finalStates); err != nil {
		return err
	}
	h.checkStaleReads(ops)
	if err := h.checkLinearizable(ops, finalStates); err != nil {
		return err
	}
	if err := h.checkMachines(ctx, finalStates); err != nil {
		return err
	}
	if err := h.checkReplicas(ctx); err != nil {
		return err
	}
	h.checkUsage(ctx)
	h.report.Refused = h.mostRefused
	if h.scenario.needsRefusals && h.mostRefused == 0 {
		h.violate(promiseOnce, "farm refused no late report; either the lost workers reported nothing, or farm accepted their reports")
	}
	if h.scenario.needsDamage && h.damagesFound.Load() == 0 {
		h.violate(promiseIntact, "farm did not detect any of the damage")
	}
	return nil
}

// countCalls adds the numbers of the calls to the report.
func (h *harness) countCalls(ops []*Op) {
	for _, op := range ops {
		if op.acked() {
			h.report.Acknowledged++
			if op.isRead() {
				h.report.Reads++
			}
		}
		if op.Outcome == outcomeUnknown {
			h.report.Unknown++
		}
	}
	h.report.Unavailable = h.history.longestGap
}

// checkLastCalls checks that every node serves calls. Without this check, a run in which all calls
// failed would pass the other checks.
func (h *harness) checkLastCalls(ctx context.Context) error {
	for _, n := range h.cluster.members() {
		client, err := h.cluster.dial(ctx, healthTimeout, n)
		if err != nil {
			h.violate(promiseLive, "after the last fault, no client can connect to %s: %v", n.id, err)
			continue
		}
		ns := client.Namespace("tail-" + n.id)
		createErr := h.load.createNamespace(ctx, client, ns.Name(), map[string]any{"k": -1})
		for i := range lastCallsPerNode {
			limited, cancel := context.WithTimeout(ctx, healthTimeout)
			got, result := -1, 0 // -1 differs from each i
			err := errors.Join(createErr, ns.Set(limited, "k", i))
			if err == nil {
				err = ns.Get(limited, "k", &got)
			}
			var info *tasks.Info
			if err == nil {
				info, err = ns.Exec(limited, "k + 1")
			}
			if err == nil {
				err = info.Decode(&result)
			}
			cancel()
			if err != nil || got != i || result != i+1 {
				h.violate(promiseLive, "after the last fault, call %d through %s failed: %v (read %d, task returned %d)", i, n.id, err, got, result)
				break
			}
		}
		_ = client.Close()
	}
	h.recordCheck("each node answers calls after the last fault")
	return ctx.Err()
}

// awaitFinalStates waits for the end of every task and returns the final states by task ID. This
// also decides the fate of calls without an answer: if farm does not know the ID of a task, the
// task has never run and never will.
func (h *harness) awaitFinalStates(ctx context.Context, client *tasks.Client, ops []*Op) (map[string]*tasks.Info, error) {
	finalStates := map[string]*tasks.Info{}
	var mu sync.Mutex
	var wg sync.WaitGroup
	semaphore := make(chan struct{}, parallelCalls)
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	for _, op := range ops {
		if op.Task == "" {
			continue
		}
		semaphore <- struct{}{}
		wg.Go(func() {
			defer func() { <-semaphore }()
			info, err := client.Wait(ctx, op.Task)
			var taskErr *tasks.TaskError
			switch {
			case info != nil && (err == nil || errors.As(err, &taskErr)):
				mu.Lock()
				finalStates[op.Task] = info
				mu.Unlock()
			case errors.Is(err, tasks.ErrNotFound): // the task stays absent from finalStates
			default:
				h.violate(promiseLive, "task %s in namespace %q did not end: %v", op.Task, op.Namespace, err)
			}
		})
	}
	wg.Wait()
	return finalStates, nil
}

// checkTasks checks the outcome of each task separately.
func (h *harness) checkTasks(ops []*Op, finalStates map[string]*tasks.Info) {
	count, crashed := 0, 0 // crashed counts the tasks that died with their child process
	for _, op := range ops {
		if op.Task == "" {
			continue
		}
		count++
		info := finalStates[op.Task]
		if info == nil {
			if op.acked() {
				h.violate(promiseDurable, "task %s was acknowledged but does not exist", op.Task)
			}
			continue
		}
		if op.ended() {
			h.load.checkSameOutcome(op, info)
		}
		if diedWithProcess := h.checkOutcome(op, info); diedWithProcess {
			crashed++
		}
		// A move returns the sum of both accounts.
		if op.Kind == opMove && info.State == tasks.Succeeded && string(info.Value) != fmt.Sprint(bankTotal) {
			h.violate(promiseTransaction, "a transfer in %s returned the wrong sum %s", op.Namespace, info.Value)
		}
	}
	if crashed > int(h.childrenKilled.Load()) {
		h.violate(promiseBlame, "%d tasks failed because their child process died, but only %d processes were killed", crashed, h.childrenKilled.Load())
	}
	h.recordCheck("%d tasks: each acknowledged task exists and has the outcome that its client received", count)
}

// checkOutcome records a violation if a task ended in an unexpected way. A task that died with its
// child process is left to the caller, because the harness may have killed that process.
func (h *harness) checkOutcome(op *Op, info *tasks.Info) (diedWithProcess bool) {
	if info.State == tasks.Succeeded {
		if expectedFailure[op.Kind] != "" {
			h.violate(promiseTransaction, "task %s, a %s, succeeded", op.Task, op.Kind)
		}
		return false
	}
	kind := ""
	if info.Error != nil {
		kind = info.Error.Kind
	}
	switch {
	case kind != "" && kind == expectedFailure[op.Kind]:
		if op.Kind == opKill && info.Attempt < 2 {
			h.violate(promiseBlame, "task %s kills its process and has a retry, but ended after %d attempt", op.Task, info.Attempt)
		}
	case kind == "lost" && len(info.Causes) > maxWorkerLosses: // farm may give up such a task
	case kind == "dependency" && op.Kind == opNext: // checkDependentTask checks these tasks
	case kind == "crash" && h.childrenKilled.Load() > 0:
		return true
	default:
		h.violate(promiseBlame, "task %s, a %s, ended %s: %v, causes %q", op.Task, op.Kind, info.State, info.Error, info.Causes)
	}
	return false
}

// hasSucceeded reports whether a task exists and has succeeded.
func hasSucceeded(info *tasks.Info) bool { return info != nil && info.State == tasks.Succeeded }

// checkValues checks that each namespace contains the effects of its successful tasks and no
// others.
func (h *harness) checkValues(ctx context.Context, client *tasks.Client, ops []*Op, finalStates map[string]*tasks.Info) error {
	// The expected values by namespace. Each case below first creates the entry of its namespace,
	// so that a namespace without a successful task is checked too.
	adds, moved, lists := map[string]int{}, map[string]int{}, map[string][]int{}
	for _, op := range ops {
		succeeded := hasSucceeded(finalStates[op.Task])
		switch op.Kind {
		case opAdd, opLong, opDelayed, opTwice, opText, opFail, opTimeout, opKill, opNext, opBig:
			adds[op.Namespace] += 0
			if succeeded {
				adds[op.Namespace]++
			}
		case opMove:
			moved[op.Namespace] += 0
			if succeeded {
				moved[op.Namespace] += op.Arg
			}
		case opAppend:
			if lists[op.Namespace] == nil {
				lists[op.Namespace] = []int{} // nil would be null in JSON
			}
			if succeeded {
				lists[op.Namespace] = append(lists[op.Namespace], op.Arg)
			}
		}
	}
	var err error
	// expect checks that the variable ns.key has the value want, whatever the spaces in its JSON.
	expect := func(promise, ns, key string, want any) {
		wantJSON, _ := json.Marshal(want)
		v, readErr := client.Namespace(ns).Variable(ctx, key)
		switch {
		case errors.Is(readErr, tasks.ErrNotFound):
			h.violate(promiseDurable, "%s.%s does not exist, want %s", ns, key, wantJSON)
		case readErr != nil:
			err = readErr
		case strings.Join(strings.Fields(string(v.JSON)), "") != string(wantJSON):
			h.violate(promise, "%s.%s is %.200s, want %.200s after the successful tasks", ns, key, v.JSON, wantJSON)
		}
	}
	for ns, n := range adds {
		expect(promiseOnce, ns, "n", n)
	}
	for ns, n := range moved {
		expect(promiseTransaction, ns, "a", bankTotal-n)
		expect(promiseTransaction, ns, "b", n)
	}
	for ns, list := range lists {
		expect(promiseOrder, ns, "list", list)
	}
	h.recordCheck("%d namespaces contain exactly the changes of their successful tasks; %d of them record the order of the tasks, which is right", len(adds)+len(moved)+len(lists), len(lists))
	return err
}

// checkStaleReads finds reads of a counter that returned an older value than a client already knew
// before the read began. checkLinearizable finds them too, but does not name the read.
func (h *harness) checkStaleReads(ops []*Op) {
	// An event is the start or the return of a call.
	type event struct {
		op       *Op
		at       time.Duration
		isReturn bool // the value of the call becomes known
	}
	eventsByNamespace := map[string][]event{}
	for _, op := range ops {
		switch op.Kind {
		case opRead, opAdd, opLong, opDelayed, opTwice, opText:
			if op.Outcome == outcomeAnswered {
				eventsByNamespace[op.Namespace] = append(eventsByNamespace[op.Namespace],
					event{op: op, at: op.Call}, event{op: op, at: op.Return, isReturn: true})
			}
		}
	}
	reads := 0
	for ns, events := range eventsByNamespace {
		slices.SortFunc(events, func(a, b event) int {
			if a.at != b.at {
				return int(a.at - b.at)
			}
			return b.op.N - a.op.N
		})
		known, knownSince := 0, time.Duration(0) // the greatest value returned so far, and its time
		knownAtStart := map[*Op]int{}            // for each open call
		for _, e := range events {
			op := e.op
			if !e.isReturn {
				knownAtStart[op] = known
				continue
			}
			if op.Kind == opRead {
				reads++
				if op.Value < knownAtStart[op] {
					h.violate(promiseReads, "a read of %s returned %d at %v, but %d was already known before the read started at %v (since %v)",
						ns, op.Value, e.at, knownAtStart[op], op.Call, knownSince)
				}
			}
			if op.Value > known {
				known, knownSince = op.Value, e.at
			}
			delete(knownAtStart, op)
		}
	}
	h.recordCheck("%d reads of counters: none returned an old value", reads)
}

// checkReplicas waits until all nodes have the same state at the same log index. They must
// reach it, because no more calls change the state.
func (h *harness) checkReplicas(ctx context.Context) error {
	limited, cancel := context.WithTimeout(ctx, healthTimeout)
	defer cancel()
	summary := ""
	err := poll(limited, func() (bool, error) {
		summary = ""
		same, first := true, ""
		for _, n := range h.cluster.members() {
			info, err := h.cluster.infoWithHash(limited, n)
			if err != nil {
				summary += fmt.Sprintf("%s: %v; ", n.id, err)
				same = false
				continue
			}
			state := fmt.Sprintf("entry %d state %.12s log %s", info.Applied, info.Hash, info.LogHash)
			summary += n.id + ": " + state + "; "
			if first == "" {
				first = state
			}
			same = same && state == first
		}
		return same, nil
	})
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	if err != nil {
		h.violate(promiseOneState, "the nodes have different states: %s", summary)
		return nil
	}
	h.recordCheck("all nodes have one state: %s", strings.SplitN(summary, ";", 2)[0])
	return nil
}

// checkFolders runs farm verify on the folder of every stopped node.
func (h *harness) checkFolders() {
	intact := true
	for _, n := range h.cluster.members() {
		ctx, cancel := context.WithTimeout(context.Background(), 2*callTimeout)
		problem := h.verifyFolder(ctx, n)
		cancel()
		if problem != "" {
			intact = false
			h.violate(promiseOneState, "farm verify found a problem in the folder of %s: %s", n.id, problem)
		}
	}
	if intact {
		h.recordCheck("farm verify found no problem in the folders of the stopped nodes")
	}
}
