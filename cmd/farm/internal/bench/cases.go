package bench

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"sync/atomic"

	"farm/tasks"
)

// benchCase is one kind of call.
type benchCase struct {
	name    string
	prepare prepareFunc
}

// prepareFunc creates the data that the calls of a case need. load makes one call. check runs after
// the last run: it verifies the state of the farm, and stops whatever the case has started.
type prepareFunc func(ctx context.Context, client *tasks.Client) (load asyncCall, check checkFunc, err error)

type checkFunc = func(context.Context) error

var cases = []benchCase{
	{"cell", prepareCell},
	{"handler", prepareHandler},
	{"count-1", prepareCounting(1)},
	{"count-10", prepareCounting(10)},
	{"count-1000", prepareCounting(1000)},
	{"transfer-2", prepareTransfers(2)},
	{"transfer-1000", prepareTransfers(1000)},
	{"set", prepareSet},
	{"get", prepareGet},
}

// Cases returns the names of the usual cases: a cell without effect in private namespaces; a
// handler in a worker in this process; n++ in 1, 10 and 1000 namespaces; transactions over
// two of 2 and 1000 namespaces; setting and reading one variable.
func Cases() []string {
	out := make([]string, len(cases))
	for i, c := range cases {
		out[i] = c.name
	}
	return out
}

// HasCase reports whether a case with this name exists: one of Cases, or "workers" (see
// WorkersResult).
func HasCase(name string) bool { return name == workersCase || slices.Contains(Cases(), name) }

func nothingToCheck(context.Context) error { return nil }

func prepareCell(_ context.Context, client *tasks.Client) (asyncCall, checkFunc, error) {
	load := func(ctx context.Context, done func(error)) error {
		return client.RunAsync(ctx, tasks.Task{Source: "1"}, func(_ *tasks.Info, err error) { done(err) })
	}
	return load, nothingToCheck, nil
}

// handlerSlots is the number of handlers that the worker runs at the same time.
const handlerSlots = 64

// prepareHandler starts a worker whose handler returns its input plus one. It checks each answer.
func prepareHandler(ctx context.Context, client *tasks.Client) (asyncCall, checkFunc, error) {
	mux := tasks.NewMux()
	tasks.Declare[int64, int64]("next", tasks.Task{}).Handle(mux, func(_ context.Context, n int64) (int64, error) { return n + 1, nil })
	serving, stop := context.WithCancel(ctx)
	served := make(chan error, 1)
	go func() { served <- client.Serve(serving, mux, tasks.WorkerOptions{Slots: handlerSlots}) }()
	if _, err := tasks.Declare[int, int64]("next", tasks.Task{}).Call(ctx, client, 1); err != nil { // waits for the worker
		stop()
		return nil, nil, errors.Join(err, <-served)
	}
	var next atomic.Int64
	load := func(ctx context.Context, done func(error)) error {
		n := next.Add(1)
		return client.RunAsync(ctx, tasks.Task{Handler: "next", Input: strconv.AppendInt(nil, n, 10)}, func(info *tasks.Info, err error) {
			var got int64
			if err == nil {
				err = info.Decode(&got)
			}
			if err == nil && got != n+1 {
				err = fmt.Errorf("%w: the handler returned %d for %d", ErrWrong, got, n)
			}
			done(err)
		})
	}
	stopWorker := func(context.Context) error {
		stop()
		return <-served
	}
	return load, stopWorker, nil
}

// prepareCounting runs n++ in several namespaces in turn. At the end it checks that each
// acknowledged task counted exactly once.
func prepareCounting(namespaces int) prepareFunc {
	return func(ctx context.Context, client *tasks.Client) (asyncCall, checkFunc, error) {
		names := make([]string, namespaces)
		for i := range names {
			names[i] = fmt.Sprintf("count-%d-%d", namespaces, i)
			if err := client.Namespace(names[i]).Set(ctx, "n", 0); err != nil {
				return nil, nil, err
			}
		}
		var turn, counted, failed atomic.Int64
		load := func(ctx context.Context, done func(error)) error {
			name := names[int(turn.Add(1))%namespaces]
			return client.RunAsync(ctx, tasks.Task{Namespace: name, Source: "n++"}, func(_ *tasks.Info, err error) {
				if err == nil {
					counted.Add(1)
				} else {
					failed.Add(1)
				}
				done(err)
			})
		}
		check := func(ctx context.Context) error {
			sum := int64(0)
			for _, name := range names {
				var n int64
				if err := client.Namespace(name).Get(ctx, "n", &n); err != nil {
					return err
				}
				sum += n
			}
			// A call that has failed may still have taken effect.
			if acknowledged := counted.Load(); sum < acknowledged || sum > acknowledged+failed.Load() {
				return fmt.Errorf("%w: %d tasks were acknowledged and %d failed, the counters add up to %d", ErrWrong, acknowledged, failed.Load(), sum)
			}
			return nil
		}
		return load, check, nil
	}
}

func prepareSet(ctx context.Context, client *tasks.Client) (asyncCall, checkFunc, error) {
	ns := client.Namespace("set")
	var next atomic.Int64
	load := func(ctx context.Context, done func(error)) error {
		return ns.SetJSONAsync(ctx, "k", strconv.AppendInt(nil, next.Add(1), 10), done)
	}
	return load, nothingToCheck, ns.Set(ctx, "k", 0)
}

func prepareGet(ctx context.Context, client *tasks.Client) (asyncCall, checkFunc, error) {
	const value = 42
	ns := client.Namespace("get")
	load := func(ctx context.Context, done func(error)) error {
		return ns.VariableAsync(ctx, "k", func(v *tasks.Variable, err error) {
			var n int
			if err == nil {
				err = json.Unmarshal(v.JSON, &n)
			}
			if err == nil && n != value {
				err = fmt.Errorf("%w: the variable is %d, not %d", ErrWrong, n, value)
			}
			done(err)
		})
	}
	return load, nothingToCheck, ns.Set(ctx, "k", value)
}
