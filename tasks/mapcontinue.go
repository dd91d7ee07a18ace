package tasks

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strconv"

	"farm/api"
	"farm/internal/taskopts/batches"
	"farm/internal/text"
)

// A map with the ID of an existing job continues that job. It walks through the job's tasks, whose IDs follow
// from their first inputs, and compares their inputs with its own. It fills the gaps that a client left when
// it died, and then goes on like a new map.

func (m *mapper) compareWithJob(ctx context.Context) error {
	if err := m.load(ctx); err != nil {
		return err
	}
	if err := m.openJob(ctx); err != nil {
		return err
	}
	if m.files != nil {
		return m.compareFiles(ctx)
	}
	inputs, stop := feed(ctx, m.inputs)
	defer stop()
	return m.continueJob(ctx, inputs, func(context.Context) error {
		m.nextBatch()
		return nil
	})
}

// checkReceived asks which inputs the job has received, if it knows them. It returns ErrConflict if farm no longer has
// the task of one: the map could neither compare that input nor yield its result.
func (m *mapper) checkReceived(ctx context.Context) error {
	for first, more := uint64(0), m.job.knowsInputs; more; {
		r, err := m.c.conn.Do(ctx, &api.Call{Op: &api.Call_ListMapTasks{ListMapTasks: &api.ListMapTasks{Job: m.ID, First: first, Check: true}}}, false)
		if err != nil {
			return err
		}
		m.received = r.GetTasks().GetReceived()
		first, err = strconv.ParseUint(r.GetTasks().GetNext(), 10, 64)
		more = err == nil
	}
	return nil
}

// continueJob takes the inputs of the tasks that the job already has, and calls submit for each of
// these batches as the current one. The inputs must be the same as before. Existing tasks keep their
// size, even if Chunk has changed.
func (m *mapper) continueJob(ctx context.Context, inputs *inputFeed, submit func(context.Context) error) error {
	if m.job.Total == 0 {
		return m.refuseExtraInputs(ctx, inputs)
	}
	for {
		t, err := m.findTask(ctx, m.first)
		if err != nil {
			return err
		}
		m.found = t != nil
		if !m.found { // all tasks were found, or the farm never received this one
			err = m.takeMissingInputs(ctx, inputs)
		} else {
			err = m.takeInputsOf(ctx, inputs, t)
		}
		if err != nil {
			return err
		}
		if len(m.batch) == 0 {
			return m.refuseExtraInputs(ctx, inputs)
		}
		if err := submit(ctx); err != nil {
			return err
		}
	}
}

// takeMissingInputs takes a batch of the inputs before the job's next task, if there is such a task.
func (m *mapper) takeMissingInputs(ctx context.Context, inputs *inputFeed) error {
	n, err := m.inputsToNextTask(ctx)
	if err != nil {
		return err
	}
	n = min(n, cmp.Or(m.chunk, MaxChunk))
	if err := m.takeInputs(ctx, inputs, n); err != nil || len(m.batch) == n {
		return err
	}
	return m.differentInputs("it has more than %d", m.first+uint64(len(m.batch)))
}

// refuseExtraInputs returns ErrConflict if inputs remain although the job accepts no more tasks.
func (m *mapper) refuseExtraInputs(ctx context.Context, inputs *inputFeed) error {
	if m.job.State != "running" && m.job.Finished.IsZero() {
		return nil
	}
	known := true
	if m.job.resumable() {
		var err error
		if known, err = m.c.conn.AtLevel(ctx, resumeLevel); err != nil || known && m.job.Incomplete != "" {
			return err // Check: the map will resume the job
		}
	}
	err := m.takeInputs(ctx, inputs, 1)
	switch {
	case err != nil || len(m.batch) == 0:
		return err
	case !known:
		return incompleteError(text.JobNeedsLevel(m.ID))
	case m.first < m.job.Inputs && !m.foundAll():
		return m.taskIsGone()
	}
	return m.differentInputs("it has only %d", m.first)
}

