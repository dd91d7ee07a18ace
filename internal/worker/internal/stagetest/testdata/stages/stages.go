// Package stages has the functions of the tests. Those without files are also the cell in functions_test.go.
package stages

import (
	"errors"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"time"

	"farm"
)

type Reading struct {
	NumReads int
	Temp     float64
}

type Odd struct {
	NaN   float64
	Big   int64
	Bytes []byte
	At    time.Time
	Any   any
}

type Hidden struct {
	Shown  int
	hidden int
}

func Double(n int) int { return 2 * n }

func FailThirds(n int) (int, error) {
	if n%3 == 0 {
		return 0, errors.New("a third")
	}
	return n, nil
}

func Subtract(a, b int) int { return a - b }

func Pair(n int) (int, int) { return 10 * n, n }

func Share(n int, all []int) string { return fmt.Sprint(n, " of ", all) }

func Count(all []int) int { return len(all) }

func Describe(r Reading) string { return fmt.Sprint(r.NumReads, "/", r.Temp) }

func Length(text string) int { return len(text) }

func Hex(b []byte) string { return fmt.Sprintf("%x", b) }

func Float(f float64) string { return fmt.Sprint(f) }

func Repeat(n int) string { return fmt.Sprintf("%0*d", 1_000_000, n) }

func Tail(text string) string { return text[len(text)-2:] }

func MakeOdd(int) Odd {
	const big = 1<<62 + 1
	return Odd{math.NaN(), big, []byte{0, 255}, time.Unix(1, 5).In(time.FixedZone("", 3600)), int64(big)}
}

func ShowOdd(o Odd) string {
	return fmt.Sprintf("%v %d %v %s %v", o.NaN, o.Big, o.Bytes, o.At.Format(time.RFC3339Nano), o.Any)
}

func MakeHidden(n int) Hidden { return Hidden{n, -n} }

func ShowHidden(one Hidden, all []Hidden) string {
	return fmt.Sprint(one.hidden, all[len(all)-1].hidden)
}

func PointToHidden(h *Hidden) int { return h.hidden }

func Ignore(Hidden) {}

type Sale struct {
	Amount float64 `json:"Amount (€)"`
}

func AddTax(s Sale) Sale { return Sale{s.Amount + 1} }

// Resume fails once after it has saved its argument.
func Resume(n int) (int, error) {
	var saved int
	if found, err := farm.LoadCheckpoint(&saved); found || err != nil {
		return saved, err
	}
	if err := farm.SaveCheckpoint(n); err != nil || farm.Attempt() > 1 {
		return n, err
	}
	return 0, errors.New("again")
}

func Label(n int, unit string, factor int) string { return fmt.Sprint(n*factor, unit) }

func List(all []int) []int { return all }

func Field(row struct{ N int }) int { return row.N }

// Files

// Read returns the files of the folder with their contents, and the ID of the process.
func Read() (files map[string]string, err error) {
	names, err := filepath.Glob("*")
	files = map[string]string{"pid": fmt.Sprint(os.Getpid())}
	for _, name := range names {
		b, readErr := os.ReadFile(name)
		files[name], err = string(b), errors.Join(err, readErr)
	}
	return files, err
}

// Copy creates a file for its argument.
func Copy(text string) error { return os.WriteFile("copy-"+text, []byte(text), 0o666) }

func Save(text string) error {
	return os.WriteFile(os.Getenv("HOME")+"/saved-"+text, []byte(text), 0o666)
}
