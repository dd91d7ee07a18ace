package chaos

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"farm/tasks"
)

// The kinds of calls. Most are tasks in a namespace; the comment shows their effect.
const (
	opAdd     = "add"     // n++
	opLong    = "long"    // n++, slowly
	opDelayed = "delayed" // n++, after a delay
	opTwice   = "twice"   // n++, submitted three times with the same task ID
	opRead    = "read"    // read n
	opMove    = "move"    // move an amount from a to b and return their sum
	opPay     = "pay"     // take an amount from m and submit a task that adds it to m of another namespace
	opBounce  = "bounce"  // the same, but panic at the end
	opSet     = "set"     // write r without a task
	opGet     = "get"     // read r
	opSwap    = "swap"    // set r to Op.Arg if it equals Op.Expected
	opAppend  = "append"  // append a number to a list, as one of many waiting tasks
	opFail    = "fail"    // n++, then panic
	opTimeout = "timeout" // n++, then loop forever
	opKill    = "kill"    // n++, then kill the process that runs the task
	opBig     = "big"     // set s to a string of bigBytes equal letters, and count that in n
	opBigGet  = "big-get" // read s
	opAgain   = "again"   // ask again for the result of a finished task
	opText    = "text"    // n++, and print text in several encodings
)

const (
	countNamespaces   = 6
	bankNamespaces    = 3
	wordNamespaces    = 3
	badNamespaces     = 2
	callsPerNamespace = 1500 // calls in one namespace before a new one replaces it
	queueDepth        = 60   // tasks that wait in one namespace
	bankTotal         = 1000
	bigBytes          = 600_000
	patience          = time.Minute            // timeout of most calls
	impatience        = 700 * time.Millisecond // timeout of some calls
	longTask          = 250 * time.Millisecond
)

// Traffic describes the calls of the clients during a run.
type Traffic struct {
	Clients int
	// Mix contains the relative frequency of each kind of call.
	Mix map[string]int
	// Pause is the average time between two calls of a client.
	Pause time.Duration
}

// everyday is a mix of nearly all kinds of calls that need no queues.
var everyday = map[string]int{opAdd: 30, opLong: 3, opDelayed: 2, opTwice: 6, opRead: 30, opMove: 10, opPay: 8, opBounce: 1, opSet: 6, opGet: 10, opSwap: 8, opAppend: 1, opFail: 2, opTimeout: 1, opKill: 1, opAgain: 10, opText: 3}

func mixWith(mix map[string]int, more map[string]int) map[string]int {
	out := map[string]int{}
	for k, v := range mix {
		out[k] = v
	}
	for k, v := range more {
		out[k] = v
	}
	return out
}

// load runs the traffic.
type load struct {
	Traffic
	history *history
	clients []*tasks.Client
	caller  *tasks.Client // its token has the role "call"; nil unless the scenario deploys
	violate func(promise, format string, args ...any)
	seed    uint64

	mu          sync.Mutex
	namespaces  map[string]*generation // by series
	ended       []*Op                  // calls whose tasks have ended, for opAgain
	stop        chan struct{}
	done        sync.WaitGroup
	queueNumber atomic.Int64
	engine      string // engine of all cells; empty means the farm's default
	requests    requests
}

// generation is the present namespace of a series. The series "count-0" has the namespaces
// count-0.1, count-0.2 and so on. After callsPerNamespace calls, the next generation replaces the
// present one.
type generation struct {
	name  string
	used  int
	ready sync.Once
	err   error
}

