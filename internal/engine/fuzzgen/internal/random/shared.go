package random

// sharedCode is the source of the helpers that generated programs call. Each declaration is one
// paragraph, so that sharedFor can select it. The helpers with less obvious purposes are:
//
//   - turn spends fuel, and so ends loops.
//   - cut marks where a program can be split into cells.
//   - say prints values after a tag, which identifies the statement.
//   - tr prints a tag, to trace the order of evaluation.
//   - id keeps a value from being a constant.
//   - caught prints the result of recover.
//   - toInt, part, at and callM work like the plain operation, but have a result for all operands.
//   - short, cat, join and plus keep strings and slices small.
const sharedCode = `import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
)

const (
	huge  = 1 << 100
	third = 1.0 / 3
	seven = 7
)

var fuel int

func cut() {}

func turn() bool { fuel--; return fuel > 0 }

func id[T any](x T) T { return x }

func choose[T any](c bool, a, b T) T {
	if c {
		return a
	}
	return b
}

func tr[T any](tag int, x T) T { fmt.Print("<", tag, ">"); return x }

func say(tag int, xs ...any) {
	fmt.Print(tag, ":")
	for _, x := range xs {
		fmt.Printf(" %v", x)
	}
	fmt.Println()
}

func describe(x any) string {
	name := fmt.Sprintf("%T", x)
	if strings.HasPrefix(name, "*") {
		return name
	}
	return name + " " + fmt.Sprint(x)
}

func text(e error) string {
	if e == nil {
		return "no error"
	}
	return e.Error()
}

type Fault struct{ N int }

func (f *Fault) Error() string {
	if f == nil {
		return "nil fault"
	}
	return "fault " + strconv.Itoa(f.N)
}

type Iface interface{ M(int) int }

type Pair[A, B any] struct {
	First  A
	Second B
}

func (p Pair[A, B]) M(a int) int { return a + 11 }

func both[A, B any](a A, b B) (A, B) { return a, b }

func exchange[T any](a, b *T) { *a, *b = *b, *a }

func caught(tag int, r any) {
	switch r := r.(type) {
	case nil:
		say(tag, "no panic")
	case error:
		text := r.Error()
		if strings.HasPrefix(text, "value method ") && strings.Contains(text, " called using nil ") {
			// A compiler that knows the type in an interface calls the method without the check that has this text.
			text = "runtime error: invalid memory address or nil pointer dereference"
		}
		say(tag, "error", text)
	default:
		say(tag, fmt.Sprintf("%T %v", r, r))
	}
}

func toInt(f float64) int {
	if f > -1e15 && f < 1e15 {
		return int(f)
	}
	return 7
}

func part(s string, i, j int) string {
	i, j = max(0, min(i, len(s))), max(0, min(j, len(s)))
	if i > j {
		i, j = j, i
	}
	return s[i:j]
}

func short(s string) string { return s[:min(len(s), 64)] }

func cat(a, b string) string { return short(a + b) }

func join[T any](a, b []T) []T {
	if len(a)+len(b) > 40 {
		return a
	}
	return slices.Clip(append(a[:len(a):len(a)], b...))
}

func plus[T any](a []T, x T) []T { return join(a, []T{x}) }

func callM(x Iface, a int) int {
	if x == nil {
		return -2
	}
	return x.M(a)
}

func at[T any](xs []T, i int) (x T) {
	if len(xs) > 0 {
		x = xs[uint(i)%uint(len(xs))]
	}
	return
}

func keys[K cmp.Ordered, V any](m map[K]V) []K {
	list := make([]K, 0, len(m))
	for k := range m {
		list = append(list, k)
	}
	slices.Sort(list)
	return list
}

func upTo(n int) func(func(int) bool) {
	return func(yield func(int) bool) {
		for i := 0; i < n; i++ {
			if !yield(i) {
				return
			}
		}
	}
}

func pairs[T any](xs []T) func(func(int, T) bool) {
	return func(yield func(int, T) bool) {
		for i, x := range xs {
			if !yield(i, x) {
				return
			}
		}
	}
}

type number interface {
	~int | ~int8 | ~int16 | ~int32 | ~int64 | ~uint | ~uint8 | ~uint16 | ~uint32 | ~uint64 | ~float32 | ~float64
}

func sum[T number](xs ...T) (s T) {
	for _, x := range xs {
		s = s*3 + x
	}
	return
}

func mapped[A, B any](xs []A, f func(A) B) []B {
	var list []B
	for _, x := range xs {
		list = append(list, f(x))
	}
	return slices.Clip(list)
}

type stack[T any] struct{ items []T }

func (s *stack[T]) push(x T) *stack[T] { s.items = append(s.items, x); return s }

func newError(s string) error { return errors.New(s) }

func newGroup() *sync.WaitGroup { return new(sync.WaitGroup) }
`

// runCode runs one program of a file. Tag 0 marks a panic that ends the program.
const runCode = `
func run(i int, f func()) {
	fmt.Println("##", i)
	defer func() {
		if r := recover(); r != nil {
			caught(0, r)
		}
	}()
	f()
}
`
