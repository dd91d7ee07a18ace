package main

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"text/tabwriter"
)

// table collects the figures of contenders that take turns.
type table struct {
	title      string
	units      []string
	contenders []string
	rounds     map[string][][]float64 // by contender; each round has a figure for each unit
}

func newTable(title string, units ...string) *table {
	return &table{title: title, units: units, rounds: map[string][][]float64{}}
}

func (t *table) add(contender string, figures ...float64) {
	if t.rounds[contender] == nil {
		t.contenders = append(t.contenders, contender)
	}
	t.rounds[contender] = append(t.rounds[contender], figures)
}

// print prints the figures of each contender. A further line has the rounds' ratios to the first
// contender.
func (t *table) print() error {
	w := tabwriter.NewWriter(os.Stdout, 0, 0, 3, ' ', 0)
	fmt.Fprintf(w, "%s\t%s\n", t.title, strings.Join(t.units, "\t"))
	first := t.rounds[t.contenders[0]]
	for row, contender := range t.contenders {
		figureLine, ratioLine := "  "+contender, "    ratio"
		for unit := range t.units {
			var figures, ratios []float64
			for i, round := range t.rounds[contender] {
				figures = append(figures, round[unit])
				if first[i][unit] > 0 {
					ratios = append(ratios, round[unit]/first[i][unit])
				}
			}
			figureLine += "\t" + medianAndRange(figures)
			ratioLine += "\t" + medianAndRange(ratios)
		}
		fmt.Fprintln(w, figureLine)
		if row > 0 {
			fmt.Fprintln(w, ratioLine)
		}
	}
	return w.Flush()
}

// medianAndRange returns a text such as "1.20 (1.10 to 1.45)", or "" without figures.
func medianAndRange(figures []float64) string {
	if len(figures) == 0 {
		return ""
	}
	return fmt.Sprintf("%.2f (%.2f to %.2f)", median(figures), slices.Min(figures), slices.Max(figures))
}

func median(figures []float64) float64 {
	slices.Sort(figures)
	return (figures[len(figures)/2] + figures[(len(figures)-1)/2]) / 2
}
