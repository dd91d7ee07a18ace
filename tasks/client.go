package tasks

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"net"
	"strings"
	"time"

	"golang.org/x/sync/semaphore"

	"farm/internal/api"
	"farm/internal/credential"
	"farm/internal/work/taskopts"
	"farm/tasks/internal/conn"
	"farm/tasks/internal/job/record"
	"farm/tasks/internal/payload"
)

// Limits of a client.
const (
	// DefaultTimeout is how long a call keeps trying while no node answers.
	DefaultTimeout = 30 * time.Second
	// MaxCall is the size of the largest request, in bytes: 64 KiB less than 8 MiB.
	MaxCall = conn.MaxCall
)

// Options configure a client. The zero value has the defaults.
type Options struct {
	// Timeout is how long a call keeps trying while no node answers. 0 means DefaultTimeout.
	// Waiting for a task can take longer, as long as a node answers.
	Timeout time.Duration
	// Token is the token for a secured farm. TokenFile is a file that contains it, which the client
	// reads for each new connection. Without them, the client looks in the environment variables
	// FARM_TOKEN and FARM_TOKEN_FILE, at this user's running local farms, and at the tokens of
	// "farm login". A client with a token never connects to an open farm.
	Token, TokenFile string
	// NoToken keeps the client from looking for a token. Use it for an open farm if the environment
	// may have the token of another one.
	NoToken bool
}

// Client makes calls to a farm. It is safe for concurrent use. Close it after use.
type Client struct {
	conn *conn.Conn
	farm record.Farm // reads tasks and jobs, and uploads attachments, over the same connection

	stepCredit *semaphore.Weighted // limits the bytes that steps keep waiting, to maxWaitingBytes
}

// Dial connects to a farm with the default options. Each address is the host:port of a node; one
// node is enough, because the client learns the addresses of the others. Dial returns when a node
// has accepted the connection. [Connect] finds the addresses by itself.
//
// Errors: ErrInvalid if no address is a valid host:port, ErrUnavailable if no node answered,
// ErrTimeout if the deadline of ctx passed, ErrDenied if the token is missing or wrong.
//
// A client works with the nodes of its own release and of the one before. In an older farm, its
// calls change nothing and return errors.ErrUnsupported. Only those that an upgrade needs still
// work: [Client.Status] and [Client.RemoveNode].
func Dial(ctx context.Context, addrs ...string) (*Client, error) {
	return Options{}.Dial(ctx, addrs...)
}

// Dial is like the function Dial, with these options.
func (o Options) Dial(ctx context.Context, addrs ...string) (*Client, error) {
	if len(addrs) == 0 || len(addrs) > conn.MaxNodes {
		return nil, fmt.Errorf("%w: %d addresses; give 1 to %d", ErrInvalid, len(addrs), conn.MaxNodes)
	}
	addrs, err := validAddresses(addrs)
	if err != nil {
		return nil, err
	}
	if o.Timeout < 0 {
		return nil, fmt.Errorf("%w: the timeout is negative", ErrInvalid)
	}
	if o.Timeout == 0 {
		o.Timeout = DefaultTimeout
	}
	engine, err := taskopts.EngineOfClient(ctx)
	if err != nil {
		return nil, conn.Invalid(err)
	}
	dialer, err := o.newDialer(addrs)
	if err != nil {
		return nil, err
	}
	opened, err := conn.Open(ctx, addrs, o.Timeout, dialer)
	if err != nil {
		return nil, err
	}
	opened.DefaultEngine = engine
	farm := record.Farm{Conn: opened, Payload: payload.NewCarrier(opened, NewID())}
	return &Client{conn: opened, farm: farm, stepCredit: semaphore.NewWeighted(maxWaitingBytes)}, nil
}

// newDialer returns a dialer with the token of the options.
func (o Options) newDialer(addrs []string) (*conn.Dialer, error) {
	return conn.NewDialer(func() (*credential.Token, error) {
		var t credential.Token
		var err error
		switch {
		case o.Token != "" && o.TokenFile != "":
			err = errors.New("set either Token or TokenFile")
		case o.Token != "":
			t, err = credential.Parse(o.Token)
		case o.TokenFile != "":
			t, err = credential.ReadFile(o.TokenFile)
		case o.NoToken:
			return nil, nil
		default:
			return credential.Find(addrs)
		}
		return &t, err
	})
}

