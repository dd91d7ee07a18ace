package chaos

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"time"

	"farm/internal/base/failpoint"
	"farm/tasks"
)

// uploadFailpoints are the failpoints between the upload of a large value's chunks and the commit
// of the manifest that refers to them, on the leader and on the worker.
var uploadFailpoints = []string{"upload.before-propose", "upload.kept", "report.carried", "patch.before-propose"}

const (
	largeWriters = 2
	largeRepeats = bigBytes / 12 // repeats of a 12-byte text
)

// largeValue is a large value that a client or task has set, or tried to set.
type largeValue struct {
	namespace, text string
	acked           bool
}

// crashUpload makes a node die at one of uploadFailpoints while clients and tasks set large values,
// each with different content. Afterwards, an acknowledged value must be complete. Any other
// value must be either complete or absent.
func crashUpload(ctx context.Context, x *run, r *rand.Rand) (string, error) {
	point := uploadFailpoints[r.IntN(len(uploadFailpoints))]
	all := x.cluster.members()
	n := all[r.IntN(len(all))]
	at := 1 + r.IntN(3) // the pass at which the node dies
	if point == "report.carried" {
		at = 1 // a second large report from this node could take long
	}
	if err := x.kill(n); err != nil {
		return "", err
	}
	if err := x.cluster.spawn(n, fmt.Sprintf("%s=%s:%d", failpoint.Variable, point, at)); err != nil {
		return "", err
	}
	stop := x.writeLarge(ctx)
	err := x.awaitCrash(ctx, n, point)
	values := stop()
	if err != nil {
		return "", err
	}
	if err := x.cluster.spawn(n); err != nil {
		return "", err
	}
	acked, err := x.checkLarge(ctx, values)
	return fmt.Sprintf("%s died at failpoint %s, pass %d; meanwhile %d large values were acknowledged, %d were not", n.id, point, at, acked, len(values)-acked), err
}

// writeLarge sets large values, each in a new namespace, until the caller calls stop. stop
// returns the values.
func (x *run) writeLarge(ctx context.Context) (stop func() []*largeValue) {
	ctx, cancel := context.WithCancel(ctx)
	var mu sync.Mutex
	var wg sync.WaitGroup
	var values []*largeValue
	for i := range largeWriters {
		cl := x.load.clients[i%len(x.load.clients)]
		wg.Go(func() {
			for ctx.Err() == nil {
				k := x.lastNumber.Add(1)
				v := &largeValue{namespace: fmt.Sprintf("large-%d", k), text: fmt.Sprintf("%012d", k)}
				mu.Lock()
				values = append(values, v)
				mu.Unlock()
				ns := cl.Namespace(v.namespace)
				var err error
				if i == 0 { // one writer sets the value as a client, the other one in a cell
					err = ns.Set(ctx, "s", strings.Repeat(v.text, largeRepeats))
				} else {
					cell := fmt.Sprintf("import \"strings\"\ns := strings.Repeat(%q, %d)", v.text, largeRepeats)
					_, err = cl.Run(ctx, x.load.withEngine(tasks.Task{Namespace: v.namespace, Source: cell}))
				}
				v.acked = err == nil
				_ = sleep(ctx, 100*time.Millisecond)
			}
		})
	}
	return func() []*largeValue {
		cancel()
		wg.Wait()
		return values
	}
}

// checkLarge checks large values and removes their namespaces. It returns the number of
// acknowledged values.
func (x *run) checkLarge(ctx context.Context, values []*largeValue) (acked int, err error) {
	ctx, cancel := context.WithTimeout(ctx, healthLimit)
	defer cancel()
	for _, v := range values {
		ns := x.load.clients[0].Namespace(v.namespace)
		if v.acked {
			acked++
		}
		i, err := ns.Exec(ctx, fmt.Sprintf("import \"strings\"\ns == strings.Repeat(%q, %d)", v.text, largeRepeats))
		var te *tasks.TaskError
		switch {
		case err == nil && string(i.Value) == "true": // the value is intact
		case err == nil:
			x.violate(promiseIntact, "the large value of %s has changed", v.namespace)
		case errors.As(err, &te) && te.Kind == "compile" && !v.acked: // the value was never set
		case errors.As(err, &te):
			x.violate(promiseDurable, "the large value of %s was acknowledged but cannot be read: %v", v.namespace, err)
		default:
			return acked, err
		}
		if err := ns.Drop(ctx); err != nil && !errors.Is(err, tasks.ErrNotFound) {
			return acked, err
		}
	}
	return acked, nil
}
