package httpapi

import (
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"net/url"
	"path"
	"slices"
	"strings"
	"time"

	"farm/cmd/farm/internal/view"
	"farm/internal/base/memory"
	"farm/internal/work/names"
	"farm/internal/work/taskopts"
	"farm/tasks"
)

// Submission is a task to submit. Its fields have the names that they have in the answers.
type Submission struct {
	ID        string            `json:"id,omitempty" about:"ID of the task, instead of the header Idempotency-Key"`
	Source    string            `json:"source,omitempty" about:"Go source of a cell"`
	Namespace string            `json:"namespace,omitempty" about:"namespace of the cell or method; none for a private one"`
	Engine    string            `json:"engine,omitempty" about:"engine of the cell: vm or yaegi"`
	Call      string            `json:"call,omitempty" about:"function of the source or the namespace to call for each of inputs, or a deployed method such as Account.Deposit"`
	Inputs    jsonList          `json:"inputs,omitempty" about:"inputs of that function; a method has at most one, which is an array for several parameters"`
	Handler   string            `json:"handler,omitempty" about:"handler to call instead of a cell"`
	Input     json.RawMessage   `json:"input,omitempty" about:"input of the handler"`
	Command   []string          `json:"command,omitempty" about:"name and arguments of a command that the workers have, instead of a cell"`
	Env       map[string]string `json:"env,omitempty" about:"further environment variables of the command"`
	Args      map[string]string `json:"args,omitempty" about:"named texts that the code can read"`
	NotBefore time.Time         `json:"not_before,omitzero" about:"earliest start, instead of delay"`
	taskopts.JSON
}

// TaskPage is one page of a list of tasks.
type TaskPage struct {
	Tasks    []view.TaskJSON `json:"tasks" about:"tasks without their values and output"`
	Next     string          `json:"next,omitempty" about:"cursor of the next page; none at the end"`
	Indexing bool            `json:"indexing,omitempty" about:"whether older tasks are missing, because a node has just started and is still reading them"`
}

var optionsToTask = taskopts.NewCopier[tasks.Task, taskopts.Values]()

func submitTask(c *call) error {
	var request Submission
	if err := c.decode(&request); err != nil {
		return err
	}
	options, err := readOptions(&request.JSON)
	if err != nil {
		return err
	}
	options.At = request.NotBefore
	// IgnoreExported keeps the node's own environment out of the check of a command's variables.
	task := tasks.Task{ID: request.ID, Source: request.Source, Namespace: request.Namespace, Engine: request.Engine, Call: request.Call, Inputs: request.Inputs.slice(), Handler: request.Handler, Input: request.Input,
		Command: request.Command, Env: request.Env, IgnoreExported: true, Args: request.Args}
	optionsToTask.Copy(&task, options)
	return c.submit(task)
}

// checkTask returns an error if the fields of a task do not suit each other, or are too large.
func checkTask(task tasks.Task) error {
	switch {
	case task.Source == "" && task.Call == "" && task.Handler == "" && len(task.Command) == 0:
		return badRequest("the task has nothing to run: it needs source, call, handler or command")
	case len(task.Inputs) > 0 && task.Call == "":
		return badRequest("the field inputs needs call, the function to call for each of them; a handler has input instead")
	case task.Call != "" && task.Handler == "" && task.Input != nil:
		return badRequest("the field input is for a handler; a function or method has the list inputs instead")
	case len(task.Command) > 0 && task.Input != nil && string(task.Input) != "null":
		return badRequest("a command does not get the field input: write the value into command or env, or start a job with placeholders")
	case task.Inputs != nil && len(task.Inputs) == 0 && task.Call != "":
		return badRequest("the field inputs is empty; to call the function once without arguments, leave it out")
	case taskBytes(task) > MaxTaskBytes:
		return refuse(http.StatusRequestEntityTooLarge, "the code, inputs and arguments of the task have %d bytes, the limit is %d", taskBytes(task), MaxTaskBytes)
	case len(task.Input) > tasks.MaxInput:
		return refuse(http.StatusRequestEntityTooLarge, "the input has %d bytes, the limit is %d", len(task.Input), tasks.MaxInput)
	}
	// A command with a relative path would travel with the task, from the disk of this node.
	if len(task.Command) > 0 && strings.Contains(task.Command[0], "/") && !path.IsAbs(task.Command[0]) {
		return badRequest("the command %s has a relative path, but only a job can have files: start one, or name a program that the workers have", names.Quote(task.Command[0]))
	}
	return nil
}

// submit submits a task, and answers with it.
func (c *call) submit(task tasks.Task) error {
	id, err := c.chooseID(task.ID)
	if err != nil {
		return err
	}
	if err := checkTask(task); err != nil {
		return err
	}
	task.ID = id
	submitted, err := c.send(task)
	if err != nil {
		return err
	}
	if id != "" && submitted.Existing != "" { // a task with this ID existed already
		if err := c.compareWithTask(&task); err != nil {
			return err
		}
	}
	if submitted.Duplicate && c.wait > 0 { // another task holds the unique key, and submitted is that task
		if err := view.CheckKeyOwner(c.ctx, submitted, &task); err != nil {
			return err
		}
	}
	c.w.Header().Set("Location", Prefix+"tasks/"+url.PathEscape(submitted.ID)) // also after an error, because the task exists
	info, err := c.awaitTask(submitted.ID, task.Call, submitted.Wait)
	if err != nil {
		return err
	}
	info.Duplicate = submitted.Duplicate
	answer := view.Task(info)
	// Report an existing task only if the caller has chosen the ID. Otherwise the task comes from
	// this very request, which package tasks has repeated after an election.
	if id != "" {
		answer.Existing = string(submitted.Existing)
	}
	if submitted.Duplicate {
		return writeJSON(c.w, http.StatusOK, answer)
	}
	return writeJSON(c.w, http.StatusCreated, answer)
}