// validAddresses returns the addresses that are a valid host:port. If there are none, it returns
// the error of the first address.
func validAddresses(addrs []string) (valid []string, err error) {
	for _, addr := range addrs {
		addr = strings.TrimSpace(addr)
		if addrErr := checkAddress(addr); addrErr == nil {
			valid = append(valid, addr)
		} else if err == nil {
			err = addrErr
		}
	}
	if len(valid) > 0 {
		return valid, nil
	}
	return nil, err
}

func checkAddress(addr string) error {
	if addr == "" {
		return fmt.Errorf("%w: the address of a node is empty; it is host:port, such as 127.0.0.1:7401", ErrInvalid)
	}
	host, port, err := net.SplitHostPort(addr)
	if err == nil && !strings.ContainsAny(host, "/ \t") {
		_, err = net.LookupPort("tcp", port)
	}
	if err != nil || port == "" || port == "0" || strings.ContainsAny(host, "/ \t") {
		return fmt.Errorf("%w: %.100q is not the address of a node; it is host:port, such as 127.0.0.1:7401", ErrInvalid, addr)
	}
	return nil
}

// Close ends all calls with ErrClosed. Submitted tasks continue. Further calls of Close do nothing.
func (c *Client) Close() error {
	c.conn.Close()
	return nil
}

// do makes a call that a node can answer at once, and returns the reply.
func (c *Client) do(ctx context.Context, call *api.Call) (*api.Reply, error) {
	return c.conn.Do(ctx, call, false /* long */)
}

// doLong is like do for a call whose answer can take as long as a task runs. Only the time without
// a usable node counts towards Options.Timeout.
func (c *Client) doLong(ctx context.Context, call *api.Call) (*api.Reply, error) {
	return c.conn.Do(ctx, call, true /* long */)
}

// Submitted is the handle of a submitted task.
type Submitted struct {
	ID string
	// Duplicate reports that another task already held the unique key. Then nothing was submitted,
	// and ID names that other task.
	Duplicate bool
	// Existing is the state of the task that already had the ID, or empty if there was none. That
	// task keeps its options, and does not run again if it has ended. If the client had to repeat
	// its request, the existing task can be the one from the first request.
	Existing State `json:",omitempty"`
	c        *Client
	ended    *api.Task // nil unless the answer to the submission had the outcome
}

// Wait waits until the task has ended. See Client.Wait.
func (h *Submitted) Wait(ctx context.Context) (*Info, error) {
	if h.ended != nil {
		return h.c.finalResult(ctx, h.ended)
	}
	return h.c.Wait(ctx, h.ID)
}

// Get returns the current description of the task. See Client.Get.
func (h *Submitted) Get(ctx context.Context) (*Info, error) { return h.c.Get(ctx, h.ID) }

// Cancel cancels the task. See Client.Cancel.
func (h *Submitted) Cancel(ctx context.Context) (*Info, error) { return h.c.Cancel(ctx, h.ID) }

// Watch yields the events of the task. See Client.Watch.
func (h *Submitted) Watch(ctx context.Context) iter.Seq2[Event, error] { return h.c.Watch(ctx, h.ID) }

// Submit submits a task and returns its handle. After a nil error the task is durable: farm
// executes it even if this program ends. Submit sends the task's program and files, unless the farm
// has them.
//
//	h, err := c.Submit(ctx, tasks.Task{ID: "report-7", Source: "6 * 7", Retries: 3})
func (c *Client) Submit(ctx context.Context, t Task) (*Submitted, error) {
	msg, answer, err := c.submit(ctx, &t)
	if err != nil {
		return nil, err
	}
	return newSubmitted(c, msg, answer), nil
}

// submit submits a task. The answer describes that task, or the one that already holds its unique
// key.
func (c *Client) submit(ctx context.Context, t *Task) (msg *api.Submit, answer *api.Task, err error) {
	msg, err = t.request(false /* wait */)
	if err != nil {
		return nil, nil, err
	}
	markDetached(ctx, msg)
	// A submission can linger: the farm then delays its answer for a limited time, so that the
	// answer can have the outcome of a short task.
	msg.Linger = int64(taskopts.Linger(ctx))
	r, err := c.sendSubmission(ctx, t, msg, conn.SubmitCall(ctx, msg))
	if err != nil {
		// The submission was waiting for the task's end, so the task may exist.
		if msg.Linger > 0 && ctx.Err() != nil {
			taskopts.LeaveTask(ctx, msg.Id, t.Call, c.Detach)
		}
		return nil, nil, fmt.Errorf("submit %s: %w", t.ID, err)
	}
	return msg, r.GetTask(), nil
}

