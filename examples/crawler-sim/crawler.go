//go:build ignore

// Package crawler simulates a crawl of the web. Each page is a task that submits a task for
// each link on the page. The pages are computed here, so the example needs no network. The
// build constraint hides this file from the go command, because package farm exists only in
// tasks.
package crawler

import (
	"farm"
	"fmt"
)

// ---- The simulated web ----

const webPages = 400 // number of pages; some have no links to them

// page returns the number of words and the links of page n. ok is false for a dead page.
func page(n int) (words int, links []int, ok bool) {
	h := mix(uint32(n))
	if h%13 == 0 && n != 0 {
		return 0, nil, false
	}
	for i := uint32(0); i < 1+h%5; i++ {
		links = append(links, int(mix(h+i)%webPages))
	}
	return int(50 + h%200), links, true
}

func mix(h uint32) uint32 {
	h = (h + 0x9e3779b9) * 0x85ebca6b
	h ^= h >> 13
	h *= 0xc2b2ae35
	return h ^ h>>16
}

// ---- The crawl ----

// Page is the result of a visit.
type Page struct {
	Address string
	Words   int
	Dead    bool
}

// Start starts the crawl at page n.
func Start(n int) Page {
	follow(n)
	return Page{}
}

// follow submits a task that visits page n. The task ID contains the page, so the page is
// visited only once, even if many pages link to it.
func follow(n int) {
	farm.Submit(farm.Task{
		ID:      fmt.Sprintf("%s.page-%d", farm.Job(), n),
		InJob:   true,
		Call:    "Visit",
		Inputs:  []string{farm.Input(n)},
		Retries: 3,
	})
}

// Visit reads page n and follows its links.
func Visit(n int) Page {
	words, links, ok := page(n)
	for _, to := range links {
		follow(to)
	}
	return Page{fmt.Sprint("sim://web/", n), words, !ok}
}

// ---- The index ----

// Index is the summary of the crawl.
type Index struct{ Pages, Dead, Words, Twice int }

var index Index
var visits = map[string]int{}

// Add adds the result of a visit to the index.
func Add(p Page) Index {
	if p.Address == "" {
		return index
	}
	visits[p.Address]++
	if visits[p.Address] > 1 {
		index.Twice++
	}
	index.Pages++
	index.Words += p.Words
	if p.Dead {
		index.Dead++
	}
	return index
}