func (l *load) start(ctx context.Context) {
	l.namespaces, l.stop = map[string]*generation{}, make(chan struct{})
	if l.wantsQueues() {
		l.done.Go(func() { l.pauseRepeatedly(ctx, rand.New(rand.NewPCG(l.seed, 0))) })
	}
	var kinds []string
	for _, k := range []string{opAdd, opLong, opDelayed, opTwice, opRead, opMove, opPay, opBounce, opSet, opGet, opSwap, opAppend, opFail, opTimeout, opKill, opBig, opBigGet, opAgain, opText,
		opHandler, opQueued, opUnique, opAfter, opTransfer, opAbort, opUpdate, opHandlerTx, opSend, opAudit, opPull,
		opArm, opDisarm, opSleep, opDecline, opAsk, opClose, opCount, opPeek} {
		for range l.Mix[k] { // each kind as often as its frequency, for a weighted choice
			kinds = append(kinds, k)
		}
	}
	for i := range l.Clients {
		r := rand.New(rand.NewPCG(l.seed, uint64(i)+1))
		l.done.Go(func() {
			for !l.stopped(ctx) {
				l.makeCall(ctx, i, r, kinds[r.IntN(len(kinds))])
				if l.Pause > 0 {
					_ = sleep(ctx, time.Duration(r.Int64N(int64(2*l.Pause))))
				}
			}
		})
	}
}

func (l *load) stopped(ctx context.Context) bool {
	select {
	case <-l.stop:
		return true
	case <-ctx.Done():
		return true
	default:
		return false
	}
}

// finish stops the traffic and waits for the answers to all calls.
func (l *load) finish() {
	close(l.stop)
	l.done.Wait()
}

// namespace returns the present namespace of a series. It creates the namespace if necessary.
func (l *load) namespace(ctx context.Context, c *tasks.Client, series string, values map[string]any) (string, error) {
	return l.present(series, func(name string) error { return l.createNamespace(ctx, c, name, values) })
}

// present returns the name of the present generation of a series. It calls create for a new one.
func (l *load) present(series string, create func(name string) error) (string, error) {
	l.mu.Lock()
	g := l.namespaces[series]
	if g == nil || g.used >= callsPerNamespace {
		number := 1
		if g != nil {
			_, _ = fmt.Sscanf(g.name[strings.LastIndexByte(g.name, '.')+1:], "%d", &number)
			number++
		}
		g = &generation{name: fmt.Sprintf("%s.%d", series, number)}
		l.namespaces[series] = g
	}
	g.used++
	l.mu.Unlock()
	g.ready.Do(func() { g.err = create(g.name) })
	return g.name, g.err
}

// createNamespace creates a namespace with the given variables. If the traffic has an engine,
// a cell creates them, because a namespace keeps the engine of its first cell.
func (l *load) createNamespace(ctx context.Context, c *tasks.Client, name string, values map[string]any) error {
	if l.engine != "" {
		source := ""
		for _, k := range slices.Sorted(maps.Keys(values)) {
			source += fmt.Sprintf("%s := %#v\n", k, values[k])
		}
		_, err := c.Run(ctx, l.withEngine(tasks.Task{Namespace: name, Source: source}))
		return err
	}
	for k, v := range values {
		if err := c.Namespace(name).Set(ctx, k, v); err != nil {
			return err
		}
	}
	return nil
}

// withEngine sets the engine of a task with a cell.
func (l *load) withEngine(t tasks.Task) tasks.Task {
	t.Engine = l.engine
	return t
}