// newSubmitted returns the handle for the answer to a submission.
func newSubmitted(c *Client, msg *api.Submit, answer *api.Task) *Submitted {
	// The task has ended while the submission waited, so the answer has its outcome.
	if answer.GetLingered() {
		return &Submitted{ID: msg.Id, c: c, ended: answer}
	}
	if isDuplicate(msg, answer.GetId()) || ownerIsGone(msg, answer) {
		return &Submitted{ID: answer.GetId(), Duplicate: true, c: c}
	}
	if answer.GetSubmitted() != 0 { // the answer for a new task has no times
		return &Submitted{ID: msg.Id, Existing: State(answer.GetState()), c: c}
	}
	return &Submitted{ID: msg.Id, c: c}
}

// SubmitMany submits many tasks, in few messages, and returns when the farm has answered for each
// of them. It stores an ID in each task of list that has none. So after an error, call it again
// with the same slice: tasks that the farm has already accepted are not created twice. If there is
// an error, the handles of tasks that were not accepted are nil.
//
// Tasks with the same Namespace get their turn there in the order of list, also if the leader
// changes meanwhile. So if the farm has no room for one of them, it does not get the later ones.
// Other tasks can arrive in any order. A task that repeats a unique key of the list can be a
// duplicate even if the first task ends during the call.
func (c *Client) SubmitMany(ctx context.Context, list []Task) ([]*Submitted, error) {
	calls := make([]*api.Call, len(list))
	for i := range list {
		msg, err := list[i].request(false /* wait */)
		if err != nil {
			return nil, fmt.Errorf("task %d: %w", i, err)
		}
		markDetached(ctx, msg)
		calls[i] = conn.SubmitCall(ctx, msg)
	}
	out := make([]*Submitted, len(list))
	err := c.sendSubmissions(ctx, list, calls, func(i int, r *api.Reply) { out[i] = newSubmitted(c, calls[i].GetSubmit(), r.GetTask()) })
	if err != nil {
		return out, fmt.Errorf("submit: %w", err)
	}
	return out, nil
}

// Run submits a task and waits until it has ended. If the task failed or was cancelled, the error
// is a *TaskError, and Run returns the Info as well.
//
// If another task holds the unique key, Run waits for that task and sets Info.Duplicate. But if the
// two tasks differ in their Handler, the error is ErrConflict.
func (c *Client) Run(ctx context.Context, t Task) (*Info, error) {
	msg, err := t.request(true /* wait */)
	if err != nil {
		return nil, err
	}
	// A handler must not wait for a namespace that it holds itself.
	if err := c.refuseIfHeld(ctx, t.Namespace); err != nil {
		return nil, fmt.Errorf("run %s: %w", t.ID, err)
	}
	r, err := c.sendSubmission(ctx, &t, msg, conn.SubmitCall(ctx, msg))
	if err != nil && ctx.Err() != nil { // the task may exist, and nobody waits for it any more
		go taskopts.LeaveTask(ctx, msg.Id, t.Call, c.Detach)
	}
	if err == nil {
		err = checkKeyOwner(msg, r.GetTask())
	}
	if err != nil {
		return nil, fmt.Errorf("run %s: %w", t.ID, err)
	}
	info, err := c.awaitFinal(ctx, r.GetTask())
	return markDuplicate(msg, info), err
}

