package bench

import (
	"crypto/rand"
	"crypto/sha256"
	"fmt"
	"strings"
	"testing"
)

// BenchmarkStore measures whole commands that store 50 MiB of new random bytes on three nodes:
//
//	go test ./cmd/farm/internal/bench -run XXX -bench Store -benchtime 7x
func BenchmarkStore(b *testing.B) {
	const size = 50 << 20
	dir, binary := b.TempDir(), buildFarm(b)
	runFarmIn(b, dir, binary)
	farm := func(args ...string) timedCommand {
		return timedCommand{dir: dir, name: binary, args: args}
	}
	b.Run("value", func(b *testing.B) {
		farm("submit", "--ns", "zeros", "-c", fmt.Sprintf("x := make([]byte, %d)", size)).run(b)
		export, _ := farm("ns", "export", "zeros", "-").run(b)
		content := export[:len(export)-sha256.Size] // ends with the bytes of x
		reportMedian(b, func() timedCommand {
			rand.Read(content[len(content)-size:])
			sum := sha256.Sum256(content)
			writeFile(b, dir, "x.farm", append(content, sum[:]...))
			return farm("ns", "import", "n"+strings.ToLower(rand.Text()), "x.farm")
		})
	})
	b.Run("file", func(b *testing.B) {
		program := b.TempDir()
		writeFile(b, program, "go.mod", []byte("module empty\n\ngo 1.26\n"))
		writeFile(b, program, "main.go", []byte("package main\n\nfunc main() {}\n"))
		farm("submit", program).run(b) // builds and sends the program
		data := make([]byte, size)
		reportMedian(b, func() timedCommand {
			rand.Read(data)
			writeFile(b, dir, "data", data)
			return farm("submit", "--detach", "--delay", "1h", "--file", "data", program)
		})
	})
}

// BenchmarkLargeValue measures whole commands on a namespace with a list of 20 MB:
//
//	go test ./cmd/farm/internal/bench -run XXX -bench LargeValue -benchtime 5x
func BenchmarkLargeValue(b *testing.B) {
	dir, binary := b.TempDir(), buildFarm(b)
	runFarmIn(b, dir, binary)
	farm := func(args ...string) timedCommand {
		return timedCommand{dir: dir, name: binary, args: args}
	}
	cell := func(source string) timedCommand { return farm("submit", "--ns", "list", "-c", source) }
	newName := func() string { return "n" + strings.ToLower(rand.Text()) }
	measure := func(name string, next func() timedCommand) {
		b.Run(name, func(b *testing.B) { reportMedian(b, next) })
	}
	cell("n := 0; x := make([]float64, 2_500_000); for i := range x { x[i] = float64(i) }").run(b)
	farm("ns", "export", "list", "x.farm").run(b)
	measure("import again", func() timedCommand { return farm("ns", "import", newName(), "x.farm") })
	measure("export", func() timedCommand { return farm("ns", "export", "list", "-") })
	measure("change", func() timedCommand { return cell("x[7]++") })
	measure("other variable", func() timedCommand { return cell("n++") })
}
