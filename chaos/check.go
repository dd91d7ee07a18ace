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
// with the final state of each call's task (ends), and with the variables of the namespaces.

const (
	tailCalls     = 20 // calls through each node after the last fault
	parallelCalls = 32
	lossesAllowed = 5 // lost workers after which farm may park a task
)

// check runs all checks after the last fault.
func (x *run) check(ctx context.Context) error {
	if err := x.cluster.awaitHealthy(ctx); err != nil {
		return x.reportUnhealthy(ctx, "after the last fault", err)
	}
	cl, err := x.cluster.dial(ctx, patience)
	if err != nil {
		return err
	}
	defer cl.Close()
	if err := x.checkLastCalls(ctx); err != nil {
		return err
	}
	ops := x.history.calls()
	ends, err := x.resolve(ctx, cl, ops)
	if err != nil {
		return err
	}
	x.count(ops)
	x.checkTasks(ops, ends)
	x.checkReplays(ends)
	if err := x.checkValues(ctx, cl, ops, ends); err != nil {
		return err
	}
	if err := x.checkPayments(ctx, cl, ops, ends); err != nil {
		return err
	}
	if err := x.checkLateCounters(ctx, cl); err != nil {
		return err
	}
	if err := x.checkQueueTasks(ctx, cl, ops, ends); err != nil {
		return err
	}
	if err := x.checkLedgers(ctx, cl, ops, ends); err != nil {
		return err
	}
	if err := x.checkObjects(ctx, cl, ops, ends); err != nil {
		return err
	}
	x.checkStale(ops)
	if err := x.checkLinearizable(ops, ends); err != nil {
		return err
	}
	if err := x.checkMachines(ctx, ends); err != nil {
		return err
	}
	if err := x.checkReplicas(ctx); err != nil {
		return err
	}
	x.checkUsage(ctx)
	x.report.Refused = x.mostRefused // late reports of replaced attempts
	if x.scenario.needsRefusals && x.mostRefused == 0 {
		x.violate(promiseOnce, "farm refused no late report; either the lost workers reported nothing, or farm accepted their reports")
	}
	if x.scenario.needsDamage && x.damagesFound.Load() == 0 {
		x.violate(promiseIntact, "farm did not detect any of the damage")
	}
	return nil
}

// count adds the numbers of the calls to the report.
func (x *run) count(ops []*Op) {
	for _, o := range ops {
		if o.acked() {
			x.report.Acknowledged++
			if slices.Contains([]string{opRead, opGet, opBigGet, opPull, opPeek}, o.Kind) {
				x.report.Reads++
			}
		}
		if o.Outcome == unknown {
			x.report.Unknown++
		}
	}
	x.report.Unavailable = x.history.longestGap
}

// checkLastCalls checks that every node serves calls. Without this check, a run in which all calls
// failed would pass the other checks.
func (x *run) checkLastCalls(ctx context.Context) error {
	for _, n := range x.cluster.members() {
		cl, err := x.cluster.dial(ctx, healthLimit, n)
		if err != nil {
			x.violate(promiseLive, "after the last fault, no client can connect to %s: %v", n.id, err)
			continue
		}
		ns := cl.Namespace("tail-" + n.id)
		filled := x.load.createNamespace(ctx, cl, ns.Name(), map[string]any{"k": -1})
		for i := range tailCalls {
			limited, cancel := context.WithTimeout(ctx, healthLimit)
			got, task := -1, 0
			err := errors.Join(filled, ns.Set(limited, "k", i))
			if err == nil {
				err = ns.Get(limited, "k", &got)
			}
			var info *tasks.Info
			if err == nil {
				info, err = ns.Exec(limited, "k + 1")
			}
			if err == nil {
				err = info.Decode(&task)
			}
			cancel()
			if err != nil || got != i || task != i+1 {
				x.violate(promiseLive, "after the last fault, call %d through %s failed: %v (read %d, task returned %d)", i, n.id, err, got, task)
				break
			}
		}
		_ = cl.Close()
	}
	x.checked("each node answers calls after the last fault")
	return ctx.Err()
}