// maxLingeringBody is the largest body for which a submission lingers: the farm delays its answer
// briefly, so that the answer can include the result of a quick task. Such a body needs less memory
// than its connection, so it does not count in the token's budget meanwhile.
const maxLingeringBody = 1 << 10

// send passes a task to the farm. If the request waits, a quick task can end before send returns.
func (c *call) send(task tasks.Task) (*tasks.Submitted, error) {
	ctx := c.ctx
	if c.r.Header.Get("Idempotency-Key") != "" {
		ctx = taskopts.WithoutReceipt(ctx) // the namespace need not remember an idempotency key
	}
	if c.wait == 0 {
		return c.farm.Submit(ctx, task)
	}
	// Some submissions must not linger. After an election, the client repeats a submission that has
	// no answer yet. A task with a short Keep can have expired by then, and would run again. A task
	// with an ID would be found by its own repetition, so the first request would look like a
	// second one. A large body must keep its memory until the farm answers.
	if task.Keep != 0 || task.ID != "" || len(c.body) > maxLingeringBody {
		return c.farm.Submit(taskopts.Awaited(ctx), task)
	}
	c.dropBody()
	linger := min(c.wait/2, taskopts.MaxLinger)
	began := time.Now()
	submitted, err := c.farm.Submit(taskopts.Lingering(ctx, linger), task)
	c.wait -= min(time.Since(began), linger)
	return submitted, err
}

// MaxTaskBytes is the greatest size of the code, the inputs and the arguments of a task. The farm
// has the same limit.
const MaxTaskBytes = 1 << 20

func taskBytes(task tasks.Task) int {
	n := len(task.Source) + len(task.Input)
	for _, input := range task.Inputs {
		n += len(input)
	}
	for name, value := range task.Args {
		n += len(name) + len(value)
	}
	return n
}

// awaitTask waits for a task if the request asks for that, and returns the task even if it has not
// ended. submittedCall is Task.Call if this request has submitted the task. If that is a method and
// the wait ends first, the farm learns that its caller no longer waits.
func (c *call) awaitTask(id, submittedCall string, wait func(context.Context) (*tasks.Info, error)) (*tasks.Info, error) {
	var info *tasks.Info
	err := c.await(func(ctx context.Context) (err error) {
		info, err = wait(memory.ForResults(ctx, c.reserveResult))
		if info != nil {
			return nil // info has the error of the task
		}
		taskopts.LeaveTask(ctx, id, submittedCall, c.farm.Detach)
		return err
	})
	if err == nil && info == nil {
		return c.getTask(id)
	}
	return info, err
}

// getTask returns a task with its result, for which it reserves memory.
func (c *call) getTask(id string) (*tasks.Info, error) {
	return c.farm.Get(memory.ForResults(c.ctx, c.reserveResult), id)
}

func (c *call) answerAfterWait(id string) error {
	info, err := c.awaitTask(id, "", func(ctx context.Context) (*tasks.Info, error) { return c.farm.Wait(ctx, id) })
	if err != nil {
		return err
	}
	return writeJSON(c.w, http.StatusOK, view.Task(info))
}

// errMustWait means that a request must first wait for its task.
var errMustWait = errors.New("the request must wait for its task")

// showTask reads a finished task within a budget, because its result can be large. A request that
// waits holds no part of that budget.
func showTask(c *call) error {
	id := c.r.PathValue("id")
	err := c.answerLarge(c.budgets.lookups, func() (any, error) {
		info, err := c.getTask(id)
		if err != nil {
			return nil, err
		}
		isUnheard := info.State == tasks.Failed && !info.Heard // only a wait marks the failure as seen by its caller
		if c.wait > 0 && (isUnheard || !info.State.Final()) {
			return nil, errMustWait
		}
		return view.Task(info), nil
	})
	if errors.Is(err, errMustWait) {
		return c.answerAfterWait(id)
	}
	return err
}

func cancelTask(c *call) error {
	err := c.once(func() error {
		_, err := c.farm.Cancel(c.ctx, c.r.PathValue("id"))
		return err
	})
	if err != nil {
		return err
	}
	return showTask(c)
}

var states = []tasks.State{tasks.Queued, tasks.Running, tasks.Succeeded, tasks.Failed, tasks.Cancelled}

// taskStates are the states by which a list of tasks can select.
var taskStates = append(slices.Clip(states), tasks.Unheard, tasks.Unconfirmed)

func listTasks(c *call) error {
	query := c.query
	filter := tasks.Filter{State: tasks.State(query.Get("state")), Queue: query.Get("queue"), Key: query.Get("key"), Namespace: query.Get("namespace"), Job: query.Get("job"),
		Handler: query.Get("handler"), Method: query.Get("method"), Source: query.Get("source")}
	if filter.State != "" && !slices.Contains(taskStates, filter.State) {
		return badRequest("state is %s, but must be one of %v", names.Quote(string(filter.State)), taskStates)
	}
	var err error
	if filter.Limit, err = c.limit(); err != nil {
		return err
	}
	return c.answerLarge(c.budgets.lookups, func() (any, error) {
		found, err := c.farm.Search(c.ctx, filter, query.Get("cursor"))
		if err != nil {
			return nil, err
		}
		page := TaskPage{Tasks: []view.TaskJSON{}, Next: found.Next, Indexing: found.Indexing}
		for _, info := range found.Tasks {
			listed := view.Task(info)
			listed.Stdout, listed.Stderr = nil, nil // a list does not know the output
			page.Tasks = append(page.Tasks, listed)
		}
		return page, nil
	})
}
