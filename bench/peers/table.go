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

// print prints the medians. In brackets follows the median of the rounds' ratios to the first contender.
func (t *table) print() error {
	w := tabwriter.NewWriter(os.Stdout, 0, 0, 3, ' ', 0)
	fmt.Fprintf(w, "%s\t%s\n", t.title, strings.Join(t.units, "\t"))
	first := t.rounds[t.contenders[0]]
	for row, contender := range t.contenders {
		fmt.Fprint(w, "  ", contender)
		for unit := range t.units {
			var figures, ratios []float64
			for i, round := range t.rounds[contender] {
				figures = append(figures, round[unit])
				if first[i][unit] > 0 {
					ratios = append(ratios, round[unit]/first[i][unit])
				}
			}
			fmt.Fprintf(w, "\t%.2f", median(figures))
			if row > 0 && len(ratios) > 0 {
				fmt.Fprintf(w, " (%.2f)", median(ratios))
			}
		}
		fmt.Fprintln(w)
	}
	return w.Flush()
}

func median(figures []float64) float64 {
	slices.Sort(figures)
	return (figures[len(figures)/2] + figures[(len(figures)-1)/2]) / 2
}