// resolve waits for the end of every task and returns the final states by task ID. This also
// settles the calls without an answer: if farm does not know the ID of a task, the task has
// never run and never will.
func (x *run) resolve(ctx context.Context, cl *tasks.Client, ops []*Op) (map[string]*tasks.Info, error) {
	ends := map[string]*tasks.Info{}
	var mu sync.Mutex
	var wg sync.WaitGroup
	limit := make(chan struct{}, parallelCalls)
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	for _, o := range ops {
		if o.Task == "" {
			continue
		}
		limit <- struct{}{}
		wg.Go(func() {
			defer func() { <-limit }()
			i, err := cl.Wait(ctx, o.Task)
			var te *tasks.TaskError
			switch {
			case i != nil && (err == nil || errors.As(err, &te)):
				mu.Lock()
				ends[o.Task] = i
				mu.Unlock()
			case errors.Is(err, tasks.ErrNotFound): // the task stays absent from ends
			default:
				x.violate(promiseLive, "task %s in namespace %q did not end: %v", o.Task, o.Namespace, err)
			}
		})
	}
	wg.Wait()
	return ends, nil
}

// checkTasks checks the outcome of each task separately.
func (x *run) checkTasks(ops []*Op, ends map[string]*tasks.Info) {
	n, unexpected := 0, 0 // unexpected counts the tasks that died with their child process
	for _, o := range ops {
		if o.Task == "" {
			continue
		}
		n++
		i := ends[o.Task]
		if i == nil {
			if o.acked() {
				x.violate(promiseDurable, "task %s was acknowledged but does not exist", o.Task)
			}
			continue
		}
		if o.ended() {
			x.load.checkSame(o, i)
		}
		if x.checkOutcome(o, i) {
			unexpected++
		}
		// A move returns the sum of both accounts.
		if o.Kind == opMove && i.State == tasks.Succeeded && string(i.Value) != fmt.Sprint(bankTotal) {
			x.violate(promiseTransaction, "a transfer in %s returned the wrong sum %s", o.Namespace, i.Value)
		}
	}
	if unexpected > int(x.childrenKilled.Load()) {
		x.violate(promiseBlame, "%d tasks failed because their child process died, but only %d processes were killed", unexpected, x.childrenKilled.Load())
	}
	x.checked("%d tasks: each acknowledged task exists and has the outcome that its client received", n)
}

// checkOutcome reports a violation if a task ended in an unexpected way. It returns true if the
// task died with its child process, because the harness may have killed that process.
func (x *run) checkOutcome(o *Op, i *tasks.Info) bool {
	if i.State == tasks.Succeeded {
		if expectedFailure[o.Kind] != "" {
			x.violate(promiseTransaction, "task %s, a %s, succeeded", o.Task, o.Kind)
		}
		return false
	}
	kind := ""
	if i.Error != nil {
		kind = i.Error.Kind
	}
	switch {
	case kind == expectedFailure[o.Kind]:
		if o.Kind == opKill && i.Attempt < 2 {
			x.violate(promiseBlame, "task %s kills its process and has a retry, but ended after %d attempt", o.Task, i.Attempt)
		}
	case kind == "lost" && len(i.Causes) > lossesAllowed: // farm may give up such a task
	case kind == "dependency" && o.Kind == opNext: // checkAfter checks these tasks
	case kind == "crash" && x.childrenKilled.Load() > 0:
		return true
	default:
		x.violate(promiseBlame, "task %s, a %s, ended %s: %v, causes %q", o.Task, o.Kind, i.State, i.Error, i.Causes)
	}
	return false
}