// makeCall makes one call.
func (l *load) makeCall(ctx context.Context, id int, r *rand.Rand, kind string) {
	limit := patience
	if r.IntN(20) == 0 {
		limit = impatience
	}
	c := l.clients[id%len(l.clients)]
	// The preparation of a call always has the long timeout.
	prepare, cancelPrepare := context.WithTimeout(ctx, patience)
	defer cancelPrepare()
	series, values := seriesOf(kind, r)
	name := ""
	if series != "" {
		var err error
		if name, err = l.namespace(prepare, c, series, values); err != nil {
			if ctx.Err() == nil {
				l.violate(promiseLive, "cannot create a namespace: %v", err)
			}
			return
		}
	}
	call, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	o := &Op{Client: id, Kind: kind, Namespace: name, Arg: 1 + r.IntN(9), Expected: 1 + r.IntN(9)}
	switch kind {
	case opRead, opGet, opBigGet:
		l.read(call, c, o)
	case opSet:
		l.history.call(o)
		l.answer(o, c.Namespace(name).Set(call, "r", o.Arg), nil)
	case opAppend:
		l.deepQueue(call, id, c)
	case opAgain:
		l.askAgain(call, r)
	case opPay, opBounce:
		l.pay(prepare, call, c, o, r)
	case opHandler, opQueued, opUnique, opAfter:
		l.queueCall(call, c, o, r)
	case opTransfer, opAbort, opUpdate, opHandlerTx, opSend, opAudit, opPull:
		l.ledgerCall(prepare, call, c, o, r)
	case opArm, opDisarm, opSleep, opDecline, opAsk, opClose:
		l.objectCall(call, o, r)
	case opCount:
		o.Namespace = counterObjects[r.IntN(len(counterObjects))]
		l.count(call, l.caller, o)
	case opPeek:
		o.Namespace = counterObjects[r.IntN(len(counterObjects))]
		l.peek(call, o)
	default:
		l.runTask(call, c, o)
	}
}

// seriesOf returns the series of namespaces in which a kind of call runs, and their initial
// variables.
func seriesOf(kind string, r *rand.Rand) (string, map[string]any) {
	switch kind {
	case opMove:
		return fmt.Sprintf("bank-%d", r.IntN(bankNamespaces)), map[string]any{"a": bankTotal, "b": 0}
	case opPay, opBounce:
		return purseOf(r.IntN(purses))
	case opSet, opGet, opSwap:
		return fmt.Sprintf("word-%d", r.IntN(wordNamespaces)), map[string]any{"r": 0}
	case opBig, opBigGet:
		return "big-0", map[string]any{"s": "", "n": 0}
	case opAppend, opAgain, opHandler, opQueued, opUnique, opTransfer, opAbort, opUpdate, opHandlerTx, opSend, opAudit, opPull,
		opArm, opDisarm, opSleep, opDecline, opAsk, opClose:
		return "", nil
	case opAfter:
		return fmt.Sprintf("after-%d", r.IntN(afterNamespaces)), map[string]any{"n": 0}
	case opTimeout, opKill:
		return fmt.Sprintf("bad-%d", r.IntN(badNamespaces)), map[string]any{"n": 0}
	}
	return fmt.Sprintf("count-%d", r.IntN(countNamespaces)), map[string]any{"n": 0}
}

// cellSource returns the source of the cell for a call.
func cellSource(o *Op) string {
	switch o.Kind {
	case opLong:
		return fmt.Sprintf("import \"time\"\ntime.Sleep(%d)\nn++\nn", longTask)
	case opMove:
		return fmt.Sprintf("a -= %d\nb += %d\na + b", o.Arg, o.Arg)
	case opPay, opBounce:
		return paymentSource(o)
	case opSwap:
		return fmt.Sprintf("if r == %d {\n\tr = %d\n}\nr", o.Expected, o.Arg)
	case opFail:
		return fmt.Sprintf("n++\npanic(%q)", texts)
	case opText:
		return fmt.Sprintf("import \"fmt\"\nfmt.Print(%q)\nn++\nn", texts)
	case opTimeout:
		return "n++\nfor {\n}"
	case opKill:
		// A panic in a goroutine ends the process.
		return "import \"time\"\nn++\ngo func() { panic(\"boom\") }()\ntime.Sleep(5 * time.Second)"
	case opBig:
		return fmt.Sprintf("import \"strings\"\nif s != \"\" && strings.Count(s, s[:1]) != %d {\n\tpanic(\"torn\")\n}\ns = strings.Repeat(%q, %d)\nn++\nn", bigBytes, letter(o.Arg), bigBytes)
	}
	return "n++\nn"
}

func letter(n int) string { return string(rune('a' + n)) }

