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

// This file has the fault that kills a node during the upload of a large variable.

// uploadFailpoints are the failpoints between the upload of a large value's chunks and the commit
// of the manifest that refers to them, on the leader and on the worker.
var uploadFailpoints = []string{"upload.before-propose", "upload.kept", "report.carried", "patch.before-propose"}

const (
	largeWriters = 2
	largeRepeats = bigBytes / 12 // repeats of a 12-byte text
)

// largeValue is a large value that a client or task has set, or tried to set.
type largeValue struct {
	namespace string
	text      string // the value repeats it largeRepeats times
	acked     bool
}

// crashUpload makes a node die at one of uploadFailpoints while clients and tasks set large values,
// each with different content. Afterwards, an acknowledged value must be complete. Any other
// value must be either complete or absent.
func crashUpload(ctx context.Context, h *harness, r *rand.Rand) (string, error) {
	point := uploadFailpoints[r.IntN(len(uploadFailpoints))]
	n := h.cluster.randomMember(r)
	pass := 1 + r.IntN(3) // the pass at which the node dies
	if point == "report.carried" {
		pass = 1 // a second large report from this node could take long
	}
	if err := h.kill(n); err != nil {
		return "", err
	}
	if err := h.cluster.spawn(n, fmt.Sprintf("%s=%s:%d", failpoint.Variable, point, pass)); err != nil {
		return "", err
	}
	stop := h.writeLarge(ctx)
	err := h.awaitCrash(ctx, n, point)
	values := stop()
	if err != nil {
		return "", err
	}
	if err := h.cluster.spawn(n); err != nil {
		return "", err
	}
	acked, err := h.checkLarge(ctx, values)
	return fmt.Sprintf("%s died at failpoint %s, pass %d; meanwhile %d large values were acknowledged, %d were not", n.id, point, pass, acked, len(values)-acked), err
}

// writeLarge sets large values, each in a new namespace, until the caller calls stop. stop
// returns the values.
func (h *harness) writeLarge(ctx context.Context) (stop func() []*largeValue) {
	ctx, cancel := context.WithCancel(ctx)
	var mu sync.Mutex
	var wg sync.WaitGroup
	var values []*largeValue
	for i := range largeWriters {
		client := h.load.clients[i%len(h.load.clients)]
		wg.Go(func() {
			for ctx.Err() == nil {
				k := h.lastNumber.Add(1)
				v := &largeValue{namespace: fmt.Sprintf("large-%d", k), text: fmt.Sprintf("%012d", k)}
				mu.Lock()
				values = append(values, v)
				mu.Unlock()
				ns := client.Namespace(v.namespace)
				var err error
				if i == 0 { // one writer sets the value as a client, the other one in a cell
					err = ns.Set(ctx, "s", strings.Repeat(v.text, largeRepeats))
				} else {
					cell := fmt.Sprintf("import \"strings\"\ns := strings.Repeat(%q, %d)", v.text, largeRepeats)
					_, err = client.Run(ctx, h.load.withEngine(tasks.Task{Namespace: v.namespace, Source: cell}))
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
func (h *harness) checkLarge(ctx context.Context, values []*largeValue) (acked int, err error) {
	ctx, cancel := context.WithTimeout(ctx, healthTimeout)
	defer cancel()
	for _, v := range values {
		ns := h.client().Namespace(v.namespace)
		if v.acked {
			acked++
		}
		info, err := ns.Exec(ctx, fmt.Sprintf("import \"strings\"\ns == strings.Repeat(%q, %d)", v.text, largeRepeats))
		var taskErr *tasks.TaskError
		switch {
		case err == nil:
			if string(info.Value) != "true" {
				h.violate(promiseIntact, "the large value of %s has changed", v.namespace)
			}
		case errors.As(err, &taskErr):
			isAbsent := taskErr.Kind == "compile" // the cell names a variable that does not exist
			if v.acked || !isAbsent {
				h.violate(promiseDurable, "the large value of %s was acknowledged but cannot be read: %v", v.namespace, err)
			}
		default:
			return acked, err
		}
		if err := ns.Drop(ctx); err != nil && !errors.Is(err, tasks.ErrNotFound) {
			return acked, err
		}
	}
	return acked, nil
}
