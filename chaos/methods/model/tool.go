package model

import (
	"context"
	"go/token"
	"math/big"
	"os"
	"strings"
	"sync"
	"time"
)

// Tool has the methods for tests of single features. Its fields cover many kinds of types. Those
// with the tag `farm:"-"` are caches, which the farm does not store.
type Tool struct {
	mu     sync.Mutex
	Rate   float64
	Points [][2]float64
	Words  Index
	Place  token.Position // cells cannot import its package
	Pair   Pair[string]
	Any    any
	max    int // a stored counter with the name of a built-in function

	calls int           `farm:"-"`
	Done  chan struct{} `farm:"-"`
}

// Index has a cache, Upper, that is nested in a field of the receiver.
type Index struct {
	List  []string
	Upper func(string) string `farm:"-"`
}

// Pair gives Tool a field of a generic type.
type Pair[T any] struct{ First, Second T }

// Exact is an argument and a result with values that a round trip through JSON would change.
type Exact struct {
	Numbers []float64
	Any     any
	Big     *big.Int
	hidden  string
}

// Hide returns a copy of e with text in its unexported field.
func (e Exact) Hide(text string) Exact {
	e.hidden = text
	return e
}

// Echo returns its argument.
func (t *Tool) Echo(_ context.Context, e Exact) (Exact, error) { return e, nil }

// Calls returns the number of its calls since the caches were emptied.
func (t *Tool) Calls() int {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.calls++
	t.max++
	return t.calls
}

// Load reads words from a file, and writes them to another file in capital letters.
func (t *Tool) Load(path string) error {
	text, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	t.Words = Index{List: strings.Fields(string(text)), Upper: strings.ToUpper}
	t.Place.Filename, t.Pair.First = path, path
	t.Any = &Entry{Amount: 7}
	return os.WriteFile("loud.txt", []byte(t.Words.Upper(string(text))), 0o600)
}

// Scale returns a product of two fields.
func (t *Tool) Scale(row, column int) float64 { return t.Rate * t.Points[row][column] }

// Leak leaves a goroutine behind, so a farm must fail the call.
func (t *Tool) Leak() {
	t.max++
	go func() { time.Sleep(time.Hour) }()
}

// Two returns two values that are no errors, so a farm must refuse the call.
func (t *Tool) Two() (int, int) { return 1, 2 }

// Log is a receiver that a farm must refuse, because it cannot store an open file.
type Log struct{ Outputs []struct{ File *os.File } }

// Step must never run.
func (*Log) Step() { panic("the method has run") }

// Pipe is a receiver that a farm must refuse, because it cannot store a channel.
type Pipe struct{ Events chan int }

// Step must never run.
func (*Pipe) Step() { panic("the method has run") }

// Tree can point to the receiver itself, which a farm cannot store.
type Tree struct {
	Parent *Tree
	Size   int
}

// Step makes the receiver point to itself, so a farm must fail the call.
func (t *Tree) Step() { t.Parent = t }

// Buffer has a field that is so large that a worker reports only its changed pieces, as patches.
type Buffer struct {
	Data  []byte
	calls int `farm:"-"`
}

// Bump changes one byte. It returns that byte, and the number of calls in this process.
func (b *Buffer) Bump() [2]int {
	if b.Data == nil {
		b.Data = make([]byte, 2<<20)
	}
	b.Data[0]++
	b.calls++
	return [2]int{int(b.Data[0]), b.calls}
}