// expectedFailure contains the cause with which the tasks of a kind must fail.
var expectedFailure = map[string]string{opFail: "panic", opTimeout: "timeout", opKill: "panic", opBounce: "panic", opAbort: "panic", opRefuse: "error", opDecline: "error"}

func (l *load) runTask(ctx context.Context, c *tasks.Client, o *Op) {
	o.Task = tasks.NewID()
	t := l.withEngine(tasks.Task{ID: o.Task, Namespace: o.Namespace, Source: cellSource(o)})
	switch o.Kind {
	case opTimeout:
		t.Timeout = 300 * time.Millisecond
	case opKill:
		t.Retries = 1
	case opDelayed:
		t.Delay = 200 * time.Millisecond
	}
	l.history.call(o)
	if o.Kind == opTwice { // another client submits the same task at the same time
		other := l.clients[(o.Client+1)%len(l.clients)]
		l.done.Go(func() { _, _ = other.Submit(ctx, t) })
	}
	i, err := c.Run(ctx, t)
	l.answer(o, err, i)
	if o.Kind == opText && o.acked() {
		l.checkText(ctx, c, i)
	}
	if o.Kind == opTwice && o.acked() { // a third client submits the same task after its end
		if i, err := l.clients[(o.Client+2)%len(l.clients)].Run(ctx, t); err == nil {
			l.checkSame(o, i)
		}
	}
	if o.acked() {
		l.mu.Lock()
		l.ended = append(l.ended, o)
		l.mu.Unlock()
	}
}

// texts contains UTF-8, Latin-1, UTF-16, half a character and control characters.
const texts = "h\u00e9llo \u4e16\u754c caf\xe9 \xff\xfeh\x00i\x00 \xe4\xb8 \x1b[31m\x00\x7f"

// checkText checks the output of a task that printed texts. It also submits a task with texts
// as its ID. Farm must refuse this call and still answer the other calls of the client.
func (l *load) checkText(ctx context.Context, c *tasks.Client, i *tasks.Info) {
	if i.Stdout != texts {
		l.violate(promiseIntact, "task %s printed %q, but its output is %q", i.ID, texts, i.Stdout)
	}
	if _, err := c.Submit(ctx, tasks.Task{ID: texts, Source: "1"}); !errors.Is(err, tasks.ErrInvalid) && ctx.Err() == nil {
		l.violate(promiseLive, "farm did not refuse the invalid task ID %q: %v", texts, err)
	}
}

// answer records the outcome of a call. i is its task, or nil if it has none or the answer is
// missing.
func (l *load) answer(o *Op, err error, i *tasks.Info) {
	l.history.answer(o, func(o *Op) {
		var te *tasks.TaskError
		switch {
		case err == nil && i == nil: // a call without a task
			o.Outcome = answered
		case err == nil && o.Kind == opClose: // checkObjects reads the result
			o.Outcome, o.Attempt = answered, i.Attempt
		case err == nil:
			o.Outcome = answered
			o.Attempt = i.Attempt
			var result any = &o.Value
			if o.onLedger() {
				result = &o.Seen
			}
			if e := json.Unmarshal(i.Value, result); e != nil {
				o.Error = e.Error()
			}
		case errors.As(err, &te) && i != nil:
			o.Outcome, o.Failure, o.Error, o.Attempt = failed, te.Kind, te.Message, i.Attempt
		case errors.Is(err, tasks.ErrLimit), errors.Is(err, tasks.ErrConflict), errors.Is(err, tasks.ErrInvalid), errors.Is(err, tasks.ErrNotFound):
			o.Outcome, o.Error = refused, err.Error()
		default:
			o.Outcome, o.Error = unknown, err.Error()
		}
	})
}

