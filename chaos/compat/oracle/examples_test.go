package oracle

import (
	"encoding/json"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// fence matches a block of a page, with its info string. Package examples explains the info
// strings.
var fence = regexp.MustCompile("(?ms)^```([^\n]*)\n(.*?)^```$")

// servicePort is the address on which a page starts the reader's own service. Each run replaces it
// by a free one.
const servicePort = "127.0.0.1:8080"

// webOfPages matches the address at which the pages expect the HTTP port of "farm dev".
var webOfPages = regexp.MustCompile(`127\.0\.0\.1:750\d`)

// pageOfFaults kills nodes at random moments, so its output depends on timing.
const pageOfFaults = "docs/testing.md"

// manualScripts returns a case for each page of a release that shows commands with their output,
// and for each of its notebooks.
func manualScripts(t *testing.T, release *version) map[string]script {
	scripts := map[string]script{}
	pages := []string{"README.md"}
	check(t, fs.WalkDir(os.DirFS(release.source), "docs", func(path string, _ fs.DirEntry, err error) error {
		if filepath.Ext(path) == ".md" && path != pageOfFaults {
			pages = append(pages, path)
		}
		return err
	}))
	for _, page := range pages {
		text := readFile(t, release.source, page)
		if strings.Contains(text, "\n```text\n") {
			scripts["manual/"+strings.TrimSuffix(strings.TrimPrefix(page, "docs/"), ".md")] = pageScript(t, text)
		}
	}
	notebooks, err := filepath.Glob(filepath.Join(release.source, "examples/*/*.ipynb"))
	check(t, err)
	for _, path := range notebooks {
		scripts["manual/"+filepath.Base(path)] = notebookScript(t, path)
	}
	return scripts
}

// pageScript returns the commands and files of a page. It leaves out the blocks that install farm
// and start "farm dev", because each run has both.
func pageScript(t *testing.T, text string) script {
	s := script{Page: true}
	for _, block := range fence.FindAllStringSubmatch(text, -1) {
		kind, name, _ := strings.Cut(block[1], " ")
		isFile := name != "" && kind != "sh"
		switch {
		case isFile:
			s.addFile(name, block[2])
		case block[1] == "sh":
			check(t, s.add(webOfPages.ReplaceAllLiteralString(block[2], "$WEB")))
		}
	}
	if s.mentions("kill -9") { // the farm must survive the loss of a node
		s.Farm = []string{"-n", "3"}
	}
	return s
}

// notebookScript returns a script that runs the cells of a notebook, beside copies of its tables.
func notebookScript(t *testing.T, path string) script {
	var s script
	tables, err := filepath.Glob(filepath.Join(filepath.Dir(path), "*.csv"))
	check(t, err)
	for _, table := range tables {
		s.addFile(filepath.Base(table), readFile(t, table))
	}
	var notebook struct {
		Cells []struct {
			Type   string `json:"cell_type"`
			Source []string
		}
	}
	check(t, json.Unmarshal([]byte(readFile(t, path)), &notebook))
	var cells []string
	for _, cell := range notebook.Cells {
		if cell.Type == "code" {
			cells = append(cells, strings.Join(cell.Source, ""))
		}
	}
	check(t, s.add("notebook "+filepath.Base(path)+" <<'END_OF_CELLS'\n"+strings.Join(cells, cellSeparator)+"\nEND_OF_CELLS\n"))
	return s
}

// notRun matches the examples of the help that no case runs.
var notRun = regexp.MustCompile(strings.Join([]string{
	`^farm (dev|node --|worker --|dashboard|audit --follow)`, // run until they are stopped; see corpus/workers
	`^farm (bench|chaos)`, // measure and test farm itself
	`^farm (node (remove|recover)|worker stop|secure|token remove \w+\.)`, // need the nodes, workers or tokens that they name
	`^farm submit --handler`,           // needs a service; see manual/handlers
	`\{\{\.applied}}`,                  // prints a position in the log
	`farm (manual|completion|version)`, // print the version or its flags; see the case flags
}, "|"))

// ownPlaces replaces the addresses, folders and IDs of the examples by those of the case, and
// shortens a long job.
var ownPlaces = strings.NewReplacer(
	"10.0.0.1:7401", "$FARM_ADDR",
	"/var/lib/farm", "data",
	"/var/backups/farm", "backups",
	"--data n1,n2,n3", `--data "$(stopped_farm)"`,
	"01ARZ3NDEKTSV4RRFFQ69G5FAV", "$ID",
	"farm1-run-…", "$TOKEN",
	"1..1000", "1..10",
)

// foreignPlace matches an address or an absolute path, which no example may use.
var foreignPlace = regexp.MustCompile(`\d+\.\d+\.\d+\.\d+|://|[ =>]/\w`)

var commandHeading = regexp.MustCompile(`(?m)^## farm (.+)\n`)

// sharedCases lists the commands with few examples, which share a case and its farm.
var sharedCases = map[string][]string{
	"variables": {"exec", "repl", "get", "set", "remove", "scatter", "gather"},
	"deploy":    {"deployment", "call"},
	"task":      {"logs"},
	"backup":    {"restore", "verify", "secret"},
	"token":     {"login", "logout", "audit", "rotate"},
	"status":    {"node", "worker", "queue", "jupyter", "example"},
}

// helpScripts returns the examples of a release's help, from the reference that the release has
// generated from it. The function prepare of testdata/help.sh runs before each example.
func helpScripts(t *testing.T, release *version) map[string]script {
	text := readFile(t, release.source, "docs/reference/command-line.md")
	sections := commandHeading.Split(text, -1)[1:]
	scripts := map[string]script{}
	for i, heading := range commandHeading.FindAllStringSubmatch(text, -1) {
		command := heading[1]
		name := helpCase(command)
		for _, example := range examplesOf(sections[i]) {
			line := ownPlaces.Replace(example)
			if notRun.MatchString(example) {
				continue
			}
			if foreignPlace.MatchString(line) {
				t.Fatalf("the example %q of %s names a place outside its case: add it to ownPlaces or notRun", example, release.name)
			}
			s := scripts[name]
			check(t, s.add("prepare '"+command+"'\n"+line))
			scripts[name] = s
		}
	}
	return scripts
}

func helpCase(command string) string {
	noun := strings.Fields(command)[0]
	for name, nouns := range sharedCases {
		if slices.Contains(nouns, noun) {
			return "help/" + name
		}
	}
	return "help/" + noun
}

func examplesOf(section string) []string {
	var lines []string
	for _, block := range fence.FindAllStringSubmatch(section, -1) {
		if block[1] == "sh" {
			lines = append(lines, strings.Split(block[2], "\n")...)
		}
	}
	return slices.DeleteFunc(lines, isComment)
}
