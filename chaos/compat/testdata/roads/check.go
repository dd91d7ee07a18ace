// Roads sends generated values through each pair of a way into a namespace and a way out of it, and prints the
// differences. TestValueRoads adds the file with the cases.
package main

import (
	"fmt"
	"log"
	"maps"
	"slices"
	"strings"

	"farm/tasks"
)

// readAll returns what each way out shows of the variable.
func (t *trial) readAll(space, engine string, typed bool) map[string]string {
	shown := map[string]string{}
	note := func(way, text string, err error) {
		shown[way] = text
		if err != nil {
			shown[way] = "error: " + err.Error()
		}
	}
	for way, read := range t.out {
		v, err := read(space)
		note(way, t.show(v), err)
	}
	compute := "show" + t.name + "(x)"
	if typed {
		source := compute
		if engine == "" {
			source = t.source + "\n" + compute
		}
		text, err := cell(space, engine, source)
		note("cell", text, err)
	}
	text, err := "", send(space, engine, "", t.name, "x")
	if err == nil {
		text, err = cell(t.name, "", compute)
	}
	note("message", text, err)
	return shown
}

func (t *trial) run(way, engine string) (pairs int, err error) {
	space := strings.Join([]string{t.name, engine, way}, "-")
	if engine != "" {
		if err := t.declare(space, engine); err != nil {
			return 0, err
		}
	}
	for i, padding := range []int{t.padding, 0} {
		if strings.Contains(way, "Tx") {
			padding = min(padding, tasks.MaxTxBytes-16<<10)
		}
		err := t.put(way, space, engine, i == 1, padding)
		if isUndeclared := !strings.HasPrefix(way, "Var"); isUndeclared && strings.Contains(fmt.Sprint(err), "which each reader") {
			continue // only a declaration stores unexported data
		}
		if err != nil {
			return pairs, err
		}
		want := t.show(t.make(i == 1, padding))
		for out, got := range t.readAll(space, engine, engine != "" || strings.HasPrefix(way, "Var")) {
			pairs++
			if got != want {
				fmt.Printf("%s, value %d, read by %s:\n got %s\nwant %s\n", space, i+1, out, got, want)
			}
		}
	}
	return pairs, nil
}

func main() {
	connect()
	total := 0
	for _, t := range trials {
		if err := t.declare(t.name, "vm"); err != nil {
			log.Fatal(err)
		}
		for _, engine := range t.targets {
			ways := slices.Sorted(maps.Keys(t.in))
			if engine != "" {
				ways = append(ways, "cell", "message", "message-renamed")
			}
			for _, way := range ways {
				pairs, err := t.run(way, engine)
				if err != nil {
					fmt.Printf("%s, %s, %s: %v\n", t.name, engine, way, err)
				}
				total += pairs
			}
		}
	}
	fmt.Println("compared", total)
}