func (l *load) read(ctx context.Context, c *tasks.Client, o *Op) {
	key := map[string]string{opRead: "n", opGet: "r", opBigGet: "s"}[o.Kind]
	l.history.call(o)
	v, err := c.Namespace(o.Namespace).Variable(ctx, key)
	value := 0
	if err == nil {
		value, err = decodeNumber(v.JSON)
		if err != nil {
			l.violate(promiseIntact, "%s.%s is %.80s: %v", o.Namespace, key, v.JSON, err)
		}
	}
	l.history.answer(o, func(o *Op) {
		o.Outcome, o.Value = answered, value
		if err != nil {
			o.Outcome, o.Error = unknown, err.Error()
		}
	})
}

// decodeNumber decodes a JSON number, or a string that repeats one letter: "a" is 0, "b" is 1, and
// so on. If a string is too long, farm returns only its beginning, in an object.
func decodeNumber(b []byte) (n int, err error) {
	var s string
	var cut struct {
		String string `json:"$string"`
	}
	switch {
	case len(b) > 0 && b[0] == '"':
		err = json.Unmarshal(b, &s)
	case len(b) > 0 && b[0] == '{':
		err = json.Unmarshal(b, &cut)
		s = cut.String
	default:
		err = json.Unmarshal(b, &n)
		return n, err
	}
	if err != nil || s == "" {
		return 0, err
	}
	if strings.Count(s, s[:1]) != len(s) {
		return 0, errors.New("the string does not consist of equal letters")
	}
	return int(s[0] - 'a'), nil
}

// deepQueue submits many tasks to a new namespace without waiting for their ends.
func (l *load) deepQueue(ctx context.Context, id int, c *tasks.Client) {
	name := fmt.Sprintf("queue-%d", l.queueNumber.Add(1))
	o := l.history.call(&Op{Client: id, Kind: opSet, Namespace: name})
	err := l.createNamespace(ctx, c, name, map[string]any{"list": []int{}})
	l.answer(o, err, nil)
	if err != nil {
		return
	}
	for i := range queueDepth {
		if l.stopped(ctx) {
			return
		}
		o := l.history.call(&Op{Client: id, Kind: opAppend, Namespace: name, Task: tasks.NewID(), Arg: i + 1})
		_, err := c.Submit(ctx, l.withEngine(tasks.Task{ID: o.Task, Namespace: name, Source: fmt.Sprintf("list = append(list, %d)", i+1)}))
		l.history.answer(o, func(o *Op) {
			o.Outcome = answered
			if err != nil {
				o.Outcome, o.Error = unknown, err.Error()
			}
		})
		if err != nil {
			return
		}
	}
}

// askAgain asks a random node for the result of a finished task and compares it with the first
// answer.
func (l *load) askAgain(ctx context.Context, r *rand.Rand) {
	l.mu.Lock()
	if len(l.ended) == 0 {
		l.mu.Unlock()
		return
	}
	o := l.ended[r.IntN(len(l.ended))]
	l.mu.Unlock()
	i, err := l.clients[r.IntN(len(l.clients))].Get(ctx, o.Task)
	if err == nil {
		l.checkSame(o, i)
	} else if errors.Is(err, tasks.ErrNotFound) {
		l.violate(promiseDurable, "task %s was acknowledged but does not exist", o.Task)
	}
}

// checkSame checks that the outcome of a task equals the first answer.
func (l *load) checkSame(o *Op, i *tasks.Info) {
	value, kind := 0, ""
	if i.Value != nil {
		_ = json.Unmarshal(i.Value, &value)
	}
	if i.Error != nil {
		kind = i.Error.Kind
	}
	if !i.State.Final() || value != o.Value || kind != o.Failure || i.Attempt != o.Attempt {
		l.violate(promiseOnce, "the outcome of task %s changed: it was %d %q from attempt %d, now it is %s %d %q from attempt %d",
			o.Task, o.Value, o.Failure, o.Attempt, i.State, value, kind, i.Attempt)
	}
}

// clientsOrNone returns all clients. l is nil if the run has failed before its creation.
func (l *load) clientsOrNone() []*tasks.Client {
	if l == nil {
		return nil
	}
	if l.caller != nil {
		return append(slices.Clone(l.clients), l.caller)
	}
	return l.clients
}
