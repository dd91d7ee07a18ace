// Package shapes has the data of BenchmarkShapes. Without its package clause, this file is also a cell.
//
// Fill gives a shape n elements. Each Change adds one to the result of Read.
package shapes

import "strconv"

// scatter returns a number that looks random. Different arguments have different results.
func scatter(i int) uint32 { return uint32(i) * 2654435761 }

// List changes one number.
type List struct{ Numbers []float64 }

func (s *List) Fill(n int) {
	s.Numbers = make([]float64, n)
	for i := range s.Numbers {
		s.Numbers[i] = float64(scatter(i)) / 7
	}
}

func (s *List) Read() int { return int(s.Numbers[0]) }
func (s *List) Change()   { s.Numbers[0]++ }

// Rewrite changes all numbers, for BenchmarkWrites.
func (s *List) Rewrite(factor float64) {
	for i := range s.Numbers {
		s.Numbers[i] *= factor
	}
}

// Matrix changes one number in one of many short rows.
type Matrix struct{ Rows [][]int32 }

func (s *Matrix) Fill(n int) {
	s.Rows = make([][]int32, n)
	for i := range s.Rows {
		s.Rows[i] = []int32{int32(i), 1, 2}
	}
}

func (s *Matrix) Read() int { return int(s.Rows[7][0]) }
func (s *Matrix) Change()   { s.Rows[7][0]++ }

// Map changes one entry.
type Map struct{ Counts map[string]int }

func (s *Map) Fill(n int) {
	s.Counts = map[string]int{}
	for i := range n {
		s.Counts["key"+strconv.Itoa(i)] = i
	}
}

func (s *Map) Read() int { return s.Counts["key7"] }
func (s *Map) Change()   { s.Counts["key7"]++ }

// Table inserts one row.
type Table struct{ Rows map[string]*Row }

type Row struct {
	Name  string
	Count int
}

func (s *Table) Fill(n int) {
	s.Rows = map[string]*Row{}
	for range n {
		s.Change()
	}
}

func (s *Table) Read() int { return len(s.Rows) }

func (s *Table) Change() {
	name := "row" + strconv.Itoa(len(s.Rows))
	s.Rows[name] = &Row{Name: name}
}

// Tree inserts one node into a search tree.
type Tree struct {
	Root  *Node
	Nodes int
}

type Node struct {
	Key         uint32
	Left, Right *Node
}

func (s *Tree) Fill(n int) {
	for range n {
		s.Change()
	}
}

func (s *Tree) Read() int { return s.Nodes }

func (s *Tree) Change() {
	s.Nodes++
	key, place := scatter(s.Nodes), &s.Root
	for *place != nil {
		if key < (*place).Key {
			place = &(*place).Left
		} else {
			place = &(*place).Right
		}
	}
	*place = &Node{Key: key}
}

// Index adds one document of 20 words to an inverted index. Some words are common, some are rare, and one is new.
type Index struct {
	Postings  map[string][]int32
	Documents int
}

func (s *Index) Fill(n int) {
	s.Postings = map[string][]int32{}
	for range n {
		s.Change()
	}
}

func (s *Index) Read() int { return s.Documents }

func (s *Index) Change() {
	s.Documents++
	s.Postings["new"+strconv.Itoa(s.Documents)] = []int32{int32(s.Documents)}
	for i := range 19 {
		word := "w" + strconv.Itoa(int(scatter(s.Documents*19+i)>>(29-i*3/4)))
		s.Postings[word] = append(s.Postings[word], int32(s.Documents))
	}
}

// Log appends 1,000 lines of 29 bytes.
type Log struct{ Lines []string }

func (s *Log) Fill(n int) {
	for range n / 1000 {
		s.Change()
	}
}

func (s *Log) Read() int { return len(s.Lines) / 1000 }

func (s *Log) Change() {
	for range 1000 {
		number := strconv.Itoa(1e10 + int(scatter(len(s.Lines))))
		s.Lines = append(s.Lines, "event "+number+" "+number)
	}
}

// Ranks is a part of a PageRank. It is small for the time that it needs to load.
type Ranks struct {
	Links map[int32][]int32
	Sums  []float32
}

func (s *Ranks) Fill(n int) {
	s.Links, s.Sums = map[int32][]int32{}, make([]float32, n)
	for i := range n {
		s.Links[int32(i)] = []int32{int32(i * 7 % n), int32(i * 13 % n), int32(i * i % n)}
	}
}

// Spread passes the rank of each page to its links, the given number of times.
func (s *Ranks) Spread(times int) {
	for range times {
		for page, links := range s.Links {
			for _, to := range links {
				s.Sums[to] += (1 + s.Sums[page]) / 8
			}
		}
	}
}
