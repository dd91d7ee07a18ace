package both

import (
	"errors"
	"farm"
	"fmt"
	"log"
	"math"
	"math/big"
	"os"
	"runtime"
	"strings"
	"sync"
	"time"
)

type Point struct {
	X, Y   int
	Name   string  `json:"name,omitempty"`
	Weight float64 `json:",string"`
	Next   *Point
}

type Level int

func (l Level) MarshalText() ([]byte, error) { return []byte(strings.Repeat("*", int(l))), nil }

func (l *Level) UnmarshalText(b []byte) error {
	*l = Level(len(b))
	return nil
}

type Rated struct {
	Level Level
	Score float64
}

type Guarded struct {
	N    int
	mu   sync.Mutex
	done chan int
}

func Int(n int64) int64                      { return n }
func Uint(n uint64) uint64                   { return n }
func Float(x float64) float64                { return x }
func Text(s string) string                   { return s }
func Bytes(b []byte) []byte                  { return b }
func Any(v any) any                          { return v }
func TypeOf(v any) string                    { return fmt.Sprintf("%T", v) }
func Struct(p Point) Point                   { return p }
func Pointer(p *Point) *Point                { return p }
func Array(a [2]int) [2]int                  { return a }
func Keys(m map[[2]int]bool) map[[2]int]bool { return m }
func Complex(c complex128) complex128        { return c * c }
func Methods(r Rated) Rated                  { return Rated{r.Level + 1, r.Score} }
func Time(t time.Time) time.Time             { return t.Add(time.Hour) }
func Big(n *big.Int) *big.Int                { return n.Mul(n, n) }
func Private(g *Guarded) int                 { return g.N }
func Several(s string, n int) (string, int)  { return strings.Repeat(s, n), n }
func Variadic(first int, others ...int) int  { return first + len(others) }
func None()                                  {}
func Invalid(n int) string                   { return "a\xffb<&>" }
func Large(n int) string                     { return strings.Repeat("x", n) }
func Facts(n int) string {
	return fmt.Sprint(farm.Arg("a"), farm.Args(), farm.Attempt(), farm.Job() != "", farm.CPUs(), farm.Input(n, "<"))
}
func Function(n int) map[string]chan int { return map[string]chan int{"a": make(chan int)} }
func ErrorValue(n int) (error, int)      { return errors.New("a value"), n }

type Fault struct{ text string }

func (f *Fault) Error() string { return f.text }

type Faults []string

func (f Faults) Error() string { return strings.Join(f, ", ") }

// Code cannot be nil, so it is a value.
type Code int

func (c Code) Error() string { return "a code" }

func OnlyFault(n int) *Fault {
	if n < 0 {
		return &Fault{"below zero"}
	}
	return nil
}

func WithFault(n int) (int, *Fault)       { return n, OnlyFault(n) }
func WithFaults(f []string) (int, Faults) { return len(f), f }
func WithCode(n int) (int, Code)          { return n, Code(n) }

func Cycle(n int) *Point {
	p := &Point{X: n}
	if n == 1 {
		p.Next = p
	}
	return p
}

func File(name string) (string, error) {
	b, err := farm.ReadFile(name)
	return fmt.Sprint(farm.Files(), string(b)), err
}

func deeper(n int) int { return deeper(n+1) + 1 }

var lock sync.Mutex

// Act does what its input names, and otherwise returns it.
func Act(what string) (string, error) {
	lock.Lock() // a panic leaves it locked
	switch what {
	case "error":
		lock.Unlock()
		return "ignored", errors.New("it went wrong")
	case "panic":
		panic("boom")
	case "nil":
		var p *Point
		return p.Name, nil
	case "exit":
		os.Exit(3)
	case "exit0":
		os.Exit(0)
	case "fatal":
		log.Fatal("fatal")
	case "goexit":
		runtime.Goexit()
	case "stack":
		deeper(0)
	case "goroutine":
		go func() { panic("elsewhere") }()
		time.Sleep(time.Hour)
	case "hang":
		time.Sleep(time.Hour)
	case "memory":
		var all [][]byte
		for range 8 {
			all = append(all, make([]byte, 600<<20))
		}
		what = fmt.Sprint(len(all))
	}
	lock.Unlock()
	return what, nil
}

func Print(s string) {
	fmt.Println("out", s)
	farm.Logf("err %s", s)
}

// Submit submits a task several times, and ignores all panics. spoil names a change that JSON cannot express.
func Submit(t farm.Task, n farm.Needs, times int, spoil string) (id string) {
	defer func() { recover() }()
	switch spoil {
	case "text":
		t.Args = map[string]string{"a": "\xff"}
	case "date":
		t.At = time.Unix(1<<40, 0)
	case "source":
		t.Source = strings.Repeat(" ", 300<<10)
	case "inputs":
		t.Inputs = strings.Split(strings.Repeat("1", 100_001), "")
	case "input":
		t.Inputs = []string{farm.Input(strings.Repeat("x", 250<<10))}
	case "frame":
		t.Inputs = []string{farm.Input(strings.Repeat("x", 7<<20))}
	}
	for range times {
		id = farm.SubmitWith(t, n)
	}
	return id
}

// Stats has nothing that JSON represents exactly.
type Stats struct {
	n    int
	sum  float64
	text string
	kind any
	pair Pair[Point]
	more Pair[map[byte][]*Pair[any]]
}

type Pair[T any] struct{ a, b T }

func Measure(n int) Stats {
	return Stats{n, []float64{1.5, math.Inf(1)}[n%2], "\xff", int8(n), Pair[Point]{b: Point{X: n}}, Pair[map[byte][]*Pair[any]]{}}
}

func Count(n int) map[string]int { return map[string]int{"n": n} }

func Unnamed(n int) Pair[struct{ n int }] { return Pair[struct{ n int }]{} }

func Held(n int) any { return Point{X: n} }

func Raw(n int) string { return "\xfe" }

var seen []string

func AddStats(s Stats) []string {
	seen = append(seen, fmt.Sprintf("%d %v %q %T %d", s.n, s.sum, s.text, s.kind, s.pair.b.X))
	return seen
}

func AddAny(v any) []string {
	seen = append(seen, fmt.Sprintf("%T %#v", v, v))
	return seen
}