// RunAsync is like Run, but does not wait. It is for programs with thousands of tasks in flight. It
// calls done once with the result, unless RunAsync itself returns an error. done must not block,
// because the goroutine that receives all replies calls it.
//
// Tasks that are in flight together can reach the farm in any order, as if goroutines had called
// Run. If their order matters, use [Client.SubmitMany].
func (c *Client) RunAsync(ctx context.Context, t Task, done func(*Info, error)) error {
	msg, err := t.request(true /* wait */)
	if err != nil {
		return err
	}
	if msg.Kind != "" { // a program or command, which can have attachments
		return c.runAttachedAsync(ctx, &t, msg, done)
	}
	_, err = c.conn.Start(ctx, conn.SubmitCall(ctx, msg), true /* long */, func(r *api.Reply, err error) {
		if err == nil {
			err = checkKeyOwner(msg, r.GetTask())
		}
		if err != nil {
			done(nil, fmt.Errorf("run %s: %w", msg.Id, err))
			return
		}
		finish := func() {
			info, err := c.finalResult(ctx, r.GetTask())
			done(markDuplicate(msg, info), err)
		}
		// With Whole or LargeResult, the answer lacks a part that the client must download.
		isLarge := r.GetTask().GetWhole() != nil || r.GetTask().GetLargeResult() != nil
		if isLarge || mustReportHeard(r.GetTask()) {
			go finish() // it makes further calls, whose replies this goroutine must receive
			return
		}
		finish()
	})
	return err
}

// awaitFinal returns the final Info of a task. It waits if the task has not ended.
func (c *Client) awaitFinal(ctx context.Context, t *api.Task) (*Info, error) {
	if State(t.GetState()).Final() {
		return c.finalResult(ctx, t)
	}
	return c.Wait(ctx, t.GetId())
}

// finalResult returns the description of a finished task with its whole result and output, and the
// error of a task that failed or was cancelled.
func (c *Client) finalResult(ctx context.Context, t *api.Task) (*Info, error) {
	if err := c.farm.Complete(ctx, t); err != nil {
		return nil, err
	}
	// An earlier submission can have created the task, so the farm may not know that a client
	// waits.
	c.reportHeard(ctx, t)
	warnIfSlow(t)
	i := newInfo(t)
	return i, i.Err()
}

// Wait waits until a task has ended. If the task failed or was cancelled, the error is a
// *TaskError, and Wait returns the Info as well. The failure of a client's task is then no longer
// Unheard.
func (c *Client) Wait(ctx context.Context, id string) (*Info, error) {
	t, err := c.farm.WaitTask(ctx, id)
	if err != nil {
		return nil, err
	}
	c.reportHeard(ctx, t)
	warnIfSlow(t)
	i := newInfo(t)
	return i, i.Err()
}

// Get returns the current description of a task. If the task failed, the reason is in Info.Error;
// the returned error is about the call only.
func (c *Client) Get(ctx context.Context, id string) (*Info, error) {
	t, err := c.farm.Task(ctx, id)
	if err != nil {
		return nil, err
	}
	i := newInfo(t)
	i.Options = optionsOf(i, t.GetOptions())
	return i, nil
}

// Cancel cancels a task. A queued task is cancelled at once. A worker stops a running task, which
// can still succeed before that; use Wait for its end. A finished task does not change. Cancel
// returns the task's description after the request.
func (c *Client) Cancel(ctx context.Context, id string) (*Info, error) {
	r, err := c.do(ctx, &api.Call{Op: &api.Call_Cancel{Cancel: &api.Cancel{Id: id}}})
	if err != nil {
		return nil, fmt.Errorf("cancel %s: %w", id, err)
	}
	warnAboutLoss(ctx, r.GetTask(), " unless you retry it")
	return newInfo(r.GetTask()), nil
}

// List returns the tasks that match the filter: first the unfinished ones in the order of their
// submission, then the finished ones, the newest first. It omits large results; Get returns them.
// Without a positive Filter.Limit, it returns at most 100 tasks.
func (c *Client) List(ctx context.Context, f Filter) ([]*Info, error) {
	if f.Limit <= 0 {
		f.Limit = 100
	}
	var out []*Info
	err := c.list(ctx, f, false /* brief */, func(t *api.Task) bool {
		out = append(out, newInfo(t))
		return len(out) < f.Limit
	})
	if err != nil {
		return nil, err
	}
	return out, nil
}

// Status returns a description of the cluster.
func (c *Client) Status(ctx context.Context) (*Status, error) {
	r, err := c.do(ctx, &api.Call{Op: &api.Call_Status{Status: &api.GetStatus{}}})
	if err != nil {
		return nil, fmt.Errorf("status: %w", err)
	}
	return newStatus(r.GetStatus()), nil
}
