package main

import (
	"strings"
	"testing"

	"farm/internal/testutil/tier"
)

// The command refuses options that do not suit each other before it builds or submits anything.
func TestWrongUsageOfProgramsAndSweeps(t *testing.T) {
	tier.Nightly(t)
	t.Chdir(t.TempDir())
	writeTree(t, ".", map[string]string{"cell.go": "func F(n int) int { return n }", "prog/main.go": "package main", "a.txt": ""})
	f := newFakeFarm(t)
	for line, want := range map[string]string{
		"map --call F --grid n=1 --in a.txt cell.go":               "--in is for data files",
		"map --call F --files *.txt --format csv prog":             "--format is for data files",
		"map --call F --grid n=1..x cell.go":                       "is not a range",
		"map --call F --grid n=1-4 cell.go":                        "write 1..4 for the range",
		"map --call F --grid n=x cell.go":                          `--grid: n: "x" is not a number`,
		"map --call F --grid n=1 --with-inputs --fold a:F cell.go": "needs --out",
		"map --call F --grid n=1 --with-inputs --detach cell.go":   "farm job results --with-inputs",
		"map --call F --files *.txt cell.go":                       "docs/programs.md",
		"map --call F --out-dir out cell.go":                       "docs/programs.md",
		"map --call F --files *.txt porg":                          "no such file",
		"map --call F --file prog cell.go":                         "is a folder, which a cell cannot read",
		"map --call F --files a.txt cell.go prog":                  "put quotes around a pattern: --files",
		"map --handler h --files *.txt":                            "are for programs",
		"map --handler h --fold a:F prog":                          "the fold of a handler is in a file",
		"map --call F --out-dir out --detach prog":                 "farm job results --out-dir",
		"map --call F --out-dir out --chunk 5 prog":                "remove --chunk",
		"map --call F --engine yaegi prog":                         "only for its --fold",
		"map --call F --arch riscv64 prog":                         "is not one of amd64, arm64",
		"map --call F --use internet prog":                         "use network, read:NAME or write:NAME",
		"submit prog --month 11":                                   "those of the program after --",
		"submit prog 11":                                           "put -- between",
		"submit cell.go -- 11":                                     "for the function main of a program",
		"submit --call T.M prog":                                   "--call needs a namespace",
		"submit --ns a --call T.M prog":                            "has no method T.M",
		"submit --ns a,b --unique k --call T.M prog":               "needs a single namespace",
		"submit --ns a prog":                                       "no --ns",
		"submit --tags x cell.go":                                  "not for a cell",
		"submit --use network --handler h":                         "not for a handler",
		"submit --out-dir out --detach prog":                       "farm task wait --out-dir",
		"submit --out-dir a.txt prog":                              "is a file, not a folder",
		"submit --file ../x=a.txt prog":                            "leads outside",
		"submit --file a.txt --file a.txt=cell.go prog":            "two files have the name",
		"cron add --shell n @daily prog":                           "are for a command",
		"cron add -c 1 n @daily -- true":                           "not both",
		"cron add n -- true":                                       "an argument is missing",
	} {
		if r := farmCommand(t.Context(), t, f, "", strings.Fields(line)...); r.code != exitUsage || !strings.Contains(r.err, want) {
			t.Errorf("%s: %+v; want %s", line, r, want)
		}
	}
	if list := f.submitted(); len(list) > 0 {
		t.Errorf("submitted %v", list)
	}
}
