package compat

import (
	"bytes"
	"log"
	"math/big"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"farm/tasks"
)

// logged returns what a function writes to the log of the process.
func logged(f func()) string {
	var text bytes.Buffer
	log.SetOutput(&text)
	defer log.SetOutput(os.Stderr)
	f()
	return text.String()
}

// warned has the texts that warns has looked for. A test can run several times in a process, which
// logs each warning once.
var warned = map[string]bool{}

// warns checks that a function logs a text.
func (u goUser) warns(want string, f func()) {
	u.t.Helper()
	if text := logged(f); !strings.Contains(text, want) && !warned[want] {
		u.t.Errorf("the log lacks %q:\n%s", want, text)
	}
	warned[want] = true
}

type (
	timeSource interface{ Now() time.Time }
	fixedClock struct{ At int }
)

func (c fixedClock) Now() time.Time { return time.Unix(int64(c.At), 0) }

func testUnexported(u goUser) {
	n := u.Namespace("unexported")
	type priceList struct {
		mu    sync.Mutex
		Seat  int
		round func(int) int
	}
	type invoice struct {
		Seats  int
		prices *priceList
		rates  map[string]int
		sum    *big.Int
		held   any
		clock  timeSource
		cache  int `farm:"-"`
	}
	prices, rates, sum, held := &priceList{mu: sync.Mutex{}, Seat: 12, round: func(n int) int { return n }}, map[string]int{"a": 2}, big.NewInt(2), new(2.0)
	for _, stored := range []timeSource{nil, fixedClock{1}} {
		sent := invoice{Seats: 3, prices: &priceList{Seat: 10}, rates: map[string]int{"a": 1}, sum: big.NewInt(1), held: 1.0, clock: stored, cache: 1}
		u.refused(n.Set(u.ctx, "invoice", sent), "the unexported field prices")
		asMap := map[string]any{"Seats": 3, "prices": sent.prices, "rates": sent.rates, "sum": sent.sum, "held": 1.0, "clock": stored}
		u.ok(n.Set(u.ctx, "invoice", asMap)) // as release 0.11 has stored the struct
		got := invoice{prices: prices, rates: rates, sum: sum, held: held, clock: fixedClock{2}, cache: 2}
		u.ok(n.Get(u.ctx, "invoice", &got))
		u.equal([]any{prices.Seat, rates["a"], sum.String(), *held}, []any{12, 2, "2", 2.0})
		u.equal([]any{got.Seats, got.prices.Seat, got.rates["a"], got.sum.String(), got.held}, []any{3, 10, 1, "1", 1.0})
		u.equal([]any{got.prices.round != nil, got.clock, got.cache}, []any{true, fixedClock{2}, 2})
	}

	type day time.Time
	var back day
	for _, zone := range []*time.Location{time.FixedZone("far", 13*3600), time.UTC} {
		u.ok(u.Namespace("day"+zone.String()).Set(u.ctx, "day", day(time.Date(2020, 1, 2, 0, 0, 0, 0, zone))))
		u.ok(u.Namespace("day"+zone.String()).Get(u.ctx, "day", &back))
		u.equal(time.Time(back).Format(time.DateTime+" MST"), "2020-01-02 00:00:00 "+zone.String())
	}

	type service struct {
		N     int
		clock timeSource `farm:"-"`
	}
	u.ok(n.Set(u.ctx, "service", service{1, fixedClock{1}}))
	u.cell("unexported", `service["N"]`, "1")

	type settings struct{ Port int }
	type versioned struct {
		*settings
		Version int
	}
	for key, stored := range map[string]any{"asMap": map[string]int{"Port": 80}, "asStruct": versioned{&settings{80}, 1}} {
		own := &settings{}
		u.ok(n.Set(u.ctx, key, stored))
		u.ok(n.Get(u.ctx, key, &versioned{settings: own}))
		u.equal(own.Port, 80)
	}

	type registry struct {
		N    int
		seen sync.Map
	}
	filled := &registry{N: 1}
	filled.seen.Store("a", 1)
	u.refused(u.Update(u.ctx, func(tx *tasks.Tx) error { return tx.Namespace("unexported").Set("registry", filled) }), "the unexported field seen")
}

func testCopies(u goUser) {
	type particle struct {
		Pos   []float64
		Mass  *float64
		Marks map[string]int
	}
	n, row := u.Namespace("copies"), particle{[]float64{0}, new(0.0), map[string]int{}}
	u.cell("copies", "type particle struct{ Pos []float64; Mass *float64; Marks map[string]int }; var ps []particle", "")
	u.ok(n.Set(u.ctx, "ps", []particle{row, row}))
	u.cell("copies", `ps[0].Pos[0]++; *ps[0].Mass++; ps[0].Marks["x"]++; ps[1]`, `{"Pos":[0],"Mass":1,"Marks":{"x":1}}`)

	u.cell("copies", "twice := make([][]int, 2); twice[0] = []int{1}; twice[1] = twice[0]", "")
	var twice [][]int
	u.ok(n.Get(u.ctx, "twice", &twice))
	u.equal(&twice[0][0] == &twice[1][0], false)

	type node struct {
		Kids []*node
		Next *node
	}
	ring, tree, leaf := &node{}, &node{}, &node{}
	ring.Next, tree.Kids = ring, []*node{leaf, leaf}
	u.cell("copies", "type node struct{ Kids []*node; Next *node }; var ring, tree *node", "")
	u.ok(n.Set(u.ctx, "ring", ring))
	u.ok(n.Set(u.ctx, "tree", tree))
	u.cell("copies", "[]bool{ring.Next == ring, tree.Kids[0] == tree.Kids[1]}", "[true,true]")

	// Copies of these values would exceed the limits of a variable.
	tables := slices.Repeat([][]float64{make([]float64, 100_000)}, 1000)
	u.cell("copies", "var tables [][]float64", "")
	u.warns("too much memory for copies", func() { u.ok(n.Set(u.ctx, "tables", tables)) })
	u.ok(n.Set(u.ctx, "fresh", tables))
	u.cell("copies", "len(tables) + len(fresh)", "2000")
	var back [][]float64
	u.ok(n.Get(u.ctx, "tables", &back))
	u.equal(len(back[999]), 100_000)
	for range 100 {
		leaf = &node{Kids: []*node{leaf, leaf}}
	}
	u.ok(n.Set(u.ctx, "tree", leaf))
	u.cell("copies", "tree.Kids[0] == tree.Kids[1]", "true")
}

func testFurtherFields(u goUser) {
	n := u.Namespace("further")
	u.cell("further", `var settings struct{ Steps int }`, "")
	type pushed struct {
		Steps  int
		Output string
	}
	const refusal = `has no field "Output"`
	u.ok(n.Set(u.ctx, "settings", pushed{Steps: 1}))
	u.refused(n.Set(u.ctx, "settings", pushed{2, "a"}), refusal)
	u.refused(u.Update(u.ctx, func(tx *tasks.Tx) error { return tx.Namespace("further").Set("settings", pushed{3, "a"}) }), refusal)
	u.refused(tasks.DeclareVar[struct{ Output string }]("settings").Set(u.ctx, n, struct{ Output string }{"a"}), refusal)
	u.refused(n.SetJSON(u.ctx, "settings", []byte(`{"Steps":4,"Output":"a"}`)), refusal)
	u.cell("further", "settings.Steps", "1")
	u.ok(n.SetJSONData(u.ctx, "settings", []byte(`{"Steps":5,"Output":"a"}`)))
	u.cell("further", "settings.Steps", "5")
}