// taskIsGone returns the conflict with a job that has received the next input, but lacks its task.
func (m *mapper) taskIsGone() error {
	return fmt.Errorf("%w: job %s no longer has the task of input %d: use another ID", ErrConflict, m.ID, m.first)
}

// foundAll reports whether the map has found all tasks that the job had when it was opened.
func (m *mapper) foundAll() bool {
	if m.job.Inputs > 0 { // the number of tasks changes when farm divides or retries one
		return m.foundInputs >= m.job.Inputs
	}
	return m.foundTasks >= m.job.Total-m.job.Spawned
}

// differentInputs returns the conflict with the job's inputs. detail is a format for n.
func (m *mapper) differentInputs(detail string, n uint64) error {
	return fmt.Errorf("%w: the inputs differ from those of the existing job %s (%s): use another ID", ErrConflict, m.ID, fmt.Sprintf(detail, n))
}

// findTask returns the job's task that begins with input first, or nil.
func (m *mapper) findTask(ctx context.Context, first uint64) (*api.Task, error) {
	var t *api.Task
	var err error
	if m.pages != nil {
		t, err = m.pages.find(ctx, first)
	} else {
		t, err = m.c.taskWithInputs(ctx, mapTaskID(m.ID, first))
	}
	if errors.Is(err, ErrNotFound) {
		return nil, nil
	}
	return t, err
}

// inputsToNextTask returns the number of inputs before the job's next task, or 0 if there is none.
// If an earlier client died while it submitted tasks, the farm may have stored one of them without
// the one before it.
func (m *mapper) inputsToNextTask(ctx context.Context) (int, error) {
	for _, r := range m.received {
		switch {
		case m.first < r.First:
			return int(min(r.First-m.first, batches.Large)), nil
		case m.first < r.First+r.Count:
			return 0, m.taskIsGone()
		}
	}
	if m.foundAll() || m.received != nil {
		return 0, nil
	}
	for n := 1; n <= batches.Large; n++ {
		t, err := m.findTask(ctx, m.first+uint64(n))
		if err != nil {
			return 0, err
		}
		if t != nil {
			return n, nil
		}
	}
	return 0, nil
}

// takeInputs takes the next n inputs, or fewer if the inputs end.
func (m *mapper) takeInputs(ctx context.Context, inputs *inputFeed, n int) error {
	for len(m.batch) < n {
		input, err := inputs.next(ctx, nil)
		if input == nil || err != nil {
			return err
		}
		m.extendBatch(input)
	}
	return nil
}

// takeInputsOf takes the inputs of an existing task. It returns ErrConflict if they differ.
func (m *mapper) takeInputsOf(ctx context.Context, inputs *inputFeed, t *api.Task) error {
	if err := m.takeInputs(ctx, inputs, len(t.GetInputs())); err != nil {
		return err
	}
	m.foundTasks++
	m.foundInputs += uint64(len(t.GetInputs()))
	switch {
	case len(m.batch) < len(t.GetInputs()):
		return m.differentInputs("it has more than %d", m.first+uint64(len(m.batch)))
	case len(m.batch) == 0 || !slices.EqualFunc(m.batch, t.GetInputs(), sameInput):
		return m.differentInputs("from input %d on", m.first)
	}
	return nil
}

// sameInput reports whether two inputs are the same JSON value. Like the nodes, it ignores spaces
// and the order of an object's members.
func sameInput(a json.RawMessage, b []byte) bool {
	decode := func(j []byte, v *any) bool {
		d := json.NewDecoder(bytes.NewReader(j))
		d.UseNumber()
		return d.Decode(v) == nil
	}
	var x, y any
	return bytes.Equal(a, b) || decode(a, &x) && decode(b, &y) && reflect.DeepEqual(x, y)
}

// resubmitBatch submits the batch of an existing task again. The farm answers with that task.
func (m *mapper) resubmitBatch(ctx context.Context) error {
	if err := m.flow.wait(ctx); err != nil {
		return err
	}
	if m.chunk == 0 {
		m.batchSize.Store(max(m.batchSize.Load(), int64(min(len(m.batch), MaxChunk))))
	}
	return m.submitBatch(ctx)
}
