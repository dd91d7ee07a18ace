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

// This file has the traffic of a run. Each client is a goroutine that chooses a kind of call at
// random, makes the call in makeCall, and records it in the history as an Op. Most calls change or
// read a variable with a name of one letter, whose final value the checks compute from the history.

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
	// These are the numbers of series of namespaces; see generation and seriesOf.
	countNamespaces = 6 // with the counter n
	bankNamespaces  = 3 // with the accounts a and b
	wordNamespaces  = 3 // with the register r
	badNamespaces   = 2 // for tasks that hang or kill their process

	callsPerNamespace = 1500 // calls in one namespace before a new one replaces it
	queueDepth        = 60   // tasks that wait in one namespace
	bankTotal         = 1000 // a + b
	bigBytes          = 600_000
	callTimeout       = time.Minute            // timeout of most calls
	shortCallTimeout  = 700 * time.Millisecond // timeout of one call in 20, which leaves some outcomes unknown
	longTaskDuration  = 250 * time.Millisecond
)

// Traffic describes the calls of the clients during a run.
type Traffic struct {
	Clients int
	// Mix contains the relative frequency of each kind of call.
	Mix map[string]int
	// Pause is the average time between two calls of a client.
	Pause time.Duration
}

// defaultMix is a mix of nearly all kinds of calls that need no queues.
var defaultMix = map[string]int{opAdd: 30, opLong: 3, opDelayed: 2, opTwice: 6, opRead: 30, opMove: 10, opPay: 8, opBounce: 1, opSet: 6, opGet: 10, opSwap: 8, opAppend: 1, opFail: 2, opTimeout: 1, opKill: 1, opAgain: 10, opText: 3}

// mixWith returns a copy of a mix in which the frequencies of another mix are added or replaced.
func mixWith(mix map[string]int, more map[string]int) map[string]int {
	out := map[string]int{}
	maps.Copy(out, mix)
	maps.Copy(out, more)
	return out
}

// loadGenerator runs the traffic.
type loadGenerator struct {
	Traffic
	history      *history
	clients      []*tasks.Client
	objectClient *tasks.Client // its token has the role "call"; nil unless the scenario deploys
	violate      func(promise, format string, args ...any)
	seed         uint64

	mu          sync.Mutex
	namespaces  map[string]*generation // by series
	endedOps    []*Op                  // calls whose tasks have ended, for opAgain
	stop        chan struct{}
	done        sync.WaitGroup
	queueNumber atomic.Int64 // last number in the name of a namespace of submitAppends
	engine      string       // engine of all cells; empty means the farm's default
	requests    requests
}

// generation is the present namespace of a series. The series "count-0" has the namespaces
// count-0.1, count-0.2 and so on. After callsPerNamespace calls, the next generation replaces the
// present one.
type generation struct {
	name       string
	calls      int
	createOnce sync.Once
	err        error
}

