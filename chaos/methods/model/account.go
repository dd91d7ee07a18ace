// Package model is the program that the tests in chaos/methods run on a farm. Its types are the
// receivers of the tested methods, and are not meant for users. The package has two versions, so
// that tests can edit a program between two calls: the build tag "first" selects the earlier one.
package model

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"sync"
	"syscall"
	"time"
)

// Account has fields that are hard to store: large, unexported, cyclic, shared and left out. A test
// makes the same random calls on a farm and in plain Go, and compares the results of Describe. The
// parameter n of these calls is an arbitrary number that varies their effect.
type Account struct {
	Balance int
	Bonus   int
	Large   []float64
	Window  []float64 // a part of Large, or a copy
	ByName  map[string]*Entry
	last    *Entry // the newest entry of the ring, which is also in ByName
	target  *int   // points to Balance or into an entry
	Shapes  []Shape
	Notes   Notes
	rand    *rand.Rand
	time    time.Time

	total *float64 `farm:"-"` // caches the sum of Large; the tag keeps it from being stored
}

// Entry is an element of a ring.
type Entry struct {
	Amount int
	next   *Entry
}

// Shape lets a field hold unexported types of the package in an interface.
type Shape interface{ Area() int }

type (
	square int
	box    struct{ width, height int }
)

func (s square) Area() int { return int(s * s) }
func (b *box) Area() int   { return b.width * b.height }

// Open initializes the account, and adds its first entry. It must be the first call.
func (a *Account) Open(n int) int {
	*a = Account{Large: make([]float64, 80_000), ByName: map[string]*Entry{}, rand: rand.New(rand.NewPCG(uint64(n), 1))}
	a.Window = a.Large[10:20]
	a.target = &a.Balance
	return a.Book(n)
}

// Book adds an entry to the ring and to ByName, where it can replace an earlier entry.
func (a *Account) Book(n int) int {
	entry := &Entry{Amount: n}
	entry.next = entry
	if a.last != nil {
		entry.next, a.last.next = a.last.next, entry
	}
	a.ByName[fmt.Sprint("e", n%7)] = entry
	a.last = entry
	a.time = a.time.Add(time.Duration(n) * time.Hour)
	a.Notes.Text += fmt.Sprint(n % 10)
	return len(a.ByName)
}

// Write writes through all aliases, in a goroutine. It returns the new sum of Large.
func (a *Account) Write(n int) int {
	var wg sync.WaitGroup
	wg.Go(func() {
		*a.target += n + a.Bonus
		a.last.next.Amount++
		a.Window[n%len(a.Window)]++
		a.Large[a.rand.IntN(len(a.Large))] += float64(n)
	})
	wg.Wait()
	a.total = nil
	return a.Total(0)
}

// Link changes which fields share memory.
func (a *Account) Link(n int) int {
	switch n % 4 {
	case 0:
		a.Window = append([]float64(nil), a.Window...)
	case 1:
		a.Window = a.Large[n : n+10]
	case 2:
		a.target = &a.last.Amount
	default:
		a.target = &a.Balance
	}
	return *a.target
}

// Draw puts a type of the package into an interface.
func (a *Account) Draw(n int) int {
	a.Shapes = append(a.Shapes, []Shape{square(n), &box{n, 2}}[n%2])
	return a.Shapes[n%len(a.Shapes)].Area()
}

// Total returns the sum of Large from a cache. Its parameter only gives it the signature of the
// other random calls.
func (a *Account) Total(int) int {
	if a.total == nil {
		a.total = new(float64)
		for _, x := range a.Large {
			*a.total += x
		}
	}
	return int(*a.total)
}

// ForgetTotal empties the cache, as plain code must after it has changed Large.
func (a *Account) ForgetTotal() { a.total = nil }

// Fail changes the fields, and then fails in the given way.
func (a *Account) Fail(way string, n int) error {
	a.Book(n)
	if n%2 == 0 {
		a.Write(n)
		a.Link(n / 2)
	}
	switch way {
	case "panic":
		panic("on purpose")
	case "exit":
		os.Exit(0)
	case "kill":
		return syscall.Kill(os.Getpid(), syscall.SIGKILL)
	case "timeout":
		time.Sleep(time.Hour)
	case "unstorable":
		// The method succeeds, but the farm cannot store a value of this unnamed type.
		a.Shapes = append(a.Shapes, struct{ square }{})
		return nil
	}
	return errors.New("on purpose")
}

// Describe returns the whole state as text.
func (a *Account) Describe() string {
	amounts := map[string]int{}
	for name, e := range a.ByName {
		amounts[name] = e.Amount
	}
	large := map[int]float64{} // the elements that are not 0, by index
	for i, x := range a.Large {
		if x != 0 {
			large[i] = x
		}
	}
	var ring, areas []int
	for e := a.last.next; e != a.last; e = e.next {
		ring = append(ring, e.Amount)
	}
	for _, s := range a.Shapes {
		areas = append(areas, s.Area())
	}
	return fmt.Sprintln(a.Balance, a.Bonus, *a.target, a.Total(0), large, a.Window, amounts, ring, areas, a.Notes.Text, a.Notes.marks(), a.time.Unix())
}
