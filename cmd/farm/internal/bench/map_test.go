package bench

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"farm/localfarm"
)

// squareSource is a cell, and also a program.
const squareSource = `package main

var total int

func Square(n int) int { return n * n }

func Add(n int) int {
	total += n
	return total
}
`

// BenchmarkMap measures "farm map" over a file of 1,000,000 numbers with a function of one line, on
// three secured nodes. It checks the output, and reports the median time:
//
//	go test ./cmd/farm/internal/bench -run XXX -bench Map -benchtime 5x
func BenchmarkMap(b *testing.B) {
	const inputs = 1_000_000
	var numbers, squares []byte
	sum := 0
	for n := range inputs {
		numbers, squares, sum = fmt.Appendln(numbers, n), fmt.Appendln(squares, n*n), sum+n*n
	}
	dir := b.TempDir()
	write := func(name, content string) error {
		return os.WriteFile(filepath.Join(dir, name), []byte(content), 0o644)
	}
	binary, err := localfarm.Build(b.TempDir())
	if err := errors.Join(err, write("numbers.jsonl", string(numbers)), write("square.go", squareSource), write("main.go", "package main\n\nfunc main() {}\n"),
		write("go.mod", "module square\n\ngo 1.26\n")); err != nil {
		b.Fatal(err)
	}
	command := startCommands(b, dir, binary)
	command(binary, "map --call Square --grid n=1 .").run(b) // builds and sends the program
	for _, c := range []struct{ name, args, want string }{
		{"cell", "square.go", string(squares)},
		{"cell with fold", "--fold sum:Add square.go", fmt.Sprintln(sum)},
		{"program", ".", string(squares)},
	} {
		b.Run(c.name, func(b *testing.B) {
			var times []float64
			for b.Loop() {
				got, took := command(binary, "map --call Square --in numbers.jsonl %s", c.args).run(b)
				if string(got) != c.want {
					b.Fatalf("the map prints %.100q, not %.100q", got, c.want)
				}
				times = append(times, took.Seconds())
			}
			slices.Sort(times)
			b.ReportMetric(0, "ns/op")
			b.ReportMetric(median(times), "s")
		})
	}
}

// startCommands starts a farm of three nodes for a benchmark. It returns a function that makes
// commands which run in dir and use this farm.
func startCommands(b *testing.B, dir, binary string) func(name, format string, args ...any) timedCommand {
	b.Helper()
	cluster, err := localfarm.Start(b.Context(), localfarm.ClusterOptions{Dir: b.TempDir(), Binary: binary})
	if err != nil {
		b.Fatal(err)
	}
	b.Cleanup(func() {
		if err := cluster.Stop(); err != nil {
			b.Error(err)
		}
	})
	return func(name, format string, args ...any) timedCommand {
		return timedCommand{dir: dir, name: name, args: strings.Fields(fmt.Sprintf(format, args...)),
			env: []string{"FARM_ADDR=" + strings.Join(cluster.Addrs(), ","), "FARM_TOKEN=" + cluster.Token()}}
	}
}