// start starts the clients, which make calls until finish is called.
func (l *loadGenerator) start(ctx context.Context) {
	l.namespaces, l.stop = map[string]*generation{}, make(chan struct{})
	if l.wantsQueues() {
		l.done.Go(func() { l.pauseRepeatedly(ctx, rand.New(rand.NewPCG(l.seed, 0))) })
	}
	var kinds []string
	// The list fixes the order, so that the same seed chooses the same calls.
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

func (l *loadGenerator) stopped(ctx context.Context) bool {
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
func (l *loadGenerator) finish() {
	close(l.stop)
	l.done.Wait()
}

// namespace returns the present namespace of a series. It creates the namespace if necessary.
func (l *loadGenerator) namespace(ctx context.Context, client *tasks.Client, series string, values map[string]any) (string, error) {
	return l.currentGeneration(series, func(name string) error { return l.createNamespace(ctx, client, name, values) })
}

// currentGeneration returns the name of the present generation of a series. It calls create for a
// new one.
func (l *loadGenerator) currentGeneration(series string, create func(name string) error) (string, error) {
	l.mu.Lock()
	g := l.namespaces[series]
	if g == nil || g.calls >= callsPerNamespace {
		number := 1
		if g != nil {
			_, _ = fmt.Sscanf(g.name[strings.LastIndexByte(g.name, '.')+1:], "%d", &number)
			number++
		}
		g = &generation{name: fmt.Sprintf("%s.%d", series, number)}
		l.namespaces[series] = g
	}
	g.calls++
	l.mu.Unlock()
	g.createOnce.Do(func() { g.err = create(g.name) })
	return g.name, g.err
}

// createNamespace creates a namespace with the given variables. If the traffic has an engine,
// a cell creates them, because a namespace keeps the engine of its first cell.
func (l *loadGenerator) createNamespace(ctx context.Context, client *tasks.Client, name string, values map[string]any) error {
	if l.engine != "" {
		source := ""
		for _, k := range slices.Sorted(maps.Keys(values)) {
			source += fmt.Sprintf("%s := %#v\n", k, values[k])
		}
		_, err := client.Run(ctx, l.withEngine(tasks.Task{Namespace: name, Source: source}))
		return err
	}
	for k, v := range values {
		if err := client.Namespace(name).Set(ctx, k, v); err != nil {
			return err
		}
	}
	return nil
}

// withEngine sets the engine of a task with a cell.
func (l *loadGenerator) withEngine(t tasks.Task) tasks.Task {
	t.Engine = l.engine
	return t
}

// makeCall makes one call of a kind, after it has created the namespace for that call.
func (l *loadGenerator) makeCall(ctx context.Context, clientIndex int, r *rand.Rand, kind string) {
	timeout := callTimeout
	if r.IntN(20) == 0 {
		timeout = shortCallTimeout
	}
	client := l.clients[clientIndex%len(l.clients)]
	// The preparation of a call always has the long timeout.
	prepareCtx, cancelPrepare := context.WithTimeout(ctx, callTimeout)
	defer cancelPrepare()
	series, values := seriesOf(kind, r)
	name := ""
	if series != "" {
		var err error
		if name, err = l.namespace(prepareCtx, client, series, values); err != nil {
			if ctx.Err() == nil {
				l.violate(promiseLive, "cannot create a namespace: %v", err)
			}
			return
		}
	}
	callCtx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	op := &Op{Client: clientIndex, Kind: kind, Namespace: name, Arg: 1 + r.IntN(9), Expected: 1 + r.IntN(9)} // few values, so that swaps match
	switch kind {
	case opRead, opGet, opBigGet:
		l.read(callCtx, client, op)
	case opSet:
		l.history.recordCall(op)
		l.recordAnswer(op, client.Namespace(name).Set(callCtx, "r", op.Arg), nil)
	case opAppend:
		l.submitAppends(callCtx, clientIndex, client)
	case opAgain:
		l.askAgain(callCtx, r)
	case opPay, opBounce:
		l.pay(prepareCtx, callCtx, client, op, r)
	case opHandler, opQueued, opUnique, opAfter:
		l.queueCall(callCtx, client, op, r)
	case opTransfer, opAbort, opUpdate, opHandlerTx, opSend, opAudit, opPull:
		l.ledgerCall(prepareCtx, callCtx, client, op, r)
	case opArm, opDisarm, opSleep, opDecline, opAsk, opClose:
		l.objectCall(callCtx, op, r)
	case opCount:
		op.Namespace = counterObjects[r.IntN(len(counterObjects))]
		l.count(callCtx, l.objectClient, op)
	case opPeek:
		op.Namespace = counterObjects[r.IntN(len(counterObjects))]
		l.peek(callCtx, op)
	default:
		l.runTask(callCtx, client, op)
	}
}

// seriesOf returns the series of namespaces in which a kind of call runs, and their initial
// variables. The series is empty if the call chooses its namespace itself, or needs none. opCount
// and opPeek get a series of counters, but makeCall then sends them to an object instead.
func seriesOf(kind string, r *rand.Rand) (series string, values map[string]any) {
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
func cellSource(op *Op) string {
	switch op.Kind {
	case opLong:
		return fmt.Sprintf("import \"time\"\ntime.Sleep(%d)\nn++\nn", longTaskDuration)
	case opMove:
		return fmt.Sprintf("a -= %d\nb += %d\na + b", op.Arg, op.Arg)
	case opPay, opBounce:
		return paymentSource(op)
	case opSwap:
		return fmt.Sprintf("if r == %d {\n\tr = %d\n}\nr", op.Expected, op.Arg)
	case opFail:
		return fmt.Sprintf("n++\npanic(%q)", mixedEncodings)
	case opText:
		return fmt.Sprintf("import \"fmt\"\nfmt.Print(%q)\nn++\nn", mixedEncodings)
	case opTimeout:
		return "n++\nfor {\n}"
	case opKill:
		// A panic in a goroutine ends the process.
		return "import \"time\"\nn++\ngo func() { panic(\"boom\") }()\ntime.Sleep(5 * time.Second)"
	case opBig:
		return fmt.Sprintf("import \"strings\"\nif s != \"\" && strings.Count(s, s[:1]) != %d {\n\tpanic(\"torn\")\n}\ns = strings.Repeat(%q, %d)\nn++\nn", bigBytes, letter(op.Arg), bigBytes)
	}
	return "n++\nn"
}

func letter(n int) string { return string(rune('a' + n)) }

// expectedFailure contains the cause with which the tasks of a kind must fail.
var expectedFailure = map[string]string{opFail: "panic", opTimeout: "timeout", opKill: "panic", opBounce: "panic", opAbort: "panic", opRefuse: "error", opDecline: "error"}

// runTask runs the cell of a call, and records the call with its outcome.
func (l *loadGenerator) runTask(ctx context.Context, client *tasks.Client, op *Op) {
	op.Task = tasks.NewID()
	t := l.withEngine(tasks.Task{ID: op.Task, Namespace: op.Namespace, Source: cellSource(op)})
	switch op.Kind {
	case opTimeout:
		t.Timeout = 300 * time.Millisecond
	case opKill:
		t.Retries = 1
	case opDelayed:
		t.Delay = 200 * time.Millisecond
	}
	l.history.recordCall(op)
	if op.Kind == opTwice { // another client submits the same task at the same time
		other := l.clients[(op.Client+1)%len(l.clients)]
		l.done.Go(func() { _, _ = other.Submit(ctx, t) })
	}
	info, err := client.Run(ctx, t)
	l.recordAnswer(op, err, info)
	if op.Kind == opText && op.acked() {
		l.checkText(ctx, client, info)
	}
	if op.Kind == opTwice && op.acked() { // a third client submits the same task after its end
		if info, err := l.clients[(op.Client+2)%len(l.clients)].Run(ctx, t); err == nil {
			l.checkSameOutcome(op, info)
		}
	}
	if op.acked() {
		l.mu.Lock()
		l.endedOps = append(l.endedOps, op)
		l.mu.Unlock()
	}
}

// mixedEncodings contains UTF-8, Latin-1, UTF-16, half a character and control characters.
const mixedEncodings = "h\u00e9llo \u4e16\u754c caf\xe9 \xff\xfeh\x00i\x00 \xe4\xb8 \x1b[31m\x00\x7f"

// checkText checks the output of a task that printed mixedEncodings. It also submits a task with
// that text as its ID. Farm must refuse this call and still answer the other calls of the client.
func (l *loadGenerator) checkText(ctx context.Context, client *tasks.Client, info *tasks.Info) {
	if info.Stdout != mixedEncodings {
		l.violate(promiseIntact, "task %s printed %q, but its output is %q", info.ID, mixedEncodings, info.Stdout)
	}
	if _, err := client.Submit(ctx, tasks.Task{ID: mixedEncodings, Source: "1"}); !errors.Is(err, tasks.ErrInvalid) && ctx.Err() == nil {
		l.violate(promiseLive, "farm did not refuse the invalid task ID %q: %v", mixedEncodings, err)
	}
}

// recordAnswer records the outcome of a call. info is its task, or nil if it has none or the answer
// is missing.
func (l *loadGenerator) recordAnswer(op *Op, err error, info *tasks.Info) {
	l.history.recordAnswer(op, func(op *Op) {
		var taskErr *tasks.TaskError
		switch {
		case err == nil && info == nil: // a call without a task
			op.Outcome = outcomeAnswered
		case err == nil && op.Kind == opClose: // checkObjects reads the result
			op.Outcome, op.Attempt = outcomeAnswered, info.Attempt
		case err == nil:
			op.Outcome = outcomeAnswered
			op.Attempt = info.Attempt
			var result any = &op.Value
			if op.onLedger() {
				result = &op.Seen
			}
			if err := json.Unmarshal(info.Value, result); err != nil {
				op.Error = err.Error()
			}
		case errors.As(err, &taskErr) && info != nil:
			op.Outcome, op.Attempt = outcomeFailed, info.Attempt
			op.Failure, op.Error = taskErr.Kind, taskErr.Message
		case errors.Is(err, tasks.ErrLimit), errors.Is(err, tasks.ErrConflict), errors.Is(err, tasks.ErrInvalid), errors.Is(err, tasks.ErrNotFound):
			op.Outcome, op.Error = outcomeRefused, err.Error()
		default:
			op.Outcome, op.Error = outcomeUnknown, err.Error()
		}
	})
}

// read reads the variable of a call, and records the call with its outcome.
func (l *loadGenerator) read(ctx context.Context, client *tasks.Client, op *Op) {
	key := map[string]string{opRead: "n", opGet: "r", opBigGet: "s"}[op.Kind]
	l.history.recordCall(op)
	v, err := client.Namespace(op.Namespace).Variable(ctx, key)
	value := 0
	if err == nil {
		value, err = decodeNumber(v.JSON)
		if err != nil {
			l.violate(promiseIntact, "%s.%s is %.80s: %v", op.Namespace, key, v.JSON, err)
		}
	}
	l.history.recordAnswer(op, func(op *Op) {
		op.Outcome, op.Value = outcomeAnswered, value
		if err != nil {
			op.Outcome, op.Error = outcomeUnknown, err.Error()
		}
	})
}

// decodeNumber decodes a JSON number, or a string that repeats one letter: "a" is 0, "b" is 1, and
// so on. If a string is too long, farm returns only its beginning, in an object.
func decodeNumber(b []byte) (n int, err error) {
	var letters string
	var truncated struct {
		String string `json:"$string"`
	}
	switch {
	case len(b) > 0 && b[0] == '"':
		err = json.Unmarshal(b, &letters)
	case len(b) > 0 && b[0] == '{':
		err = json.Unmarshal(b, &truncated)
		letters = truncated.String
	default:
		err = json.Unmarshal(b, &n)
		return n, err
	}
	if err != nil || letters == "" {
		return 0, err
	}
	if strings.Count(letters, letters[:1]) != len(letters) {
		return 0, errors.New("the string does not consist of equal letters")
	}
	return int(letters[0] - 'a'), nil
}

// submitAppends submits many opAppend tasks to a new namespace without waiting for their ends. The
// list in that namespace then shows the order in which they ran.
func (l *loadGenerator) submitAppends(ctx context.Context, clientIndex int, client *tasks.Client) {
	name := fmt.Sprintf("queue-%d", l.queueNumber.Add(1))
	op := l.history.recordCall(&Op{Client: clientIndex, Kind: opSet, Namespace: name})
	err := l.createNamespace(ctx, client, name, map[string]any{"list": []int{}})
	l.recordAnswer(op, err, nil)
	if err != nil {
		return
	}
	for i := range queueDepth {
		if l.stopped(ctx) {
			return
		}
		op := l.history.recordCall(&Op{Client: clientIndex, Kind: opAppend, Namespace: name, Task: tasks.NewID(), Arg: i + 1})
		_, err := client.Submit(ctx, l.withEngine(tasks.Task{ID: op.Task, Namespace: name, Source: fmt.Sprintf("list = append(list, %d)", i+1)}))
		l.history.recordAnswer(op, func(op *Op) {
			op.Outcome = outcomeAnswered
			if err != nil {
				op.Outcome, op.Error = outcomeUnknown, err.Error()
			}
		})
		if err != nil {
			return
		}
	}
}

// askAgain asks a random node for the result of a finished task and compares it with the first
// answer.
func (l *loadGenerator) askAgain(ctx context.Context, r *rand.Rand) {
	l.mu.Lock()
	if len(l.endedOps) == 0 {
		l.mu.Unlock()
		return
	}
	op := l.endedOps[r.IntN(len(l.endedOps))]
	l.mu.Unlock()
	info, err := l.clients[r.IntN(len(l.clients))].Get(ctx, op.Task)
	if err == nil {
		l.checkSameOutcome(op, info)
	} else if errors.Is(err, tasks.ErrNotFound) {
		l.violate(promiseDurable, "task %s was acknowledged but does not exist", op.Task)
	}
}

// checkSameOutcome checks that the outcome of a task equals the first answer.
func (l *loadGenerator) checkSameOutcome(op *Op, info *tasks.Info) {
	value, kind := 0, ""
	if info.Value != nil {
		_ = json.Unmarshal(info.Value, &value) // a result that is no number counts as 0, as in op.Value
	}
	if info.Error != nil {
		kind = info.Error.Kind
	}
	if !info.State.Final() || value != op.Value || kind != op.Failure || info.Attempt != op.Attempt {
		l.violate(promiseOnce, "the outcome of task %s changed: it was %d %q from attempt %d, now it is %s %d %q from attempt %d",
			op.Task, op.Value, op.Failure, op.Attempt, info.State, value, kind, info.Attempt)
	}
}

// clientsOrNone returns all clients. l is nil if the run has failed before its creation.
func (l *loadGenerator) clientsOrNone() []*tasks.Client {
	if l == nil {
		return nil
	}
	if l.objectClient != nil {
		return append(slices.Clone(l.clients), l.objectClient)
	}
	return l.clients
}
