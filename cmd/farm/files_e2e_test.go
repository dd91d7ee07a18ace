package main

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"farm/internal/testutil/tier"
	"farm/tasks"
)

func TestFilesOnARealFarm(t *testing.T) {
	tier.Gate(t)
	t.Parallel()
	dir := t.TempDir()
	startFarm(t, dir)
	write := func(name, text string) {
		t.Helper()
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	write("data.csv", "1,2\n3,4\n")
	write("words.txt", "a b c")
	write("prog.go", `package main

import ("farm"; "fmt"; "strings")

func main() {
	b, err := farm.ReadFile("data.csv")
	fmt.Println(farm.Files(), strings.Count(string(b), "\n"), err)
}`)
	runProcess(t, dir, "", "submit", "--file", "data.csv", "--file", "w=words.txt", "prog.go").check(t, 0, "[data.csv w] 2 <nil>\n", "")
	write("map.go", `import ("farm"; "strings")
func Word(i int) (string, error) {
	b, err := farm.ReadFile("words.txt")
	return strings.Fields(string(b))[i], err
}`)
	runProcess(t, dir, "2\n0\n", "map", "--call", "Word", "--file", "words.txt", "map.go").check(t, 0, "\"c\"\n\"a\"\n", "")

	// The input is a table from a spreadsheet, and the output is a table.
	write("sales.csv", "Report 2024;;\n;;\nRegion;Amount;Count\nNord;1.234,50;3\nSüd;99,90;\n")
	write("sales.go", "package sales\n\ntype Sale struct {\n\tRegion string\n\tAmount float64\n\tCount *int\n}\n\n"+
		"func Twice(s Sale) Sale { s.Amount *= 2; return s }\n")
	const title = "farm: sales.csv: the table begins on line 3\n"
	runProcess(t, dir, "", "map", "--call", "Twice", "--in", "sales.csv", "--out", "twice.csv", "sales.go").check(t, 0, "", title)
	if got := readFile(t, filepath.Join(dir, "twice.csv")); got != "Region,Amount,Count\nNord,2469,3\nSüd,199.8,\n" {
		t.Errorf("%s", got)
	}
	runProcess(t, dir, "", "exec", "a", "type Sale struct { Region string; Amount float64 }\nsales := []Sale{}").check(t, 0, "", "")
	runProcess(t, dir, "", "set", "--in", "sales.csv", "a", "sales").check(t, 0, "", title)
	runProcess(t, dir, "", "exec", "a", "sales[0].Amount + sales[1].Amount").check(t, 0, "1334.4\n", "")

	// A record that does not fit stops the command before the job, or is a failed input.
	write("people.go", "type Person struct{ Name string; Height int }\nfunc One(p Person) int { return p.Height }\n"+
		"func Two(name string, height int) int { return height }\n")
	write("people.jsonl", `{"name":"a","height":170}`+"\n"+`{"name":"b","height":null}`+"\n"+`{"name":"c","height":180}`)
	write("people.csv", "name,height\na,170\nb,\nc,180\n")
	write("short.csv", "name,height\na,170\nb\nc,180\n")
	for file, call := range map[string]string{"people.jsonl": "One", "people.csv": "Two", "short.csv": "Two"} {
		args := []string{"map", "--call", call, "--in", file, "people.go"}
		if r := runProcess(t, dir, "", args...); r.code != exitUsage || r.out != "" {
			t.Errorf("%s: %+v", file, r)
		}
		if r := runProcess(t, dir, "", slices.Insert(args, 1, "--max-failures", "1")...); r.code != exitFailed || r.out != "170\nnull\n180\n" {
			t.Errorf("%s with --max-failures: %+v", file, r)
		}
	}

	write("most", strings.Repeat("x", tasks.MaxFiles-len("most")))
	runProcess(t, dir, "", "submit", "--file", "most", "-c", `import "farm"; b, _ := farm.ReadFile("most"); len(b)`).check(t, 0, "786428\n", "")
	write("toomuch", strings.Repeat("x", tasks.MaxFiles+1))
	for _, c := range []struct {
		code int
		says string
		args []string
	}{
		{exitRefused, "at most 786432 bytes", []string{"--file", "toomuch"}},
		{exitRefused, "at most 786432 bytes", []string{"--file", "data.csv", "--file", "most"}},
		{exitUsage, "no such file", []string{"--file", "nothing"}},
		{exitUsage, "is a folder", []string{"--file", "."}},
		{exitUsage, `two files have the name "data.csv"`, []string{"--file", "data.csv", "--file", "./data.csv"}},
		{exitUsage, "is not FILE or NAME=FILE", []string{"--file", "=data.csv"}},
	} {
		r := runProcess(t, dir, "", append(append([]string{"submit"}, c.args...), "-c", "1")...)
		if r.code != c.code || !strings.Contains(r.err, c.says) {
			t.Errorf("%v: %+v, want code %d and %q", c.args, r, c.code, c.says)
		}
	}
}
