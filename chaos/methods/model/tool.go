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

// Tool has the methods for tests of single features.
type Tool struct {
	mu     sync.Mutex
	Rate   float64
	Points [][2]float64
	Words  Index
	Place  token.Position // cells cannot import its package
	Pair   Pair[string]
	Any    any
	max    int

	calls int           `farm:"-"`
	Done  chan struct{} `farm:"-"`
}

// Index has a cache below the receiver.
type Index struct {
	List  []string
	Upper func(string) string `farm:"-"`
}

// Pair is generic.
type Pair[T any] struct{ First, Second T }

// Exact has values that JSON would change.
type Exact struct {
	Numbers []float64
	Any     any
	Big     *big.Int
	hidden  string
}

// Hide returns the value with an unexported text.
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
	t.Place.Filename, t.Pair.First, t.Any = path, path, &Entry{Amount: 7}
	return os.WriteFile("loud.txt", []byte(t.Words.Upper(string(text))), 0o600)
}

// Scale returns a product of two fields.
func (t *Tool) Scale(row, column int) float64 { return t.Rate * t.Points[row][column] }

// Leak leaves a goroutine behind.
func (t *Tool) Leak() {
	t.max++
	go func() { time.Sleep(time.Hour) }()
}

// Two returns two values.
func (t *Tool) Two() (int, int) { return 1, 2 }

// Log cannot be kept.
type Log struct{ Outputs []struct{ File *os.File } }

// Step must never run.
func (*Log) Step() { panic("the method has run") }

// Pipe cannot be kept.
type Pipe struct{ Events chan int }

// Step must never run.
func (*Pipe) Step() { panic("the method has run") }

// Tree points to its own receiver.
type Tree struct {
	Parent *Tree
	Size   int
}

// Step creates that pointer.
func (t *Tree) Step() { t.Parent = t }

// Buffer has a field that is large enough for patches.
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
