package vm_test

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"strings"
	"testing"
	"time"

	"farm/internal/engine/vm"
)

// starts has the ways to run the function f in a new goroutine that belongs to the group wg.
var starts = map[string]string{
	"go statement":    "wg.Add(1); go func() { f(); wg.Done() }()",
	"WaitGroup.Go":    "wg.Go(f)",
	"method value":    "start := wg.Go; start(f)",
	"time.AfterFunc":  "wg.Add(1); time.AfterFunc(0, func() { f(); wg.Done() })",
	"with a callback": `wg.Go(func() { for range strings.Lines("a") { f() } })`,
}

// goroutineProgram returns a program that has the function start, and whose other declarations
// begin on line 6.
func goroutineProgram(start, declarations string) string {
	return `package main
import ("strings"; "sync"; "time")
var _, _ = strings.Lines, time.Now
var wg sync.WaitGroup
func start(f func()) { ` + start + " }\n" + declarations
}

func TestGoroutinesOutnumberTheLimitOfCallbacks(t *testing.T) {
	const main = `func main() {
	arrived, gate := make(chan int), make(chan int)
	for i := range 300 { start(func() { arrived <- i; <-gate }) }
	sum := 0
	for range 300 { sum += <-arrived }
	close(gate)
	wg.Wait()
	println(sum)
}`
	for name, start := range starts {
		var out output
		err := run(t.Context(), t, goroutineProgram(start, main), vm.MachineLimits{Callbacks: 5}, &out)
		if err != nil || out.String() != "44850\n" {
			t.Errorf("%s: printed %q, %v", name, out.String(), err)
		}
	}
}

func TestPanicOfAGoroutineHasItsPosition(t *testing.T) {
	const main = `func boom() { panic("boom") }
func main() { start(boom); wg.Wait(); println("went on") }`
	for _, name := range []string{"go statement", "WaitGroup.Go", "method value", "time.AfterFunc"} {
		var out output
		err := run(t.Context(), t, goroutineProgram(starts[name], main), vm.MachineLimits{}, &out)
		e, ok := errors.AsType[*vm.PanicError](err)
		if !ok || len(e.Stack) == 0 || !strings.Contains(e.Stack[0], "main.go:6:") || out.String() != "" {
			t.Errorf("%s: printed %q, %#v", name, out.String(), err)
		}
	}
}

func TestEndsOfWaitGroupGo(t *testing.T) {
	for f, want := range map[string]string{
		"new(strings.Builder).Reset": "",
		"nil":                        "nil pointer dereference",
		"func() { wg.Add(-2) }":      "negative WaitGroup counter",
	} {
		src := goroutineProgram("wg.Go(f)", "func main() { start("+f+"); wg.Wait() }")
		if want != "" { // Wait can return before the panic
			src = strings.Replace(src, "wg.Wait()", "select {}", 1)
		}
		err := run(t.Context(), t, src, vm.MachineLimits{}, &output{})
		if (err == nil) != (want == "") || (err != nil && !strings.Contains(err.Error(), want)) {
			t.Errorf("%s: %v", f, err)
		}
	}
}

// A look at the stack takes long, and allocates several kilobytes. Unlike the time, the bytes do
// not depend on the load of the machine.
func TestWaitingInACallbackIsCheap(t *testing.T) {
	const main = `func main() {
	numbers := make(chan int)
	start(func() { for i := range 10000 { numbers <- i }; close(numbers) })
	start(func() { for range numbers {} })
	wg.Wait()
}`
	allocated := func(start string) uint64 {
		m, pkg := load(t, goroutineProgram(start, main), vm.MachineLimits{}, &output{})
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		if err := m.RunMain(t.Context(), pkg); err != nil {
			t.Fatal(err)
		}
		runtime.ReadMemStats(&after)
		return after.TotalAlloc - before.TotalAlloc
	}
	plain := allocated(starts["go statement"])
	for name, start := range starts {
		if bytes := allocated(start); bytes > 2*plain {
			t.Errorf("%s: the waits allocate %d bytes, and %d after a go statement", name, bytes, plain)
		}
	}
}

func TestDeadlocksInCallbacks(t *testing.T) {
	for _, wait := range []string{"select {}", "make(chan int) <- 1", "wg.Wait()", "var mu sync.Mutex; mu.Lock(); mu.Lock()"} {
		src := goroutineProgram(starts["with a callback"], "func main() { start(func() { "+wait+" }); wg.Wait() }")
		if err := run(t.Context(), t, src, vm.MachineLimits{}, &output{}); err == nil || !strings.Contains(err.Error(), "deadlock") {
			t.Errorf("%s: %v", wait, err)
		}
	}
}

// Other goroutines keep the lock taken until main has had it, so they end only if it gets its turn.
func TestNoGoroutineStarvesAtALock(t *testing.T) {
	const main = `var mu sync.%s
func main() {
	isOver := false
	began := make(chan bool, 4)
	for i := range 4 {
		start(func() {
			for goesOn := true; goesOn; {
				mu.%s()
				select { case began <- true: default: }
				time.Sleep(time.Duration(20+7*i) * time.Millisecond)
				goesOn = !isOver
				mu.%s()
			}
		})
	}
	<-began
	mu.Lock()
	isOver = true
	mu.Unlock()
	wg.Wait()
}`
	for _, c := range []struct{ kind, lock, unlock string }{
		{"Mutex", "Lock", "Unlock"},
		{"RWMutex", "Lock", "Unlock"},
		{"RWMutex", "RLock", "RUnlock"},
	} {
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		src := goroutineProgram(starts["WaitGroup.Go"], fmt.Sprintf(main, c.kind, c.lock, c.unlock))
		if err := run(ctx, t, src, vm.MachineLimits{}, &output{}); err != nil {
			t.Errorf("%s.%s: %v", c.kind, c.lock, err)
		}
		cancel()
	}
}

// The readers need the lock at the same time. Go admits all of them, although another writer has
// begun to wait before some of them.
func TestReadersThatWaitForAWriterEnterTogether(t *testing.T) {
	const main = `func main() {
	for range 3 {
		var mu sync.RWMutex
		var arrived, entered sync.WaitGroup
		mu.Lock()
		entered.Add(8)
		for i := range 8 {
			arrived.Add(1)
			start(func() { arrived.Done(); mu.RLock(); entered.Done(); entered.Wait(); mu.RUnlock() })
			if i == 3 {
				start(func() { mu.Lock(); mu.Unlock() })
				time.Sleep(30 * time.Millisecond)
			}
		}
		arrived.Wait()
		time.Sleep(200 * time.Millisecond)
		mu.Unlock()
		wg.Wait()
	}
}`
	if err := run(t.Context(), t, goroutineProgram(starts["WaitGroup.Go"], main), vm.MachineLimits{}, &output{}); err != nil {
		t.Error(err)
	}
}

// The only goroutine of the program sleeps, while a goroutine of a library waits.
func TestWaitOfAForeignGoroutineIsNoDeadlock(t *testing.T) {
	const src = `package main
import ("context"; "time")
func main() {
	c := make(chan int)
	ctx, cancel := context.WithCancel(context.Background())
	context.AfterFunc(ctx, func() { <-c })
	cancel()
	time.Sleep(400 * time.Millisecond)
	c <- 1
}`
	if err := run(t.Context(), t, src, vm.MachineLimits{}, &output{}); err != nil {
		t.Error(err)
	}
}