// checkValues checks that each namespace contains the effects of its successful tasks and no
// others.
func (x *run) checkValues(ctx context.Context, cl *tasks.Client, ops []*Op, ends map[string]*tasks.Info) error {
	// The expected values by namespace. Each case below first creates the entry of its namespace,
	// so that a namespace without a successful task is checked too.
	adds, moved, lists := map[string]int{}, map[string]int{}, map[string][]int{}
	for _, o := range ops {
		i := ends[o.Task]
		done := i != nil && i.State == tasks.Succeeded
		switch o.Kind {
		case opAdd, opLong, opDelayed, opTwice, opText, opFail, opTimeout, opKill, opNext, opBig:
			adds[o.Namespace] += 0
			if done {
				adds[o.Namespace]++
			}
		case opMove:
			moved[o.Namespace] += 0
			if done {
				moved[o.Namespace] += o.Arg
			}
		case opAppend:
			// This assignment creates the entry.
			lists[o.Namespace] = lists[o.Namespace][:len(lists[o.Namespace]):len(lists[o.Namespace])]
			if done {
				lists[o.Namespace] = append(lists[o.Namespace], o.Arg)
			}
		}
	}
	var err error
	// The function "is" checks that the variable ns.key has the value want.
	is := func(promise, ns, key string, want any) {
		b, _ := json.Marshal(want)
		v, e := cl.Namespace(ns).Variable(ctx, key)
		switch {
		case errors.Is(e, tasks.ErrNotFound):
			x.violate(promiseDurable, "%s.%s does not exist, want %s", ns, key, b)
		case e != nil:
			err = e
		case strings.Join(strings.Fields(string(v.JSON)), "") != string(b):
			x.violate(promise, "%s.%s is %.200s, want %.200s after the successful tasks", ns, key, v.JSON, b)
		}
	}
	for ns, n := range adds {
		is(promiseOnce, ns, "n", n)
	}
	for ns, n := range moved {
		is(promiseTransaction, ns, "a", bankTotal-n)
		is(promiseTransaction, ns, "b", n)
	}
	for ns, list := range lists {
		if list == nil {
			list = []int{}
		}
		is(promiseOrder, ns, "list", list)
	}
	x.checked("%d namespaces contain exactly the changes of their successful tasks; %d of them record the order of the tasks, which is right", len(adds)+len(moved)+len(lists), len(lists))
	return err
}

// checkStale finds reads of a counter that returned an older value than a client already knew
// before the read began. checkLinearizable finds them too, but does not name the read.
func (x *run) checkStale(ops []*Op) {
	type event struct {
		at    time.Duration
		ends  bool // the call returns here, and its value becomes known
		op    *Op
		value int
	}
	spaces := map[string][]event{}
	for _, o := range ops {
		switch o.Kind {
		case opRead, opAdd, opLong, opDelayed, opTwice, opText:
			if o.Outcome == answered {
				spaces[o.Namespace] = append(spaces[o.Namespace], event{o.Call, false, o, 0}, event{o.Return, true, o, o.Value})
			}
		}
	}
	reads := 0
	for ns, events := range spaces {
		slices.SortFunc(events, func(a, b event) int {
			if a.at != b.at {
				return int(a.at - b.at)
			}
			return b.op.N - a.op.N
		})
		known, since := 0, time.Duration(0) // the greatest value returned so far, and its time
		floor := map[*Op]int{}              // for each open call: known at its start
		for _, e := range events {
			if !e.ends {
				floor[e.op] = known
				continue
			}
			if e.op.Kind == opRead {
				reads++
				if e.value < floor[e.op] {
					x.violate(promiseReads, "a read of %s returned %d at %v, but %d was already known before the read started at %v (since %v)", ns, e.value, e.at, floor[e.op], e.op.Call, since)
				}
			}
			if e.value > known {
				known, since = e.value, e.at
			}
			delete(floor, e.op)
		}
	}
	x.checked("%d reads of counters: none returned an old value", reads)
}

// checkReplicas waits until all nodes have the same state at the same log index. They must
// reach it, because no more calls change the state.
func (x *run) checkReplicas(ctx context.Context) error {
	limited, cancel := context.WithTimeout(ctx, healthLimit)
	defer cancel()
	hashes := ""
	err := poll(limited, func() (bool, error) {
		hashes = ""
		same, first := true, ""
		for _, n := range x.cluster.members() {
			i, err := x.cluster.infoWithHash(limited, n)
			if err != nil {
				hashes += fmt.Sprintf("%s: %v; ", n.id, err)
				same = false
				continue
			}
			state := fmt.Sprintf("entry %d state %.12s log %s", i.Applied, i.Hash, i.LogHash)
			hashes += n.id + ": " + state + "; "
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
		x.violate(promiseOne, "the nodes have different states: %s", hashes)
		return nil
	}
	x.checked("all nodes have one state: %s", strings.SplitN(hashes, ";", 2)[0])
	return nil
}

// checkFolders runs farm verify on the folder of every stopped node.
func (x *run) checkFolders() {
	intact := true
	for _, n := range x.cluster.members() {
		ctx, cancel := context.WithTimeout(context.Background(), 2*patience)
		found := x.verify(ctx, n)
		cancel()
		if found != "" {
			intact = false
			x.violate(promiseOne, "farm verify found a problem in the folder of %s: %s", n.id, found)
		}
	}
	if intact {
		x.checked("farm verify found no problem in the folders of the stopped nodes")
	}
}
