// Package group has a sample sort, a stencil and a search in a graph. The tests also turn it into a cell. A step or message that
// is lost or runs twice changes the result.
package group

import (
	"farm"
	"sort"
	"strconv"
	"strings"
)

type Part struct {
	Stem                  string
	Rank, Size, Steps     int
	Keys, Samples, Sorted []int
	Heat, Halo, Distance  int
}

func name(stem string, rank int) string { return stem + "-" + strconv.Itoa(rank) }

// Begin reads the name of the namespace, which is TEXT-SIZE-RANK.
func (p *Part) Begin() {
	words := strings.Split(farm.Namespace(), "-")
	size, _ := strconv.Atoi(words[1])
	rank, _ := strconv.Atoi(words[2])
	p.Stem = words[0] + "-" + words[1]
	p.Size = size
	p.Rank = rank
	for i := 0; i < 3; i++ {
		p.Keys = append(p.Keys, (3*rank+i)*7919%10007)
	}
	p.Heat = rank * rank
	p.Distance = size
}

func (p *Part) Sort() {
	p.Steps++
	farm.Send(name(p.Stem, 0), "Part.Sample", p.Keys[0])
}

func (p *Part) Sample(key int) {
	p.Samples = append(p.Samples, key)
	if len(p.Samples) < p.Size {
		return
	}
	sort.Ints(p.Samples)
	for i := 0; i < p.Size; i++ {
		farm.Send(name(p.Stem, i), "Part.Shuffle", p.Samples[1:])
	}
}

func (p *Part) Shuffle(splitters []int) {
	for _, key := range p.Keys {
		farm.Send(name(p.Stem, sort.SearchInts(splitters, key)), "Part.Take", key)
	}
}

func (p *Part) Take(key int) {
	p.Sorted = append(p.Sorted, key)
	sort.Ints(p.Sorted)
}

func (p *Part) Exchange() {
	farm.Send(name(p.Stem, (p.Rank+1)%p.Size), "Part.Edge", p.Heat)
	farm.Send(name(p.Stem, (p.Rank+p.Size-1)%p.Size), "Part.Edge", p.Heat)
}

func (p *Part) Edge(heat int) { p.Halo += heat }

func (p *Part) Relax() {
	p.Heat = 2*p.Heat + p.Halo
	p.Halo = 0
}

func (p *Part) Search() {
	p.Steps++
	if p.Rank == 0 {
		farm.Send(name(p.Stem, 0), "Part.Visit", 0)
	}
}

func (p *Part) Visit(distance int) {
	if distance >= p.Distance {
		return
	}
	p.Distance = distance
	farm.Send(name(p.Stem, 2*p.Rank%p.Size), "Part.Visit", distance+1)
	farm.Send(name(p.Stem, (2*p.Rank+1)%p.Size), "Part.Visit", distance+1)
}
